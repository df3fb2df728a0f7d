//! Conflicts between the settings of certificates.

use tidings_settings::Conflict;

use crate::config::sections::{Config, HttpConfig, PeersConfig};

pub(super) fn conflicts(config: &Config) -> impl Iterator<Item = Conflict> {
    let peers = peers_conflict(&config.peers);
    let ports = [http_conflict(&config.http), config.inboxes.conflict()];
    peers.into_iter().chain(ports.into_iter().flatten())
}

fn http_conflict(http: &HttpConfig) -> Option<Conflict> {
    if http.tls_cert.is_some() {
        return None;
    }
    let others = [
        ("http.tls_key", http.tls_key.is_some()),
        ("http.tls_client_ca", http.tls_client_ca.is_some()),
    ];
    let (name, _) = others.into_iter().find(|(_, is_set)| *is_set)?;
    let problem =
        "is set, but http.tls_cert is not; set it to the file with the certificate of the HTTP API";
    Some(Conflict::of(name, problem))
}

fn peers_conflict(peers: &PeersConfig) -> Option<Conflict> {
    let files = [
        ("peers.tls_cert", &peers.tls_cert),
        ("peers.tls_key", &peers.tls_key),
        ("peers.tls_ca", &peers.tls_ca),
    ];
    let with = |is_set: bool| -> Vec<&'static str> {
        let files = files.iter().filter(|(_, file)| file.is_some() == is_set);
        files.map(|(name, _)| *name).collect()
    };
    let (set, missing) = (with(true), with(false));
    if set.is_empty() {
        return None;
    }
    let sentence = match (&peers.secret_file, missing.is_empty()) {
        (Some(_), _) => format!(
            "peers.secret_file and {} are set, but servers use either a secret or certificates; remove one \
             of them",
            set.join(", "),
        ),
        (None, false) => format!(
            "{} is set, but {} is not; TLS between servers needs a certificate, its key and the \
             certificates of the authority",
            set.join(", "),
            missing.join(", "),
        ),
        (None, true) => return None,
    };
    Some(Conflict {
        settings: set,
        sentence,
    })
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn incomplete_and_contradictory_settings_are_conflicts() {
        let file = || Some(PathBuf::from("/f"));
        let mut config = Config::default();
        let sentence = |config: &Config| conflicts(config).next().map(|found| found.sentence);
        assert_eq!(sentence(&config), None);
        config.peers.secret_file = file();
        assert_eq!(sentence(&config), None);
        config.peers.tls_cert = file();
        assert!(sentence(&config).unwrap().contains("either a secret or"));
        config.peers.secret_file = None;
        assert!(
            sentence(&config)
                .unwrap()
                .contains("peers.tls_key, peers.tls_ca is not")
        );
        (config.peers.tls_key, config.peers.tls_ca) = (file(), file());
        assert_eq!(sentence(&config), None);
        config.http.tls_key = file();
        assert!(sentence(&config).unwrap().contains("http.tls_cert is not"));
        config.http.tls_cert = file();
        assert_eq!(sentence(&config), None);
    }
}
