//! What a new installation stores of each source.

use std::net::UdpSocket;

use serde_json::{Value, json};

use super::{FAKE, URL, is_hidden_url, start};
use crate::nomad::Nomad;
use crate::real_agent::{Agent, eventually, output, tidings};
use crate::webhook::inboxes::sender::{
    HMAC, add, events, file, is_in_files, json_of, metric, request, result, signed,
};

const RECORDED: &str =
    include_str!("../../../../../interop/fixtures/nomad-1.1.0/event-stream.ndjson");

/// Waits for this many events of a topic, and returns their payloads.
fn payloads(agent: &Agent, topic: &str, count: usize) -> Vec<Value> {
    let found = eventually(topic, || {
        Some(events(agent, "", topic)).filter(|it| it.len() >= count)
    });
    found
        .into_iter()
        .map(|mut it| it["Payload"].take())
        .collect()
}

fn hidden_values(agent: &Agent, source: &str, kind: &str) -> Option<u64> {
    let series = format!(r#"tidings_hidden_values_total{{source="{source}",kind="{kind}"}}"#);
    metric(agent, "", &series)
}

fn job(password: &str) -> Value {
    json!({ "Meta": { "owner": "shop", "license": "FAKE-7" }, "TaskGroups": [{ "Count": 2, "Tasks": [{
        "Env": { "DATABASE_URL": URL, "DB_PASSWORD": password, "PORT": "8080", "MODE": "blue" },
        "Config": { "args": ["--password", password, "--verbose"], "auth": [{ "username": "ci", "password": password }] },
        "Templates": [{ "DestPath": "secrets/app.env", "EmbeddedTmpl": format!("HOST=db\nAPI_TOKEN={password}\n") }],
    }] }] })
}

#[test]
#[ignore = "not quick"]
fn nomad_loses_only_its_credentials_and_comparisons_find_no_change() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (nomad, dir) = (
        runtime.block_on(Nomad::start()),
        tempfile::tempdir().unwrap(),
    );
    nomad.put_object("Job", None, "default", "listed", job("FAKE-one"));
    let toml = format!(
        "[nomad]\naddresses = [{:?}]\ncompare_every = \"1s\"\n\
         [hide.sources.nomad]\npaths = [\"Job.Meta\", \"**.*Index\"]\nexempt = [\"Job.Meta.owner\"]",
        nomad.address
    );
    let agent = start(dir.path(), &["--dev"], &toml);
    payloads(&agent, "Job", 1);
    nomad.put_object(
        "Job",
        Some("JobRegistered"),
        "default",
        "web",
        job("FAKE-two"),
    );
    let jobs = payloads(&agent, "Job", 2);
    assert_eq!(jobs[0]["Reconciled"], true);
    let task = |at: usize| &jobs[at]["Job"]["TaskGroups"][0]["Tasks"][0];
    let env = |at: usize, name: &str| &task(at)["Env"][name];
    assert!(is_hidden_url(env(0, "DATABASE_URL")), "{}", task(0));
    assert_eq!(env(0, "DATABASE_URL"), env(1, "DATABASE_URL"));
    assert_ne!(env(0, "DB_PASSWORD"), env(1, "DB_PASSWORD"));
    assert_eq!([env(1, "PORT"), env(1, "MODE")], ["8080", "blue"]);
    assert_eq!(task(1)["Config"]["args"][2], "--verbose");
    assert_eq!(task(1)["Config"]["auth"][0]["username"], "ci");
    assert_eq!(task(1)["Templates"][0]["DestPath"], "secrets/app.env");
    assert_eq!(jobs[1]["Job"]["Meta"]["owner"], "shop");

    let comparisons = || agent.status()["Nomad"][0]["Comparisons"].as_u64().unwrap();
    let before = comparisons();
    eventually("a comparison", || (comparisons() > before).then_some(()));
    assert_eq!(events(&agent, "", "Job").len(), 2);
    assert_eq!(events(&agent, "", "Tidings"), [Value::Null; 0], "no gap");
    assert!(!is_in_files(dir.path(), FAKE));
    assert_eq!(hidden_values(&agent, "nomad", "url"), Some(2));
    assert_eq!(agent.status()["Hidden"]["Values"]["nomad"], 12);

    // Traefik acts on these, and programs decide themselves what they publish.
    let tags = json!([format!(
        "traefik.http.middlewares.a.forwardauth.address={URL}"
    )]);
    nomad.put_object(
        "Service",
        Some("ServiceRegistration"),
        "default",
        "s",
        json!({ "Tags": tags }),
    );
    assert_eq!(payloads(&agent, "Service", 1)[0]["Service"]["Tags"], tags);
    let payload = json!({ "Job": job("FAKE-three") });
    agent.ok(&[
        "publish",
        "Job",
        "JobRegistered",
        "--payload",
        &payload.to_string(),
    ]);
    assert_eq!(payloads(&agent, "Job", 3)[2], payload);
}

