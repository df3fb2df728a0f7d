//! `tidings verify --cluster`: checks that all servers have the same history.
//!
//! ```text
//!  all servers ── digests of steps ──▶ equal? ──▶ continue after the shortest response
//!                                        │ no
//!                                        └─ repeat the first differing step in smaller ones … down to one frame
//! ```
//!
//! A server that reads a damaged line for this reports it and stops. So its first response must be enough, and the
//! search continues on the other servers.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::join_all;
use indicatif::ProgressBar;
use serde::Serialize;
use serde_json::json;
use tidings_api_types::ErrorCode;
use tidings_client::{Client, ClientError, DigestRequest, Digests};
use tidings_encoding::Index;

use crate::agents::verify::args::VerifyArgs;
use crate::process::exit_code::exit_code;
use crate::terminal::output::{self, Format, format_frames, format_index};
use crate::terminal::printable::printable;
use crate::terminal::progress;
use crate::terminal::table::Table;

/// Frames per digest if servers read their lines. Such a step takes little time, however long the lines are.
const LINE_STEP_FRAMES: u64 = 1024;
/// Digests per range otherwise, which fit into one response.
const STEPS_PER_REQUEST: u64 = 256;
/// How often to send a request to a server that rejects it as overloaded.
const ATTEMPTS_MAX: u32 = 30;
/// The delay in between.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often to restart the comparison because retention removed its first frames.
const RESTARTS_MAX: u32 = 8;

/// A server whose history is compared.
struct ComparedServer {
    name: String,
    http: String,
    client: Client,
    timeline: Option<String>,
    oldest: Index,
    /// The oldest frame on its disk, if older ones are in the archive.
    oldest_local: Option<Index>,
    newest: Index,
}

/// A server that did not respond, and is not compared.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct SkippedServer {
    name: String,
    reason: String,
}

/// The first frame that differs between the servers.
struct Difference {
    index: Index,
    /// The frame on each server, in the order of the servers.
    found: Vec<ServerFrame>,
}

struct ServerFrame {
    /// SHA-256 of the line; `None` if it is damaged.
    digest: Option<String>,
    damage: Option<String>,
}

/// A range of frames to compare.
#[derive(Clone, Copy)]
struct Range {
    from: u64,
    /// Inclusive.
    to: u64,
    reads_lines: bool,
}

/// The first step whose digests differ.
struct DifferingStep {
    from: u64,
    /// The digest of each server.
    digests: Vec<String>,
    /// The first damaged frame in the step, of each server.
    damaged: Vec<Option<(u64, String)>>,
}

pub async fn run(args: VerifyArgs, client: Client) -> anyhow::Result<ExitCode> {
    let (servers, skipped) = connect_to_all(&client).await?;
    let reads_lines = !args.quick;
    let timelines_differ = !all_equal(servers.iter().map(|server| &server.timeline));
    let mut range = (Index::ZERO, Index::ZERO);
    let (mut difference, mut archive_fault) = (None, None);
    if servers.len() > 1 && !timelines_differ {
        (range, difference) = compare(&servers, reads_lines, &mut archive_fault).await?;
    }
    let report = Report {
        servers: &servers,
        skipped: &skipped,
        timelines_differ,
        range,
        difference: difference.as_ref(),
        archive_fault: archive_fault.as_deref(),
    };
    let text = match args.output {
        Format::Text => report.text(),
        Format::Json => report.json(),
    };
    output::print(&text)?;
    Ok(exit_code(report.is_same()))
}

/// Connects to all servers of the cluster. Returns those that respond and those that do not.
async fn connect_to_all(
    client: &Client,
) -> anyhow::Result<(Vec<ComparedServer>, Vec<SkippedServer>)> {
    let known = client.servers().await.context("cannot list the servers")?;
    let mut servers = Vec::new();
    let mut skipped = Vec::new();
    let connections = known.servers.into_iter().map(|server| async move {
        let name = server.name;
        let connected = connect_to(client, &name, &server.http).await;
        connected.map_err(|error| SkippedServer {
            reason: format!("{error:#}"),
            name,
        })
    });
    for connected in join_all(connections).await {
        match connected {
            Ok(server) => servers.push(server),
            Err(server) => skipped.push(server),
        }
    }
    servers.sort_by(|a, b| a.name.cmp(&b.name));
    Ok((servers, skipped))
}

