//! A third team that takes as much as it can of what teams share. The other teams must still get theirs.

use std::io::Write as _;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::json;
use tidings_generator::{Random, Team};
use tidings_interop::connect;

use crate::cluster::{SERVERS, Token};
use crate::day::Day;

/// Half of the limit of counters.
const COUNTERS_SHARE: usize = 50;
/// Slow questions of one dashboard: many more than a server has slots.
const QUESTIONS: usize = 60;
/// The goal of a benchmark: less than a question waits for a slot before it is refused.
const ANSWERED_WITHIN: Duration = Duration::from_secs(15);
/// Pause between two loads of the dashboard.
const PAUSE: Duration = Duration::from_secs(5);

/// Takes its share of the counters, and then loads its dashboard again and again.
pub fn take_everything(day: &Day, mut random: Random) -> Result<()> {
    let cluster = &day.cluster;
    // It reads another team's events, so that its questions have work.
    let rules = json!([
        {"Namespace": "greedy", "Permissions": ["read", "publish"]},
        {"Namespace": Team::Shop.namespace(), "Permissions": ["read"]},
    ]);
    let policy = json!({"Rules": rules, "Rights": {"Webhooks": "write"}});
    cluster.manage(0, "PUT", "/v1/policies/greedy", &policy)?;
    let tokens = [
        cluster.create_token(0, "greedy")?,
        cluster.create_token(0, "greedy")?,
    ];
    tokens.iter().try_for_each(|it| cluster.await_token(it))?;
    take_counters(day, &tokens)?;
    loop {
        load_dashboard(day, &tokens, random.below(SERVERS))?;
        let loaded = Instant::now();
        while loaded.elapsed() < PAUSE {
            if day.is_over() {
                return Ok(());
            }
            sleep(Duration::from_millis(100));
        }
    }
}

fn take_counters(day: &Day, tokens: &[Token; 2]) -> Result<()> {
    let add = |token: &Token, namespace: &str, number: usize| {
        let counter = json!({"Namespace": namespace, "Topics": ["Unused"]}).to_string();
        let target = format!("/v1/counters/{namespace}-{number}");
        (day.cluster).send(
            number % SERVERS,
            &token.secret,
            "PUT",
            &target,
            counter.as_bytes(),
        )
    };
    for number in 0..=COUNTERS_SHARE {
        let response = add(&tokens[number % 2], "greedy", number)?;
        let expected = if number < COUNTERS_SHARE { 200 } else { 507 };
        ensure!(
            response.status == expected,
            "counter {number}: {} {}",
            response.status,
            response.text()
        );
    }
    let response = add(day.cluster.token(Team::Data), Team::Data.namespace(), 0)?;
    ensure!(
        response.status == 200,
        "another team's counter: {}",
        response.text()
    );
    day.count("counters beside a greedy team", 0);
    Ok(())
}

fn load_dashboard(day: &Day, tokens: &[Token; 2], server: usize) -> Result<()> {
    let (cluster, epochs) = (&day.cluster, day.cluster.epochs());
    let words: Vec<_> = (0..64).map(|number| format!("-word:z{number}")).collect();
    let (namespace, search) = (Team::Shop.namespace(), words.join("+"));
    let ask = |token: &Token| {
        let mut connection = connect(cluster.address(server))?;
        let request = format!(
            "GET /v1/history/count?namespace={namespace}&search={search} HTTP/1.1\r\n\
             Host: 127.0.0.1\r\nX-Nomad-Token: {}\r\n\r\n",
            token.secret
        );
        connection.write_all(request.as_bytes())?;
        anyhow::Ok(connection)
    };
    // Closing the connections ends their questions.
    let _waiting = match tokens
        .iter()
        .cycle()
        .take(QUESTIONS)
        .map(ask)
        .collect::<Result<Vec<_>>>()
    {
        Err(_) if cluster.has_any_restarted(epochs) => return Ok(()),
        waiting => waiting?,
    };
    let asked = Instant::now();
    let target = format!(
        "/v1/history/count?namespace={}&topic=Alert",
        Team::Data.namespace()
    );
    let response = cluster.get(server, Team::Data, &target)?;
    ensure!(response.status == 200, "{target}: {}", response.text());
    if !cluster.has_any_restarted(epochs) {
        let waited = asked.elapsed();
        ensure!(
            waited < day.time_limit(ANSWERED_WITHIN),
            "a greedy team has delayed another team's count by {waited:?}"
        );
        day.note_peak(
            "count beside a greedy team, ms".to_owned(),
            waited.as_millis() as u64,
        );
    }
    day.count("count beside a greedy team", 0);
    Ok(())
}
