//! Resolves the addresses to join, and reports failures by the address that the caller gave.

use std::net::{IpAddr, SocketAddr};

/// The result of a join.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinOutcome {
    /// Number of addresses that were joined successfully. If it is 0, the join failed.
    pub contacted: usize,
    /// The other addresses as the caller gave them, each with an error message worded as in Serf: `Failed to join
    /// 127.0.0.1: dial tcp 127.0.0.1:1: connect: connection refused`.
    pub failures: Vec<(String, String)>,
}

impl JoinOutcome {
    /// The error message of a failed join, as Serf agents format it. `None` if at least one address was joined.
    pub fn error(&self) -> Option<String> {
        if self.contacted > 0 || self.failures.is_empty() {
            return None;
        }
        let errors = match self.failures.len() {
            1 => "1 error occurred:".to_owned(),
            count => format!("{count} errors occurred:"),
        };
        let lines = self.failures.iter().map(|(_, why)| format!("\n\t* {why}"));
        Some(errors + &lines.collect::<String>() + "\n\n")
    }
}

/// The result of a join, by resolved address.
#[derive(Debug, Default)]
pub(crate) struct JoinResult {
    pub(crate) contacted: usize,
    pub(crate) failures: Vec<(SocketAddr, String)>,
}

/// An address to join.
#[derive(Debug)]
struct JoinTarget {
    /// The address as the caller wrote it.
    given: String,
    /// The resolved addresses, or why the name cannot be resolved.
    resolved: Result<Vec<SocketAddr>, String>,
}

/// The addresses of one join.
#[derive(Debug)]
pub(crate) struct JoinTargets(Vec<JoinTarget>);

/// Resolves addresses of the form `[NAME/]HOST[:PORT]`.
pub(crate) async fn resolve(given: Vec<String>, default_port: u16) -> JoinTargets {
    let mut targets = Vec::with_capacity(given.len());
    for given in given {
        let resolved = look_up(&given, default_port).await;
        targets.push(JoinTarget { given, resolved });
    }
    JoinTargets(targets)
}

async fn look_up(given: &str, default_port: u16) -> Result<Vec<SocketAddr>, String> {
    let (host, port) = split_host_port(given, default_port)?;
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let found = tokio::net::lookup_host((host, port)).await;
    let found: Vec<_> = found.into_iter().flatten().collect();
    match found.is_empty() {
        true => Err(format!("lookup {host}: no such host")),
        false => Ok(found),
    }
}

/// Removes the member name, and separates the host from the port.
fn split_host_port(given: &str, default_port: u16) -> Result<(&str, u16), String> {
    let address = given.split_once('/').map_or(given, |(_, address)| address);
    // An IPv6 address contains colons. It is in brackets if a port follows.
    if address.parse::<IpAddr>().is_ok() {
        return Ok((address, default_port));
    }
    let is_bracketed = |host: &str| host.len() > 1 && host.starts_with('[') && host.ends_with(']');
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !is_bracketed(address) => {
            let port = port
                .parse()
                .map_err(|_| format!("address {port}: invalid port"))?;
            (host, port)
        }
        _ => (address, default_port),
    };
    let host = if is_bracketed(host) {
        &host[1..host.len() - 1]
    } else {
        host
    };
    match host.is_empty() {
        true => Err("missing host".to_owned()),
        false => Ok((host, port)),
    }
}

impl JoinTargets {
    /// All resolved addresses, without duplicates.
    pub(crate) fn addresses(&self) -> Vec<SocketAddr> {
        let mut addresses: Vec<SocketAddr> = Vec::new();
        for address in self
            .0
            .iter()
            .flat_map(|target| target.resolved.iter().flatten())
        {
            if !addresses.contains(address) {
                addresses.push(*address);
            }
        }
        addresses
    }

    /// Converts the result of a join, with the failures in the order of the given addresses and worded as Serf does.
    pub(crate) fn outcome(self, result: JoinResult) -> JoinOutcome {
        let mut failures = Vec::new();
        for JoinTarget { given, resolved } in self.0 {
            match resolved {
                Err(why) => {
                    failures.push((given.clone(), format!("Failed to resolve {given}: {why}")))
                }
                Ok(addresses) => {
                    let is_of_target = |(addr, _): &&(SocketAddr, String)| addresses.contains(addr);
                    for (addr, why) in result.failures.iter().filter(is_of_target) {
                        let why = format!("Failed to join {}: {why}", addr.ip());
                        failures.push((given.clone(), why));
                    }
                }
            }
        }
        JoinOutcome {
            contacted: result.contacted,
            failures,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_name_host_and_port_are_separated() {
        let split = |given| split_host_port(given, 7946);
        assert_eq!(split("10.0.0.1"), Ok(("10.0.0.1", 7946)));
        assert_eq!(split("web-1/10.0.0.1:70"), Ok(("10.0.0.1", 70)));
        assert_eq!(split("db.example"), Ok(("db.example", 7946)));
        assert_eq!(split("fd00::1"), Ok(("fd00::1", 7946)));
        assert_eq!(split("[fd00::1]"), Ok(("fd00::1", 7946)));
        assert_eq!(split("[fd00::1]:70"), Ok(("fd00::1", 70)));
        assert_eq!(split("db:http"), Err("address http: invalid port".into()));
        assert!(split("").is_err() && split("web-1/").is_err() && split(":70").is_err());
    }

    #[tokio::test]
    async fn join_failures_refer_to_given_addresses() {
        let given = ["127.0.0.1:1", "127.0.0.2", ":"].map(str::to_owned);
        let targets = resolve(given.to_vec(), 5).await;
        let [first, second] = targets.addresses()[..] else {
            panic!("two addresses");
        };
        assert_eq!(second.to_string(), "127.0.0.2:5");
        let why = "dial tcp 127.0.0.1:1: connect: connection refused".to_owned();
        let outcome = targets.outcome(JoinResult {
            contacted: 0,
            failures: vec![(first, why)],
        });
        assert_eq!(outcome.failures.len(), 2);
        let error = outcome.error().unwrap();
        assert!(
            error.starts_with("2 errors occurred:\n\t* Failed to join 127.0.0.1: dial tcp 127.0.0.1:1: connect: connection refused\n\t* Failed to resolve :: "),
            "{error}"
        );
    }
}