#[test]
fn recorded_stream_of_nomad_is_stored_unchanged() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (nomad, dir) = (
        runtime.block_on(Nomad::start()),
        tempfile::tempdir().unwrap(),
    );
    let frames = RECORDED
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let frames: Vec<Value> = frames.filter(|it| !it["Index"].is_null()).collect();
    nomad.replay(&frames);
    let toml = format!("[nomad]\naddresses = [{:?}]", nomad.address);
    let agent = start(dir.path(), &["--dev"], &toml);
    let count: usize = frames
        .iter()
        .map(|it| it["Events"].as_array().unwrap().len())
        .sum();
    let status = eventually("all events", || {
        Some(agent.status()).filter(|it| it["Nomad"][0]["Recorded"] == count)
    });
    let expected = json!({ "RecognisesIn": ["kubernetes", "nomad", "inboxes"], "Values": {} });
    assert_eq!(status["Hidden"], expected);
}

#[test]
fn deliveries_are_hidden_before_they_are_mapped_or_stored_as_failed() {
    let (dir, files) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let toml =
        "[hide]\npatterns = [\"ticket-(FAKE[0-9]+)\"]\n[hide.sources.inboxes]\npaths = [\"Copy\"]";
    let mut agent = start(dir.path(), &["--dev"], toml);
    let mapping = |key: &str| {
        let event = "topic = \"Note\"\ntype = \"Added\"\ntitle = \"uses {{ body.password }}\"\n\
                     payload = { Url = \"{{ body.url }}\", Copy = \"{{ body.mail }}\" }";
        file(
            files.path(),
            "m.toml",
            format!("[[event]]\nkey = \"{{{{ body.{key} }}}}\"\n{event}"),
        )
    };
    let secret = add(
        &agent,
        "in",
        &[&HMAC[..], &["--mapping", &mapping("name")]].concat(),
    );
    let send = |agent: &Agent, headers: &[(&str, &str)], body: &str| {
        result(signed(
            &agent.address,
            "in",
            &secret,
            headers,
            body.as_bytes(),
        ))
    };
    let body = |name: &str, password: &str| {
        json!({ name: "ticket-FAKE1", "password": password, "url": URL, "mail": "a@b.example" })
            .to_string()
    };
    assert_eq!(send(&agent, &[], &body("name", "FAKE-one")), "published");
    agent.kill();
    let agent = start(dir.path(), &["--dev"], toml);
    assert_eq!(send(&agent, &[], &body("name", "FAKE-one")), "duplicate");
    assert_eq!(send(&agent, &[], &body("name", "FAKE-two")), "published");
    let form =
        "name=form&password=FAKE-3&url=postgres%3A%2F%2Fapp%3AFAKE-pw%40db.example%2Forders&mail=m";
    let labelled = [("Content-Type", "application/x-www-form-urlencoded")];
    assert_eq!(send(&agent, &labelled, form), "published");

    assert_eq!(
        send(&agent, &[("Referer", URL)], &body("other", "FAKE-4")),
        "failed"
    );
    let large = format!("{}\n{URL}", "a line\n".repeat(10_000));
    assert_eq!(send(&agent, &[], &large), "failed");
    // Neither the search nor the mapping may overflow its stack.
    assert_eq!(
        send(
            &agent,
            &[],
            &["[".repeat(20_000), "]".repeat(20_000)].concat()
        ),
        "failed"
    );
    agent.ok(&["inbox", "mod", "in", "--mapping", &mapping("other")]);
    agent.run(&["inbox", "retry", "in"]);

    let notes = events(&agent, "", "Note");
    assert_eq!(notes.len(), 4);
    assert_eq!(notes[3]["Payload"]["Url"], notes[0]["Payload"]["Url"]);
    for note in &notes {
        let payload = &note["Payload"];
        assert!(is_hidden_url(&payload["Url"]), "{note}");
        assert!(
            payload["Copy"].as_str().unwrap().starts_with("hidden:"),
            "{note}"
        );
        assert!(
            payload["Inbox"]["Title"]
                .as_str()
                .unwrap()
                .starts_with("uses hidden:"),
            "{note}"
        );
    }
    assert!(
        !json_of(&agent, &["inbox", "deliveries", "in"])
            .to_string()
            .contains(FAKE)
    );
    assert!(!is_in_files(dir.path(), FAKE));
    assert!(hidden_values(&agent, "inboxes", "pattern").is_some());
}

