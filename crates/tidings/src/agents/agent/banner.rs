//! What `tidings agent` prints when it listens: its addresses, and how to use it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};

use tidings_agent::{Agent, HTTP_ADDRESS_DEFAULT, HttpConfig, Listening};
use tidings_client::Emitter;

/// File that `tidings tls init` writes next to each certificate.
const AUTHORITY: &str = "ca.pem";

/// What the HTTP API requires from clients.
#[derive(Debug, Default)]
pub struct Protection {
    token_file: Option<PathBuf>,
    /// The CA certificate, if it is next to the certificate of the API.
    ca_cert: Option<PathBuf>,
    needs_client_cert: bool,
}

impl Protection {
    pub fn new(http: &HttpConfig) -> Protection {
        let ca_cert = http.tls_cert.as_ref();
        let ca_cert = ca_cert.map(|certificate| certificate.with_file_name(AUTHORITY));
        Protection {
            token_file: http.token_file.clone(),
            ca_cert: ca_cert.filter(|file| file.exists()),
            needs_client_cert: http.tls_client_ca.is_some(),
        }
    }

    /// Whether a client needs more than the address.
    fn is_set(&self, listening: &Listening) -> bool {
        listening.https || self.token_file.is_some()
    }

    /// The environment variables that a client needs, in the syntax of a shell.
    fn variables(&self, listening: &Listening) -> String {
        let mut variables = vec![format!("TIDINGS_ADDR={}", client_url(listening))];
        let files = [
            ("TIDINGS_CACERT", &self.ca_cert),
            ("TIDINGS_TOKEN_FILE", &self.token_file),
        ];
        for (name, file) in files {
            if let Some(file) = file {
                variables.push(format!("{name}={}", in_shell(file)));
            }
        }
        variables.join(" ")
    }

    /// Variables whose values the agent does not know.
    fn further_variables(&self, listening: &Listening) -> Vec<&'static str> {
        let mut further = Vec::new();
        if listening.https && self.ca_cert.is_none() {
            further.push("TIDINGS_CACERT: the CA certificate, unless this system trusts it");
        }
        if self.needs_client_cert {
            further.push("TIDINGS_CLIENT_CERT, TIDINGS_CLIENT_KEY: a certificate for the client");
        }
        further
    }
}

/// The URL at which a client on this machine reaches the agent.
pub fn client_url(listening: &Listening) -> String {
    let mut listening = listening.clone();
    if listening.http.ip().is_unspecified() {
        listening.http.set_ip(match listening.http.ip() {
            IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        });
    }
    listening.url()
}

/// The absolute path, quoted if a shell would split or expand it.
fn in_shell(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    tidings_text::notation::shell_word(path.display())
}

/// The addresses of the agent, the variables that its clients need, and with `--dev` commands to try.
pub fn render(agent: &Agent, dev: bool, follows_cluster: bool, protection: &Protection) -> String {
    let listening = agent.listening();
    if dev {
        return render_dev(agent, follows_cluster, protection);
    }
    let url = listening.url();
    let data_dir = agent.data_dir().display();
    let part = |name, address: Option<SocketAddr>| {
        address.map_or_else(String::new, |it| format!(", {name} on {it}"))
    };
    let peers = part("peers", listening.peer);
    let pool = part("gossip", listening.gossip);
    let inboxes = part("inboxes", listening.inboxes);
    let mut text = format!("listening on {url}{peers}{pool}{inboxes}, data in {data_dir}\n");
    if protection.is_set(listening) {
        let variables = protection.variables(listening);
        text.push_str(&format!("clients on this machine need {variables}"));
        for further in protection.further_variables(listening) {
            text.push_str(&format!("; and {further}"));
        }
        text.push('\n');
    }
    text
}