async fn connect_to(client: &Client, name: &str, http: &str) -> anyhow::Result<ComparedServer> {
    anyhow::ensure!(
        !http.is_empty(),
        "its address for clients is unknown; set http.advertise there"
    );
    let client = client.with_server(http)?;
    let status = client.get_status().await?.into_inner();
    let oldest_local = status.archive().map(|archive| archive.local_oldest);
    let timeline = status.timeline;
    Ok(ComparedServer {
        name: name.to_owned(),
        http: http.to_owned(),
        timeline: timeline.id,
        oldest_local,
        oldest: (timeline.oldest).context("its status has no /Timeline/Oldest")?,
        newest: (timeline.newest).context("its status has no /Timeline/Newest")?,
        client,
    })
}

/// Compares the frames that all servers retain. Returns their range and the first difference. After a missing or
/// damaged object of the archive, sets `archive_fault` and compares only the frames on all disks.
async fn compare(
    servers: &[ComparedServer],
    reads_lines: bool,
    archive_fault: &mut Option<String>,
) -> anyhow::Result<((Index, Index), Option<Difference>)> {
    let newest = servers.iter().map(|server| server.newest).min();
    let to = newest.unwrap_or(Index::ZERO);
    let oldest = servers.iter().map(|server| server.oldest).max();
    let mut from = oldest.unwrap_or(Index::ZERO);
    let bar = progress::frames((to.get() + 1).saturating_sub(from.get()));
    let mut restarts = 0;
    loop {
        let range = Range {
            from: from.get(),
            to: to.get(),
            reads_lines,
        };
        match first_difference(servers, range, &bar).await {
            Ok(difference) => {
                bar.finish_and_clear();
                return Ok(((from, to), difference));
            }
            // Retention removed the oldest frames during the comparison.
            Err(error)
                if refusal(&error, &ErrorCode::IndexGone).is_some() && restarts < RESTARTS_MAX =>
            {
                restarts += 1;
                for server in servers {
                    let status = server.client.get_status().await?;
                    from = from.max(status.timeline.oldest.unwrap_or_default());
                }
            }
            Err(error) => {
                let fault = refusal(&error, &ErrorCode::ArchiveDamaged);
                let local = servers.iter().filter_map(|it| it.oldest_local).max();
                match (fault, local.filter(|&local| local > from)) {
                    (Some(fault), Some(local)) => (*archive_fault, from) = (Some(fault), local),
                    _ => return Err(error),
                }
            }
        }
    }
}

/// The message of a server that has refused a request with this code.
fn refusal(error: &anyhow::Error, wanted: &ErrorCode) -> Option<String> {
    error.chain().find_map(|cause| match cause.downcast_ref() {
        Some(ClientError::Refused { code, message, .. }) if code == wanted.as_str() => {
            Some(message.clone())
        }
        _ => None,
    })
}

/// Finds the first frame that differs.
async fn first_difference(
    servers: &[ComparedServer],
    range: Range,
    bar: &ProgressBar,
) -> anyhow::Result<Option<Difference>> {
    let all: Vec<&ComparedServer> = servers.iter().collect();
    let Some(step) = find_differing_step(&all, range, bar).await? else {
        return Ok(None);
    };
    let damaged_at = step.damaged.iter().flatten().map(|(index, _)| *index).min();
    let Some(index) = damaged_at else {
        let frame = |digest| ServerFrame {
            digest: Some(digest),
            damage: None,
        };
        return Ok(Some(Difference {
            index: Index(step.from),
            found: step.digests.into_iter().map(frame).collect(),
        }));
    };
    // The servers without damage in this step may differ earlier, and have the correct digest of the damaged line.
    let intact = servers.iter().zip(&step.damaged);
    let intact = intact.filter_map(|(server, damaged)| damaged.is_none().then_some(server));
    let intact: Vec<&ComparedServer> = intact.collect();
    let up_to_it = Range {
        from: step.from,
        to: index,
        ..range
    };
    let (index, digests) = match find_differing_step(&intact, up_to_it, bar).await? {
        Some(earlier) => (earlier.from, earlier.digests),
        None => {
            let one = DigestRequest {
                from: Index(index),
                to: Index(index),
                step: 1,
                reads_lines: range.reads_lines,
            };
            let responses = digests_of_all(&intact, one).await?;
            let digests = responses.into_iter().flat_map(|response| response.digests);
            (index, digests.collect())
        }
    };
    let mut digests = digests.into_iter();
    let found = step.damaged.into_iter().map(|damaged| match damaged {
        Some((at, message)) => ServerFrame {
            digest: None,
            damage: (at == index).then_some(message),
        },
        None => ServerFrame {
            digest: digests.next(),
            damage: None,
        },
    });
    Ok(Some(Difference {
        index: Index(index),
        found: found.collect(),
    }))
}

