//! The questions, in four sets.

mod basic;
mod fields;
mod page;
mod question;
mod varied;

use clap::ValueEnum;

pub use self::question::{Question, Request};
use super::survey::Subjects;

/// A set of questions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum QuestionSet {
    /// Keys, words, payload fields and counts; DuckDB answers them too
    Basic,
    /// A count by each field outside the payload
    Fields,
    /// The requests of the web page's list, chart and facets
    Page,
    /// Ten questions of other shapes
    Varied,
}

impl QuestionSet {
    /// Its questions. `word` has at least three letters or digits of ASCII.
    pub fn questions(self, subjects: &Subjects, word: &str) -> Vec<Question> {
        match self {
            QuestionSet::Basic => basic::questions(subjects, word),
            QuestionSet::Fields => fields::questions(),
            QuestionSet::Page => page::questions(subjects),
            QuestionSet::Varied => varied::questions(subjects),
        }
    }
}
