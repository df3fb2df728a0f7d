//! Requests that must be denied: with a revoked token, and for the events of another team.

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use tidings_generator::{Random, Team};

use super::Visit;
use super::connection::{Connection, Transport};
use crate::cluster::{WAIT_MAX, policy_of, wait_for};

/// The goal of a benchmark: the promised second, and as long again because the processors are saturated.
const REVOKED_WITHIN: Duration = Duration::from_secs(2);
/// Streams of each transport that a token opens together.
const STREAMS: usize = 2;

/// Opens streams with a new token, revokes it, and checks that they end. Returns their number.
pub fn revoke(visit: &Visit<'_>, _: Random) -> Result<usize> {
    let Visit {
        day, agent, caller, ..
    } = *visit;
    let cluster = &day.cluster;
    let token = cluster.create_token(agent, policy_of(caller))?;
    cluster.await_token(&token)?;
    let epochs = cluster.epochs();
    let parameters = format!("namespace={}&topic=Alert&from=now", visit.team.namespace());
    let open = |transport| Connection::open(cluster, agent, &token.secret, transport, &parameters);
    let streams = thread::scope(|scope| {
        let transports = Transport::ALL.repeat(STREAMS).into_iter();
        let opening: Vec<_> = transports
            .map(|transport| scope.spawn(move || open(transport)))
            .collect();
        let opened = opening.into_iter().map(|thread| {
            thread
                .join()
                .map_err(|_| anyhow!("a reader has panicked"))?
        });
        opened.collect::<Result<Vec<_>>>()
    })?;

    let management = &cluster.token(Team::Platform).secret;
    let target = format!("/v1/tokens/{}", token.accessor);
    let status = cluster
        .send(agent, management, "DELETE", &target, b"")?
        .status;
    // 404: the response to an earlier attempt was lost.
    ensure!(
        matches!(status, 200 | 204 | 404),
        "revoking has status {status}"
    );
    let revoked = Instant::now();
    let limit = day.time_limit(REVOKED_WITHIN);
    // A server that restarts learns of it later, and a relay without a server cannot ask.
    let is_in_time = || revoked.elapsed() <= limit || cluster.has_any_restarted(epochs);
    let count = streams.len();
    for mut stream in streams {
        while let Ok(Some(_)) = stream.next_text() {
            ensure!(
                is_in_time() && revoked.elapsed() < WAIT_MAX,
                "a stream outlives its token"
            );
        }
    }
    if !cluster.has_any_restarted(epochs) {
        day.note_peak(
            "end of a revoked token's streams, ms".to_owned(),
            revoked.elapsed().as_millis() as u64,
        );
    }
    wait_for("a revoked token to be rejected", || {
        let (must_be_rejected, elapsed) = (!is_in_time(), revoked.elapsed());
        let status = cluster
            .send(agent, &token.secret, "GET", "/v1/tokens/self", b"")?
            .status;
        ensure!(
            status == 403 || !must_be_rejected,
            "a revoked token works after {elapsed:?}"
        );
        Ok((status == 403).then_some(()))
    })?;
    Ok(count)
}

/// Asks for the namespace of the other team, which only the management token may. Returns the number of requests.
pub fn read_other_team(visit: &Visit<'_>, _: Random) -> Result<usize> {
    let other = if visit.team == Team::Shop {
        Team::Data
    } else {
        Team::Shop
    };
    let expected = if visit.caller == Team::Platform {
        200
    } else {
        403
    };
    let paths = ["history", "history/count", "history/rates", "state/Service"];
    for path in paths {
        let target = format!("/v1/{path}?namespace={}&topic=Alert", other.namespace());
        let status = visit
            .day
            .cluster
            .get(visit.agent, visit.caller, &target)?
            .status;
        ensure!(status == expected, "{target} has status {status}");
    }
    Ok(paths.len())
}
