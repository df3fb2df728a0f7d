//! An agent that has all events, and their indexes.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc;

use anyhow::{Context, Result, anyhow, ensure};
use serde::{Deserialize, Serialize};

use super::asking::Frames;
use super::events::Events;
use super::questions::{Question, Request};
use super::settling::await_idle;
use super::survey::{Subjects, Survey};
use super::timing::{Effort, Timed};
use crate::agent::{self, AgentStatus};
use crate::delivery::requests::publish;
use crate::page::count;
use crate::process::Server;

/// The history must have the loaded events and no others, because the answers are compared.
const CONFIG: &str =
    "retention.age = \"off\"\nretention.bytes = \"off\"\ntimeline.track_incidents = false\n";
/// A quick run has several segments too.
const QUICK_CONFIG: &str = "store.segment_bytes = \"2MiB\"\n";
/// The setting that keeps all segments plain.
pub const PLAIN: &str = "store.history_compression = \"none\"\n";
/// Size of one request while loading.
pub const REQUEST_BYTES: usize = 8 << 20;

/// What a folder contains. Its file `loaded.json` is written when all events are stored.
#[derive(Clone, Deserialize, Serialize)]
pub struct Contents {
    pub subjects: Subjects,
    /// The last frame that the questions are about.
    pub newest_index: u64,
    pub history_bytes: u64,
}

/// Starts agents.
#[derive(Clone, Copy)]
pub struct Launcher<'a> {
    pub program: &'a Path,
    /// For the agent's configuration and log.
    pub scratch: &'a Path,
    pub is_quick: bool,
}

pub struct LoadedAgent {
    pub server: Server,
    pub address: SocketAddr,
    pub contents: Contents,
}

impl Launcher<'_> {
    /// Starts an agent with plain segments in `folder`. Publishes the events, unless an earlier run has done that.
    pub fn start(self, folder: &Path, events: &Events) -> Result<LoadedAgent> {
        let note = folder.join("loaded.json");
        let loaded = fs::read(&note).ok();
        if loaded.is_none() && folder.join("data").exists() {
            // An earlier run was interrupted while it published.
            fs::remove_dir_all(folder.join("data"))?;
        }
        let (server, address) = self.launch(&folder.join("data"), PLAIN)?;
        let contents = match loaded {
            Some(text) => {
                serde_json::from_slice(&text).with_context(|| format!("read {}", note.display()))?
            }
            None => {
                let contents = load(address, events)?;
                fs::write(&note, serde_json::to_vec(&contents)?)?;
                contents
            }
        };
        Ok(LoadedAgent {
            server,
            address,
            contents,
        })
    }

    /// Starts an agent that keeps its whole history. `settings` has dotted keys, and then perhaps sections.
    pub fn launch(self, data: &Path, settings: &str) -> Result<(Server, SocketAddr)> {
        fs::create_dir_all(self.scratch)?;
        let config = self.scratch.join("tidings.toml");
        let quick = if self.is_quick { QUICK_CONFIG } else { "" };
        fs::write(&config, [CONFIG, quick, settings].concat())?;
        let arguments = ["--dev".into(), "--config".into(), config.into()];
        let (mut server, listening) =
            agent::launch_with_data(self.program, self.scratch, data, &arguments)?;
        server.await_ready(|| agent::get(listening.http, "/v1/health/ready").ok())?;
        Ok((server, listening.http))
    }
}

/// Publishes the events in their order. Another thread prepares the next request meanwhile.
fn load(address: SocketAddr, events: &Events) -> Result<Contents> {
    eprintln!("  publishing the events");
    let lines = events.lines()?;
    let (requests, prepared) = mpsc::sync_channel(2);
    let reader = std::thread::spawn(move || -> Result<Subjects> {
        let (mut survey, mut request) = (Survey::default(), String::new());
        for line in lines {
            let line = line.context("read the events")?;
            survey.add(&line);
            request.push_str(&line);
            if request.len() >= REQUEST_BYTES {
                requests.send(std::mem::take(&mut request))?;
            }
        }
        requests.send(request)?;
        survey.subjects()
    });
    for request in prepared.into_iter().filter(|request| !request.is_empty()) {
        publish(address, &request)?;
    }
    let subjects = reader
        .join()
        .map_err(|_| anyhow!("the thread that reads the events panicked"))??;
    let status = AgentStatus::fetch(address)?;
    Ok(Contents {
        subjects,
        newest_index: status.newest_index,
        history_bytes: status.history_bytes,
    })
}

impl LoadedAgent {
    /// The loaded frames, without those that a measurement of publishing has added.
    pub fn frames(&self) -> Result<Frames> {
        let loaded = self.contents.newest_index;
        let has_more = AgentStatus::fetch(self.address)?.newest_index > loaded;
        Ok(Frames {
            address: self.address,
            end: has_more.then_some(loaded + 1),
        })
    }

    /// The number of loaded events.
    pub fn count_events(&self) -> Result<u64> {
        let total = self.frames()?.ask(&Request::Count(String::new()))?;
        total.concat().trim().parse().context("count the events")
    }

    /// Measures the CPU time of an answer, and prints it.
    pub fn measure(&self, question: &Question, effort: Effort) -> Result<Timed> {
        let timed = self
            .repeat(&question.request, effort)
            .with_context(|| question.name.clone())?;
        eprintln!("  {}: {} ms", question.name, count(timed.median_ms()));
        question.check(&timed.rows)?;
        Ok(timed)
    }

    /// Measures the CPU time of the whole process, which includes threads that have ended. The kernel reports it in
    /// steps of 10 ms, so a round repeats a fast question many times.
    fn repeat(&self, request: &Request, effort: Effort) -> Result<Timed> {
        let frames = self.frames()?;
        let started = self.server.cpu_time()?;
        let rows = frames.ask(request)?;
        if request.counts_payload_field() {
            // The agent then reads the field of the other events in the background. That is a cost of the first answer.
            await_idle(&self.server)?;
        }
        let first_cpu_ms = (self.server.cpu_time()? - started).as_secs_f64() * 1e3;
        let round = |_| {
            let started = self.server.cpu_time()?;
            let mut answers = 0.0;
            loop {
                ensure!(
                    frames.ask(request)? == rows,
                    "a repeated question got another answer"
                );
                answers += 1.0;
                let used = self.server.cpu_time()? - started;
                if used >= effort.cpu_time_min {
                    return Ok(used.as_secs_f64() * 1e3 / answers);
                }
            }
        };
        let cpu_ms = (0..effort.rounds).map(round).collect::<Result<_>>()?;
        Ok(Timed {
            rows,
            cpu_ms,
            first_cpu_ms,
        })
    }
}
