//! The history together with its indexes.

use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;

use tidings_encoding::{EventView, FrameView};
use tidings_filter::GroupField;
use tidings_timeline::{HistoryError, HistoryReader};

use crate::index::Indexes;
use crate::limit::Limit;
use crate::question::{Order, Question, Searched};
use crate::walk::{Next, Walk};

/// Answers questions about one server's history.
#[derive(Clone)]
pub struct Past {
    history: Arc<dyn HistoryReader>,
    indexes: Option<Arc<Indexes>>,
}

impl Past {
    /// Answers by reading every frame.
    pub fn new(history: Arc<dyn HistoryReader>) -> Past {
        Past {
            history,
            indexes: None,
        }
    }

    /// Skips the frames that these indexes rule out.
    pub fn with_indexes(self, indexes: Option<Arc<Indexes>>) -> Past {
        Past { indexes, ..self }
    }

    /// The frames themselves.
    pub fn history(&self) -> &dyn HistoryReader {
        &*self.history
    }

    /// Whether publishers need all of the machine, so that work in the background should do as little as it can.
    pub fn is_saturated(&self) -> bool {
        self.indexes.as_ref().is_some_and(|it| it.is_saturated())
    }

    /// Passes the matching events to `each`, in the order of the question, until it breaks or the limit is reached. The
    /// frame in which it breaks counts as searched.
    ///
    /// # Errors
    /// The history is damaged or cannot be read.
    pub fn scan(
        &self,
        question: &Question,
        limit: &Limit,
        each: impl FnMut(&EventView<'_>) -> ControlFlow<()>,
    ) -> Result<Searched, HistoryError> {
        scan_events(self.walk(question, limit), question, each)
    }

    /// As [`scan`](Past::scan), for work that follows the new frames all the time. The indexer does not hurry for it, as
    /// it would otherwise never make way for publishers.
    ///
    /// # Errors
    /// The history is damaged or cannot be read.
    pub fn scan_routinely(
        &self,
        question: &Question,
        limit: &Limit,
        each: impl FnMut(&EventView<'_>) -> ControlFlow<()>,
    ) -> Result<Searched, HistoryError> {
        let walk = Walk::new(&*self.history, self.indexes.as_deref(), question, limit);
        scan_events(walk, question, each)
    }

    /// Lets the indexer complete the columns of those of these fields that are in the payload.
    pub(crate) fn record_asked<'a>(&self, fields: impl Iterator<Item = &'a GroupField>) {
        if let Some(indexes) = &self.indexes {
            let of_payload = fields.filter(|it| matches!(it, GroupField::Payload(_)));
            of_payload.for_each(|field| indexes.record_asked(field));
        }
    }

    pub(crate) fn walk<'a>(&'a self, question: &'a Question, limit: &'a Limit) -> Walk<'a> {
        if let Some(indexes) = &self.indexes {
            indexes.record_question();
        }
        Walk::new(&*self.history, self.indexes.as_deref(), question, limit)
    }
}

/// Passes the events of a walk that match `question` to `each`.
pub(crate) fn scan_events(
    walk: Walk<'_>,
    question: &Question,
    mut each: impl FnMut(&EventView<'_>) -> ControlFlow<()>,
) -> Result<Searched, HistoryError> {
    walk.read_lines(&mut |line| {
        let Ok(frame) = FrameView::parse_stored(line) else {
            return Next::Continue;
        };
        let mut events = frame.events().iter().filter(|it| question.matches(it));
        let flow = match question.order {
            Order::OldestFirst => events.try_for_each(&mut each),
            Order::NewestFirst => events.rev().try_for_each(&mut each),
        };
        match flow {
            ControlFlow::Continue(()) => Next::Continue,
            ControlFlow::Break(()) => Next::StopAfter,
        }
    })
}

impl fmt::Debug for Past {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Past").finish_non_exhaustive()
    }
}