/// Compares step by step, then splits the first step that differs. Stops at a single frame, or at a step in which a
/// server reported damage.
async fn find_differing_step(
    servers: &[&ComparedServer],
    range: Range,
    bar: &ProgressBar,
) -> anyhow::Result<Option<DifferingStep>> {
    let (begin, mut next, mut last) = (range.from, range.from, range.to);
    let frames = (last + 1).saturating_sub(next);
    let mut step = match range.reads_lines {
        true => LINE_STEP_FRAMES,
        false => frames.div_ceil(STEPS_PER_REQUEST).max(1),
    };
    while next <= last {
        let request = DigestRequest {
            from: Index(next),
            to: Index(last),
            step,
            reads_lines: range.reads_lines,
        };
        let responses = digests_of_all(servers, request).await?;
        let steps = responses.iter().map(|response| response.digests.len());
        let steps = steps.min().unwrap_or(0);
        anyhow::ensure!(
            steps > 0,
            "a server no longer retains frame {next}; try again"
        );
        let digests_at = |at: usize| responses.iter().map(move |it| &it.digests[at]);
        let Some(at) = (0..steps).find(|at| !all_equal(digests_at(*at))) else {
            next = next.saturating_add(step.saturating_mul(steps as u64));
            bar.set_position(next - begin);
            continue;
        };
        next += step * at as u64;
        last = last.min(next + step - 1);
        let damaged = responses.iter().map(|response| {
            let mut damaged = response.damaged.iter();
            let within = damaged.find(|frame| (next..=last).contains(&frame.index.get()));
            within.map(|frame| (frame.index.get(), frame.message.clone()))
        });
        let damaged: Vec<_> = damaged.collect();
        if step == 1 || damaged.iter().any(Option::is_some) {
            return Ok(Some(DifferingStep {
                from: next,
                digests: digests_at(at).cloned().collect(),
                damaged,
            }));
        }
        step = step.div_ceil(STEPS_PER_REQUEST);
    }
    Ok(None)
}

fn all_equal<T: PartialEq>(mut values: impl Iterator<Item = T>) -> bool {
    let first = values.next();
    values.all(|value| Some(value) == first)
}

async fn digests_of_all(
    servers: &[&ComparedServer],
    request: DigestRequest,
) -> anyhow::Result<Vec<Digests>> {
    let requests = servers.iter().map(|server| async move {
        let digests = digests_with_retry(|| server.client.history_digests(request)).await;
        digests.with_context(|| format!("cannot compare {} at {}", server.name, server.http))
    });
    join_all(requests).await.into_iter().collect()
}

/// Requests digests again while the server computes others.
pub async fn digests_with_retry<F: Future<Output = Result<Digests, ClientError>>>(
    request: impl Fn() -> F,
) -> Result<Digests, ClientError> {
    let mut attempts = 1;
    loop {
        match request().await {
            Err(ClientError::Refused { code, .. })
                if code == ErrorCode::Overloaded.as_str() && attempts < ATTEMPTS_MAX =>
            {
                attempts += 1;
                tokio::time::sleep(RETRY_DELAY).await;
            }
            response => return response,
        }
    }
}

/// The result, with methods that print it.
struct Report<'a> {
    servers: &'a [ComparedServer],
    skipped: &'a [SkippedServer],
    timelines_differ: bool,
    range: (Index, Index),
    difference: Option<&'a Difference>,
    archive_fault: Option<&'a str>,
}

