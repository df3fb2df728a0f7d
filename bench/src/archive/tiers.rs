//! The same events in each tier. A tier is prepared when a measurement first needs it.

use std::fs;
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::status::ArchiveStatus;
use super::storage::Storage;
use crate::agent::{self, AgentStatus};
use crate::delivery::requests::publish;
use crate::history::events::Events;
use crate::history::loaded_agent::{Contents, Launcher, LoadedAgent, PLAIN, REQUEST_BYTES};
use crate::history::settling::{Metrics, STALL_LIMIT, await_idle, await_indexes, await_progress};

/// The settings that compress every sealed segment.
pub const COMPRESSED: &str =
    "store.history_compression = \"zstd\"\nstore.plain_history_bytes = 0\n";
/// The setting that lets the bench publish the same events again.
pub const REPEATS: &str = "timeline.dedupe_ids_max = 0\n";
/// The key of `[archive]` that leaves no archived segment on the agent's disk.
const EVICTING: &str = "local_bytes = 1\n";
/// Loading pauses at this backlog, until half of it is left. That limits the disk space, and keeps the uploads busy.
const BACKLOG_BYTES_MAX: u64 = 1 << 30;
/// The file with the [`Contents`] of a tier, once that is prepared.
const PREPARED: &str = "prepared.json";

/// Where the sealed segments are.
#[derive(Clone, Copy, Debug)]
pub enum Tier {
    Plain,
    Compressed,
    /// With the events this many times.
    Archived(u16),
}

#[derive(Clone, Copy)]
pub struct Tiers<'a> {
    pub launcher: Launcher<'a>,
    pub storage: &'a Storage,
    pub events: &'a Events,
    /// Has a folder for each tier.
    pub parent: &'a Path,
    /// Whether later runs use `parent`.
    pub is_kept: bool,
}

impl Tiers<'_> {
    /// The folder of a tier. `history` uses that of the plain tier too.
    pub fn folder(&self, tier: Tier) -> PathBuf {
        self.parent
            .join(format!("{}-{}", name(tier), self.events.name()))
    }

    /// Starts an agent that has no background work left. Its caches are empty.
    pub fn start(&self, tier: Tier) -> Result<LoadedAgent> {
        let agent = match tier {
            Tier::Plain => self.launcher.start(&self.folder(tier), self.events)?,
            _ => self.launch(tier, self.prepare(tier)?)?,
        };
        if !matches!(tier, Tier::Archived(_)) {
            await_indexes(agent.address)?;
        }
        await_idle(&agent.server)?;
        Ok(agent)
    }

    /// Starts an agent with the data of a tier.
    pub fn launch(&self, tier: Tier, contents: Contents) -> Result<LoadedAgent> {
        let settings = match tier {
            Tier::Plain => PLAIN.to_owned(),
            Tier::Compressed => COMPRESSED.to_owned(),
            // Local compression would repeat the work of the upload.
            Tier::Archived(_) => [
                PLAIN,
                REPEATS,
                &self.storage.settings(&name(tier)),
                EVICTING,
            ]
            .concat(),
        };
        let (server, address) = self
            .launcher
            .launch(&self.folder(tier).join("data"), &settings)?;
        Ok(LoadedAgent {
            server,
            address,
            contents,
        })
    }

    /// Fills the data directory and the bucket of a tier, unless that is done.
    pub fn prepare(&self, tier: Tier) -> Result<Contents> {
        let folder = self.folder(tier);
        let objects = folder.join("objects");
        if let Ok(text) = fs::read(folder.join(PREPARED)) {
            if matches!(tier, Tier::Archived(_)) {
                self.storage.restore(&name(tier), &objects)?;
            }
            return Ok(serde_json::from_slice(&text)?);
        }
        let mut agent = match tier {
            Tier::Plain => self.launcher.start(&folder, self.events)?,
            Tier::Compressed => self.launch_copy(Tier::Plain, tier)?,
            Tier::Archived(1) => self.launch_copy(Tier::Compressed, tier)?,
            Tier::Archived(_) => {
                let contents = self.prepare(Tier::Plain)?;
                self.clear(tier)?;
                self.launch(tier, contents)?
            }
        };
        eprintln!("  preparing {}", folder.display());
        let started = Instant::now();
        match tier {
            Tier::Plain => {}
            Tier::Compressed => compress_all(agent.address)?,
            Tier::Archived(1) => archive_all(agent.address)?,
            Tier::Archived(times) => {
                self.publish_repeatedly(&mut agent, times)?;
                archive_all(agent.address)?;
            }
        }
        let (seconds, cpu) = (
            started.elapsed().as_secs(),
            agent.server.cpu_time()?.as_secs(),
        );
        eprintln!("  prepared in {seconds} s, with {cpu} s of the agent's CPU time");
        agent.server.stop()?;
        if self.is_kept && matches!(tier, Tier::Archived(_)) {
            self.storage.save(&name(tier), &objects)?;
        }
        fs::write(folder.join(PREPARED), serde_json::to_vec(&agent.contents)?)?;
        Ok(agent.contents)
    }

    /// Starts the agent of `tier` with a copy of the data directory of `source`.
    fn launch_copy(&self, source: Tier, tier: Tier) -> Result<LoadedAgent> {
        let contents = self.prepare(source)?;
        self.clear(tier)?;
        copy_folder(
            &self.folder(source).join("data"),
            &self.folder(tier).join("data"),
        )?;
        self.launch(tier, contents)
    }

    /// Removes what a failed or interrupted preparation has left.
    fn clear(&self, tier: Tier) -> Result<()> {
        let folder = self.folder(tier);
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        self.storage.delete(&name(tier))
    }

    fn publish_repeatedly(&self, agent: &mut LoadedAgent, times: u16) -> Result<()> {
        let started = Instant::now();
        for time in 1..=times {
            let mut request = String::new();
            for line in self.events.lines()? {
                if request.len() >= REQUEST_BYTES {
                    publish(agent.address, &request)?;
                    request.clear();
                    limit_backlog(agent.address)?;
                }
                request.push_str(&line.context("read the events")?);
            }
            publish(agent.address, &request)?;
            let seconds = started.elapsed().as_secs();
            eprintln!("  published the events {time} of {times} times after {seconds} s");
        }
        agent.contents.newest_index = AgentStatus::fetch(agent.address)?.newest_index;
        Ok(())
    }
}

