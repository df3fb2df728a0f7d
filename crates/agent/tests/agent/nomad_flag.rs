//! The flag `--nomad`, which fills `[nomad]` from the variables of the `nomad` command. No test connects to an address.

use std::path::PathBuf;

use tidings_agent::{Config, Layers};

const VARIABLES: [(&str, &str); 10] = [
    (
        "NOMAD_ADDR",
        "https://ops:hunter2@127.0.0.1:1, https://127.0.0.1:2",
    ),
    ("NOMAD_TOKEN", "s3cret"),
    ("NOMAD_REGION", "eu"),
    ("NOMAD_NAMESPACE", "shop"),
    ("NOMAD_HTTP_AUTH", "ops:hunter3"),
    ("NOMAD_CACERT", "/ca.pem"),
    ("NOMAD_CLIENT_CERT", "/cert.pem"),
    ("NOMAD_CLIENT_KEY", "/key.pem"),
    ("NOMAD_TLS_SERVER_NAME", "server.eu.nomad"),
    ("NOMAD_SKIP_VERIFY", "true"),
];

fn layers(variables: &[(&str, &str)]) -> Layers {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    Layers::new()
        .environment(variables.iter().map(owned))
        .nomad(true)
}

fn addresses(config: &Config) -> Vec<&str> {
    config
        .nomad
        .addresses
        .iter()
        .map(|it| it.reveal())
        .collect()
}

#[test]
fn variables_have_no_effect_without_the_flag() {
    let loaded = layers(&VARIABLES).nomad(false).load().unwrap();
    assert_eq!(loaded.config.nomad, Config::default().nomad);
    assert!(loaded.warnings.is_empty(), "{:?}", loaded.warnings);
}

#[test]
fn address_defaults_to_that_of_nomad() {
    for variables in [&[][..], &[("NOMAD_ADDR", "")][..]] {
        let loaded = layers(variables).load().unwrap();
        assert_eq!(addresses(&loaded.config), ["http://127.0.0.1:4646"]);
        assert_eq!(loaded.origin("nomad.addresses").to_string(), "flag --nomad");
        assert_eq!(loaded.origin("nomad.token").to_string(), "default");
    }
}

#[test]
fn variables_fill_the_section_and_secrets_stay_hidden() {
    let loaded = layers(&VARIABLES).load().unwrap();
    assert_eq!(
        addresses(&loaded.config),
        ["https://ops:hunter2@127.0.0.1:1", "https://127.0.0.1:2"]
    );
    let nomad = &loaded.config.nomad;
    assert_eq!(nomad.token.as_deref(), Some("s3cret"));
    assert_eq!(nomad.regions, ["eu"]);
    assert_eq!(nomad.namespace, None);
    assert_eq!(nomad.http_auth.as_deref(), Some("ops:hunter3"));
    assert_eq!(nomad.tls_ca, Some(PathBuf::from("/ca.pem")));
    assert_eq!(nomad.tls_cert, Some(PathBuf::from("/cert.pem")));
    assert_eq!(nomad.tls_key, Some(PathBuf::from("/key.pem")));
    assert_eq!(nomad.tls_server_name.as_deref(), Some("server.eu.nomad"));
    assert!(nomad.skips_verification);
    let shown = format!("{} {:?} {nomad:?}", loaded.explain(), loaded.warnings);
    assert!(shown.contains("NOMAD_SKIP_VERIFY is set"), "{shown}");
    assert!(
        !shown.contains("hunter") && !shown.contains("s3cret"),
        "{shown}"
    );
}

#[test]
fn settings_of_tidings_override_the_variables() {
    let overrides = [
        ("NOMAD_ADDR", "ftp://unused"),
        ("TIDINGS_NOMAD_ADDRESSES", "https://127.0.0.1:3"),
        ("TIDINGS_NOMAD_TOKEN_FILE", "/token"),
        ("TIDINGS_NOMAD_TLS_CA", "/own.pem"),
        ("TIDINGS_NOMAD_TLS_SERVER_NAME", "off"),
    ];
    let variables = [&VARIABLES[..], &overrides[..]].concat();
    let config = layers(&variables).load().unwrap().config;
    assert_eq!(addresses(&config), ["https://127.0.0.1:3"]);
    let nomad = &config.nomad;
    assert_eq!(nomad.token, None);
    assert_eq!(nomad.tls_ca, Some(PathBuf::from("/own.pem")));
    assert!(!nomad.skips_verification);
    assert_eq!(nomad.tls_server_name, None);
    assert_eq!(nomad.tls_cert, Some(PathBuf::from("/cert.pem")));
}

#[test]
fn invalid_address_and_the_agents_own_are_rejected() {
    for (address, expected) in [
        (
            "ftp://ops:hunter2@127.0.0.1",
            "flag --nomad: cannot use NOMAD_ADDR",
        ),
        ("http://127.0.0.1:7480", "the address of this agent"),
        ("http://localhost:7480/", "the address of this agent"),
    ] {
        let error = layers(&[("NOMAD_ADDR", address)])
            .load()
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
    layers(&[("NOMAD_ADDR", "http://127.0.0.2:7480")])
        .load()
        .unwrap();
}