fn render_dev(agent: &Agent, follows_cluster: bool, protection: &Protection) -> String {
    let listening = agent.listening();
    let url = listening.url();
    let data_dir = agent.data_dir().display();
    let mut text = String::new();
    for address in agent.unavailable_addresses() {
        text.push_str(&format!(
            "{address} is in use; using a free port instead.\n"
        ));
    }
    if !agent.unavailable_addresses().is_empty() {
        text.push('\n');
    }
    let introduction = introduce_commands(listening, agent.unavailable_addresses(), protection);
    let version = env!("CARGO_PKG_VERSION");
    let node = &listening.node;
    let line = |name, address: Option<SocketAddr>| {
        address.map_or_else(String::new, |it| format!("  {name:5} {it}\n"))
    };
    let peers = line("peers", listening.peer);
    let pool = line("pool", listening.gossip);
    let inboxes = line("inbox", listening.inboxes);
    let (rpc, members) = match listening.serf_rpc {
        Some(rpc) => (format!("  serf  {rpc}\n"), "  tidings members\n"),
        None => Default::default(),
    };
    let (socket, emit) = match listening.sockets.last() {
        None => Default::default(),
        Some(socket) => {
            let variable = match Emitter::socket_from_env() == *socket {
                true => String::new(),
                false => format!("TIDINGS_SOCKET={} ", in_shell(socket)),
            };
            (
                format!("  sock  {}\n", socket.display()),
                format!("  {variable}tidings emit Backup.Done=orders\n"),
            )
        }
    };
    let deleted = if agent.is_temporary() {
        " (deleted on exit)"
    } else {
        ""
    };
    // Few objects of a cluster are in the namespace `default`.
    let namespace = if follows_cluster {
        " --namespace '*'"
    } else {
        ""
    };
    let role = match agent.stores_timeline() {
        true => "development server",
        false => "development relay, which uses the servers of its pool,",
    };
    text.push_str(&format!(
        "tidings {version}: {role} on node {node}\n\
         \n\
         \x20 HTTP  {url}  (API; open it in a browser to see the timeline)\n\
         {inboxes}\
         {peers}\
         {pool}\
         {rpc}\
         {socket}\
         \x20 data  {data_dir}{deleted}\n\
         \n\
         {introduction}\
         \x20 tidings stream{namespace}\n\
         \x20 tidings publish Deploy Started --key web --payload '{{\"version\":7}}'\n\
         {emit}\
         \x20 tidings status\n\
         {members}\
         \n\
         Press Ctrl-C to stop.\n"
    ));
    text
}

/// The lines before the commands to try: what a terminal needs so that its commands reach this agent.
fn introduce_commands(
    listening: &Listening,
    unavailable: &[SocketAddr],
    protection: &Protection,
) -> String {
    let mut text = String::new();
    if unavailable.contains(&HTTP_ADDRESS_DEFAULT) {
        text.push_str(&format!(
            "Warning: another program, probably another tidings agent, listens on {HTTP_ADDRESS_DEFAULT}.\n\
             Commands go to that program, unless you run the export line below in each terminal.\n\n"
        ));
    }
    text.push_str("Try these commands in another terminal:\n\n");
    // Clients connect to the default address without TIDINGS_ADDR.
    if listening.http != HTTP_ADDRESS_DEFAULT || protection.is_set(listening) {
        for further in protection.further_variables(listening) {
            text.push_str(&format!("  # set {further}\n"));
        }
        text.push_str(&format!("  export {}\n", protection.variables(listening)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_agent_warns_that_commands_go_to_the_first() {
        let introduce = |http: SocketAddr, unavailable: &[SocketAddr]| {
            let listening = Listening {
                http,
                https: false,
                inboxes: None,
                peer: None,
                gossip: None,
                serf_rpc: None,
                sockets: Vec::new(),
                gluster: Vec::new(),
                pid: 42,
                node: "n1".to_owned(),
            };
            introduce_commands(&listening, unavailable, &Protection::default())
        };
        let heading = "Try these commands in another terminal:\n\n";
        assert_eq!(introduce(HTTP_ADDRESS_DEFAULT, &[]), heading);
        let other = SocketAddr::from(([127, 0, 0, 1], 40000));
        let export = format!("{heading}  export TIDINGS_ADDR=http://127.0.0.1:40000\n");
        assert_eq!(introduce(other, &[]), export);
        let second = introduce(other, &[HTTP_ADDRESS_DEFAULT]);
        assert!(second.contains("Commands go to that program"), "{second}");
        assert!(second.ends_with(&export), "{second}");
    }

    #[test]
    fn paths_are_quoted_for_a_shell() {
        assert_eq!(
            in_shell(Path::new("/etc/tidings/token")),
            "/etc/tidings/token"
        );
        assert_eq!(in_shell(Path::new("/a b/it's")), r"'/a b/it'\''s'");
    }
}