fn name(tier: Tier) -> String {
    match tier {
        Tier::Plain => "history".to_owned(),
        Tier::Compressed => "compressed".to_owned(),
        Tier::Archived(times) => format!("archived-{times}x"),
    }
}

fn limit_backlog(address: SocketAddr) -> Result<()> {
    if ArchiveStatus::fetch(address)?.backlog_bytes < BACKLOG_BYTES_MAX {
        return Ok(());
    }
    await_archive(address, |status| {
        status.backlog_bytes < BACKLOG_BYTES_MAX / 2
    })
}

/// Seals the newest segment, and waits until only the archive has frames.
fn archive_all(address: SocketAddr) -> Result<()> {
    let newest = seal(address)?;
    await_archive(address, |status| {
        status.newest >= Some(newest) && status.local_oldest > newest
    })
}

fn await_archive(address: SocketAddr, is_done: impl Fn(&ArchiveStatus) -> bool) -> Result<()> {
    await_progress("the archiving", || {
        let status = ArchiveStatus::fetch(address)?;
        Ok(match is_done(&status) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(status.progress()),
        })
    })
}

/// Seals the newest segment, and waits until all frames are compressed and indexed.
fn compress_all(address: SocketAddr) -> Result<()> {
    seal(address)?;
    await_progress("the compression", || {
        let metrics = Metrics::fetch(address)?;
        let compressed = metrics.get("tidings_history_compressed_segments")?;
        let waiting = metrics.get("tidings_history_compression_backlog_segments")?;
        Ok(match compressed > 0.0 && waiting == 0.0 {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(format!(
                "{compressed} segments are compressed, {waiting} wait"
            )),
        })
    })?;
    await_indexes(address).map(drop)
}

/// Seals the newest segment, and returns its last frame. The response waits for the digests of all segments.
fn seal(address: SocketAddr) -> Result<u64> {
    let head = await_progress("sealing", || {
        Ok(
            match agent::request_text(address, "POST", "/v1/history/head", "", STALL_LIMIT) {
                Ok(head) => ControlFlow::Break(head),
                Err(error) => ControlFlow::Continue(
                    format!("{error:#}")
                        .lines()
                        .last()
                        .unwrap_or_default()
                        .to_owned(),
                ),
            },
        )
    })?;
    let head: serde_json::Value = serde_json::from_str(&head)?;
    let newest = AgentStatus::fetch(address)?.newest_index;
    ensure!(
        head["Index"] == newest,
        "frame {newest} is not sealed: {head}"
    );
    Ok(newest)
}

fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            copy_folder(&from, &to)?;
        } else {
            fs::copy(&from, to).with_context(|| format!("copy {}", from.display()))?;
        }
    }
    Ok(())
}
