//! The options that `history` and `archive` share.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use tidings_generator::RARE_WORD;

use super::events::Events;
use super::loaded_agent::LoadedAgent;
use super::questions::{Question, QuestionSet};
use super::timing::Effort;
use crate::run_options::RunOptions;

const EVENTS: u64 = 1_000_000;
/// The fewest events that have a subject for each question.
pub const QUICK_EVENTS: u64 = 5_000;

/// Options of the questions and the peers.
#[derive(Args, Debug)]
pub struct QuestionOptions {
    /// A word that few payloads have, and no other field
    #[arg(long, value_parser = word)]
    word: Option<String>,

    /// Ask only these sets of questions [default: all]
    #[arg(long, value_name = "SETS", value_delimiter = ',', value_enum)]
    questions: Vec<QuestionSet>,

    /// Measure without ClickHouse and DuckDB
    #[arg(long)]
    pub alone: bool,

    /// PYTHONPATH with which python3 finds chdb and duckdb [default: install them under target/]
    #[arg(long, value_name = "FOLDERS", conflicts_with = "alone")]
    pub python_path: Option<OsString>,

    /// Keep the data of all systems in this folder, and use it if it is there already
    #[arg(long, value_name = "FOLDER")]
    pub keep: Option<PathBuf>,

    /// Print the tables as Markdown
    #[arg(long)]
    pub markdown: bool,

    /// Options of every measurement.
    #[command(flatten)]
    pub run: RunOptions,
}

fn word(text: &str) -> Result<String, &'static str> {
    match text.len() >= 5 && text.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        true => Ok(text.to_owned()),
        false => Err("use at least five letters or digits of ASCII"),
    }
}

impl QuestionOptions {
    pub fn default_events(&self) -> Events {
        Events::Invented(if self.run.quick { QUICK_EVENTS } else { EVENTS })
    }

    pub fn effort(&self) -> Effort {
        Effort {
            rounds: self.run.rounds(),
            cpu_time_min: Duration::from_millis(if self.run.quick { 10 } else { 500 }),
        }
    }

    pub fn questions(&self, agent: &LoadedAgent) -> Vec<Question> {
        let word = self.word.as_deref().unwrap_or(RARE_WORD);
        let sets = QuestionSet::value_variants().iter();
        sets.filter(|set| self.questions.is_empty() || self.questions.contains(set))
            .flat_map(|set| set.questions(&agent.contents.subjects, word))
            .collect()
    }
}