#[test]
fn published_events_are_hidden_on_every_way_in_when_asked() {
    let (dir, relay_dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let flags = [
        "--dev",
        "--serf-rpc",
        "off",
        "--gossip",
        "127.0.0.1:0",
        "--gluster-udp",
        "127.0.0.1:0",
    ];
    let agent = start(
        dir.path(),
        &flags,
        "[hide.sources.published]\ncredentials = true",
    );
    let payload = json!({ "Url": URL }).to_string();
    let event = format!(r#"{{"Topic":"App","Type":"Said","Payload":{payload}}}"#);
    let cloud = format!(
        r#"{{"specversion":"1.0","id":"1","source":"s","type":"App.Said","data":{payload}}}"#
    );
    for (line, content_type, body) in [
        ("POST /v1/events", "application/json", event.clone()),
        (
            "POST /v1/events",
            "application/x-ndjson",
            format!("{event}\n"),
        ),
        ("POST /v1/events", "application/cloudevents+json", cloud),
        ("PUT /v1/state/App/web", "application/json", payload.clone()),
        (
            "PUT /v1/event/fire/deploy",
            "application/json",
            payload.clone(),
        ),
    ] {
        let headers = [("Content-Type", content_type)];
        let (status, response) = request(&agent.address, line, &headers, body.as_bytes());
        assert_eq!(status, 200, "{line}: {response}");
    }
    let mut emit = tidings();
    emit.args([
        "emit",
        "App.Said",
        "name=web",
        &format!("Url={URL}"),
        "--socket",
    ]);
    assert!(
        output(emit.arg(dir.path().join("events.sock")))
            .status
            .success()
    );
    let gluster = agent.status()["Gluster"]["Udp"][0].take();
    let datagram = format!("1700000000 4 name=gv1;url={URL}");
    let daemon = UdpSocket::bind("127.0.0.1:0").unwrap();
    daemon
        .send_to(datagram.as_bytes(), gluster.as_str().unwrap())
        .unwrap();
    // The server hides what a relay without the setting forwards.
    let servers = [("TIDINGS_RELAY_SERVERS", agent.address.as_str())];
    let flags = ["--http", "127.0.0.1:0", "--node", "r1"];
    let relay = Agent::spawn_with_variables(relay_dir.path(), &flags, &servers).unwrap();
    relay.wait_until_ready();
    relay.ok(&["publish", "App", "Said", "--payload", &payload]);

    let history = eventually("eight events", || {
        let history = agent.ok(&["history", "--namespace", "*", "--output", "json"]);
        let with_url = history
            .lines()
            .filter(|it| it.contains("@db.example/orders"));
        (with_url.count() == 8).then_some(history)
    });
    assert!(!history.contains(FAKE), "{history}");
    assert!(!is_in_files(dir.path(), FAKE));
    assert!(hidden_values(&agent, "published", "url") >= Some(8));

    let deep = ["[".repeat(100_000), "]".repeat(100_000)].concat();
    let event = format!(r#"{{"Topic":"App","Type":"Said","Payload":{{"a":{deep}}}}}"#);
    let headers = [("Content-Type", "application/json")];
    assert_eq!(
        request(
            &agent.address,
            "POST /v1/events",
            &headers,
            event.as_bytes()
        )
        .0,
        400
    );
}