impl Report<'_> {
    /// Whether all servers were compared, and have the same history.
    fn is_same(&self) -> bool {
        let is_complete = self.skipped.is_empty() && self.archive_fault.is_none();
        is_complete && self.difference.is_none() && !self.timelines_differ
    }
    fn text(&self) -> String {
        let mut text = Table::of(self.servers)
            .column("SERVER", |it| &it.name)
            .column("HTTP", |it| &it.http)
            .column("OLDEST", |it| format_index(it.oldest))
            .column("NEWEST", |it| format_index(it.newest))
            .optional("TIMELINE", |it| it.timeline.as_ref())
            .render();
        for skipped in self.skipped {
            let (name, reason) = (printable(&skipped.name), printable(&skipped.reason));
            let _ = writeln!(text, "skipped {name}: {reason}");
        }
        if let Some(fault) = self.archive_fault {
            let _ = writeln!(
                text,
                "fault: {}\nhint: only the frames on the disks were compared; `tidings archive verify` names all missing and damaged objects",
                printable(fault)
            );
        }
        let (from, to) = self.range;
        match self.difference {
            Some(difference) => self.push_difference(difference, &mut text),
            None if self.timelines_differ => text.push_str(
                "these servers have different timelines; check the --join addresses in their configuration\n",
            ),
            None if self.servers.len() < 2 => {
                text.push_str("nothing to compare: this needs at least two servers that respond\n");
            }
            None if from > to && self.archive_fault.is_some() => {}
            None => {
                let verdict = if self.is_same() { "ok" } else { "incomplete" };
                let (count, frames) = (self.servers.len(), format_frames(from, to));
                let _ = writeln!(text, "{verdict}: {count} servers have the same {frames}");
            }
        }
        text
    }

    fn push_difference(&self, difference: &Difference, text: &mut String) {
        let index = difference.index;
        let _ = writeln!(text, "frame {index} is the first that differs:");
        *text += &Table::of(self.servers.iter().zip(&difference.found))
            .column("  SERVER", |(server, _)| format!("  {}", server.name))
            .optional("SHA-256", |(_, found)| found.digest.as_ref())
            .column("", |(_, found)| found.damage.as_deref().unwrap_or(""))
            .render();
        if difference.found.iter().any(|found| found.damage.is_some()) {
            text.push_str(
                "hint: a server with damaged files stops; reset it with `tidings rebuild`, then it copies its data from the others\n",
            );
        }
    }

    fn json(&self) -> String {
        let (from, to) = self.range;
        let servers = self.servers.iter().enumerate().map(|(at, server)| {
            let found = self.difference.map(|difference| &difference.found[at]);
            json!({
                "Name": server.name, "Http": server.http, "Timeline": server.timeline,
                "Oldest": server.oldest, "Newest": server.newest,
                "Digest": found.and_then(|found| found.digest.as_ref()),
                "Damage": found.and_then(|found| found.damage.as_ref()),
            })
        });
        let report = json!({
            "Same": self.is_same(),
            "ArchiveFault": self.archive_fault,
            "From": from,
            "To": to,
            "FirstDifference": self.difference.map(|difference| difference.index),
            "Servers": servers.collect::<Vec<_>>(),
            "NotCompared": self.skipped,
        });
        format!("{report}\n")
    }
}

#[cfg(test)]
mod tests {
    use tidings_client::ClientConfig;

    use super::*;

    fn server(name: &str) -> ComparedServer {
        ComparedServer {
            name: name.to_owned(),
            http: format!("{name}:7480"),
            client: Client::new(ClientConfig::default()).unwrap(),
            timeline: Some("T".to_owned()),
            oldest: Index(1),
            oldest_local: None,
            newest: Index(2000),
        }
    }

    #[test]
    fn report_names_differences_and_skipped_servers() {
        let servers = [server("s1"), server("s2")];
        let difference = Difference {
            index: Index(1500),
            found: vec![
                ServerFrame {
                    digest: Some("ab".to_owned()),
                    damage: None,
                },
                ServerFrame {
                    digest: None,
                    damage: Some("1.ndjson is damaged at byte 7".to_owned()),
                },
            ],
        };
        let skipped = [SkippedServer {
            name: "s3".to_owned(),
            reason: "it does not respond".to_owned(),
        }];
        let mut report = Report {
            servers: &servers,
            skipped: &skipped,
            timelines_differ: false,
            range: (Index(1), Index(2000)),
            difference: Some(&difference),
            archive_fault: None,
        };
        let text = report.text();
        for line in [
            "SERVER  HTTP     OLDEST  NEWEST  TIMELINE",
            "s2      s2:7480  1       2,000   T",
            "skipped s3: it does not respond",
            "frame 1500 is the first that differs:",
            "  s1      ab",
            "  s2      -        1.ndjson is damaged at byte 7",
        ] {
            assert!(text.lines().any(|found| found == line), "{line}: {text}");
        }
        assert!(report.json().contains("\"FirstDifference\":1500"));
        report.difference = None;
        assert!(
            report
                .text()
                .ends_with("incomplete: 2 servers have the same frames 1 to 2,000\n")
        );
        assert!(report.json().contains("\"Same\":false"), "s3 was skipped");
        report.timelines_differ = true;
        assert!(report.text().contains("have different timelines"));
    }
}
