//! Inboxes of teams, on a server with a token.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};

use super::outages::relay;
use super::sender::{
    MAPPING, add, deliver, events, file, json_of, names, request, result, wait_for_empty_spool,
    with_current_keys,
};
use crate::real_agent::{Agent, describe, eventually};

const OWN: &str = "the-token-of-the-agents";

fn private(dir: &Path, name: &str, text: &str) -> String {
    let path = file(dir, name, text);
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    path
}

fn start_with_token(dir: &Path) -> Agent {
    let variables = [("TIDINGS_HTTP_TOKEN_FILE", &*private(dir, "own", OWN))];
    let flags = ["--dev", "--http", "127.0.0.1:0"];
    let server = Agent::spawn_with_variables(&dir.join("server"), &flags, &variables).unwrap();
    eventually("the server to be ready", || {
        (request(&server.address, "GET /v1/health/ready", &[], b"").0 == 200).then_some(())
    });
    server
}

#[test]
#[ignore = "not quick"]
fn team_owns_its_inbox_which_publishes_with_its_rights_also_through_a_relay() {
    let dir = tempfile::tempdir().unwrap();
    let server = start_with_token(dir.path());
    let token = |policy: &str, rule: &str, right: &str| {
        server.ok(&[
            "policy", "put", policy, "--allow", rule, "--right", right, "--token", OWN,
        ]);
        let created = json_of(
            &server,
            &["token", "create", "--policy", policy, "--token", OWN],
        );
        ["Accessor", "Secret"].map(|field| created[field].as_str().unwrap().to_owned())
    };
    let [accessor, shop] = token("shop", "shop=read,publish", "webhooks=write");
    let [_, bank] = token("bank", "bank=read,publish", "webhooks=write");
    let [_, of_relay] = token("relay", "shop=read,publish", "agents=write");
    let variables = [(
        "TIDINGS_RELAY_TOKEN_FILE",
        &*private(dir.path(), "relay", &of_relay),
    )];
    let agent = relay(&dir.path().join("relay-data"), &server.address, &variables);
    agent.wait_until_ready();
    let refusal = |token: &str, args: &[&str]| {
        let output = agent.run(&[&["inbox"], args, &["--token", token]].concat());
        assert!(!output.status.success(), "{args:?}: {}", describe(&output));
        String::from_utf8(output.stderr).unwrap()
    };

    let mapping = file(
        dir.path(),
        "m.toml",
        MAPPING.replace("\"Backup\"", "\"{{ body.topic }}\""),
    );
    let secret = add(
        &agent,
        "in",
        &[
            "--namespace",
            "shop",
            "--mapping",
            &mapping,
            "--token",
            &shop,
        ],
    );
    let other = add(&agent, "other", &["--namespace", "bank", "--token", &bank]);
    for (token, args, expected) in [
        (
            &shop,
            &["add", "x", "--namespace", "bank"][..],
            "may not publish in the namespace",
        ),
        (
            &shop,
            &["add", "x", "--namespace", "shop", "--from", "alertmanager"],
            "lacks the permission write",
        ),
        (&bank, &["add", "in", "--namespace", "bank"], "is taken"),
        (
            &bank,
            &["mod", "in", "--rotate-secret"],
            "there is no inbox",
        ),
        (&bank, &["deliveries", "in"], "there is no inbox"),
        (&bank, &["rm", "in"], "there is no inbox"),
    ] {
        let message = refusal(token, args);
        assert!(message.contains(expected), "{args:?}: {message}");
    }
    let listed = json_of(&agent, &["inbox", "list", "--token", &bank]);
    assert_eq!(listed["Inboxes"].as_array().unwrap().len(), 1);
    // The relay gets no key of a namespace in which it may not publish.
    let unknown = with_current_keys(|| deliver(&agent.address, "other", &other, "{}"));
    assert_eq!(unknown.0, 404);

    let send = |topic: &str, name: &str| {
        let body = format!(r#"{{"topic":"{topic}","name":"{name}"}}"#);
        result(deliver(&agent.address, "in", &secret, &body));
        wait_for_empty_spool(&agent, "");
    };
    for topic in ["Backup", "Audit", "ACLToken"] {
        send(topic, "first");
    }
    let stored = &events(&server, OWN, "Backup")[0];
    assert_eq!(
        [&stored["Namespace"], &stored["Publisher"]],
        ["shop", &accessor]
    );

    // Deliveries wait for a new owner.
    server.ok(&["token", "revoke", &accessor, "--token", OWN]);
    send("Backup", "second");
    let [_, shop] = token("shop", "shop=read,publish", "webhooks=write");
    let failed = json_of(
        &agent,
        &["inbox", "deliveries", "in", "--failed", "--token", &shop],
    );
    let reasons = failed["Deliveries"].as_array().unwrap().iter();
    let reasons: Vec<&str> = reasons
        .map(|it| &it["Reason"])
        .filter_map(Value::as_str)
        .collect();
    let expected = [
        "only tidings itself",
        "lacks the permission publish",
        "was revoked",
    ];
    assert_eq!(reasons.len(), expected.len(), "{reasons:?}");
    assert!(
        reasons
            .iter()
            .zip(expected)
            .all(|(it, part)| it.contains(part)),
        "{reasons:?}"
    );
    agent.ok(&["inbox", "mod", "in", "--token", &shop]);
    agent.run(&["inbox", "retry", "in", "--token", &shop]);
    assert_eq!(names(&server, OWN, "Backup"), ["Done first", "Done second"]);
    assert!(names(&server, OWN, "Audit").contains(&"PutInboxes in".to_owned()));
}

#[test]
fn audit_events_are_in_the_namespaces_of_their_objects_if_the_owner_may_publish_there() {
    let dir = tempfile::tempdir().unwrap();
    let server = start_with_token(dir.path());
    let token = |policy: &str, rules: &[&str]| {
        let mut args = vec!["policy", "put", policy, "--token", OWN];
        args.extend(["--right", "webhooks=write", "--right", "agents=write"]);
        args.extend(rules.iter().flat_map(|rule| ["--allow", rule]));
        server.ok(&args);
        let created = json_of(
            &server,
            &["token", "create", "--policy", policy, "--token", OWN],
        );
        created["Secret"].as_str().unwrap().to_owned()
    };
    let owner = token("ops", &["berlin/ops=publish", "berlin/shop=publish"]);
    let options = [
        "--from",
        "kubernetes-audit",
        "--namespace",
        "berlin/ops",
        "--token",
        &owner,
    ];
    let secret = add(&server, "audit", &options);
    let deletion = |namespace: &str| {
        json!({
            "auditID": namespace, "stage": "ResponseComplete", "stageTimestamp": "2026-12-01T10:00:00Z",
            "verb": "delete", "requestURI": "/", "user": { "username": "dev" }, "responseStatus": { "code": 200 },
            "objectRef": { "resource": "services", "namespace": namespace, "name": "web" },
        })
    };
    let body = json!({ "items": [deletion("shop"), deletion("bank")] }).to_string();
    result(deliver(&server.address, "audit", &secret, &body));
    let stored = eventually("both events", || {
        Some(events(&server, OWN, "KubeAudit:service/web")).filter(|it| it.len() == 2)
    });
    assert_eq!(
        [&stored[0]["Namespace"], &stored[1]["Namespace"]],
        ["berlin/shop", "berlin/ops"]
    );

    // A relay could invent deliveries about any namespace.
    let relayed_inboxes = |token: &str| {
        let headers = [("X-Nomad-Token", token)];
        let (status, keys) = request(&server.address, "GET /v1/inbox-relay/keys", &headers, b"");
        assert_eq!(status, 200, "{keys}");
        keys["Inboxes"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(relayed_inboxes(&owner), 0);
    assert_eq!(relayed_inboxes(&token("relay", &["*=publish"])), 1);
}
