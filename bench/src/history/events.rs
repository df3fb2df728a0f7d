//! The lines that the bench publishes: invented, or from a file.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::PathBuf;

use anyhow::{Context, Result};
use tidings_generator::{DAY_SECONDS, Generator, Random, Team};

/// Time of the first invented event: 2026-12-01T00:00:00Z.
const START: u32 = 1_796_083_200;
const DAYS: u32 = 7;
const SEED: u64 = 1;

/// Lines for `POST /v1/events`, each with its newline.
pub type Lines = Box<dyn Iterator<Item = io::Result<String>> + Send>;

/// Where events come from.
pub enum Events {
    /// This many from the generator.
    Invented(u64),
    File(PathBuf),
}

impl Events {
    /// Names the folder for these events.
    pub fn name(&self) -> String {
        match self {
            Events::Invented(count) => count.to_string(),
            Events::File(path) => path
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned(),
        }
    }

    pub fn lines(&self) -> Result<Lines> {
        match self {
            Events::Invented(count) => Ok(Box::new(invent(*count).map(Ok))),
            Events::File(path) => {
                let file = File::open(path).with_context(|| format!("open {}", path.display()))?;
                let lines = BufReader::with_capacity(1 << 20, file).lines();
                let lines = lines.filter(|line| !line.as_ref().is_ok_and(String::is_empty));
                Ok(Box::new(lines.map(|line| line.map(|line| line + "\n"))))
            }
        }
    }
}

/// The events of all teams, in the order of their times.
fn invent(count: u64) -> impl Iterator<Item = String> {
    let mut random = Random::new(SEED);
    let mut teams = Team::ALL.map(|team| {
        let times = START..START + DAYS * DAY_SECONDS;
        Generator::new(team, team.share_of(count), times, random.fork()).peekable()
    });
    std::iter::from_fn(move || {
        let with_time = teams
            .iter_mut()
            .filter_map(|team| Some((team.peek()?.facts[0].time, team)));
        let (_, earliest) = with_time.min_by_key(|(time, _)| *time)?;
        Some(earliest.next()?.line)
    })
}
