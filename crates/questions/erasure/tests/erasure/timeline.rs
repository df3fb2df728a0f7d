//! A timeline in memory. Like a server before it rewrites its files, it keeps the original lines behind an overlay.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tidings_delivery::DeliveryQuotes;
use tidings_encoding::{DigestFilter, FrameView, Index, Limits, NewEvent, Timestamp};
use tidings_erasure::{
    Author, Beginning, Erasure, ErasureError, Planner, Removal, Request, SecretText, Selection,
    Step,
};
use tidings_filter::{Filter, Rules};
use tidings_history::{Limit, Past};
use tidings_inboxes::InboxQuotes;
use tidings_timeline::{
    Batch, CHAIN_PREFIX, CommandGroup, EntryChange, ErasedHistory, ErasureId, HistoryError,
    HistoryRead, HistoryReader, Outcome, RecordChange, Segment, Settings, Stamper, StateMachine,
    StateView, check_commands,
};

pub const SECRET: &str = "correct-horse";
pub const NOW: &str = "2026-01-02T03:04:05Z";

pub struct Timeline {
    pub machine: StateMachine,
    pub files: Arc<Files>,
    pub stamper: Stamper,
    /// The commands of all erasures.
    pub erasure_log: Vec<u8>,
    /// The time limit of a step.
    pub step_time: Duration,
}

#[derive(Default)]
pub struct Files(pub Mutex<Stored>);

#[derive(Default)]
pub struct Stored {
    pub lines: Vec<Vec<u8>>,
    /// The last frame of each sealed segment.
    pub sealed: Vec<u64>,
    pub dropped: u64,
    /// The frames that were read.
    pub reads: Vec<u64>,
}

pub fn request(removal: Removal) -> Request {
    Request {
        selection: Selection::matching(Filter::everything(Rules::none())),
        removal,
        edits_shared_records: true,
    }
}

pub fn text(text: &str) -> Removal {
    Removal::Text(SecretText::new(text).unwrap())
}

pub fn contains(bytes: &[u8], text: &str) -> bool {
    memchr::memmem::find(bytes, text.as_bytes()).is_some()
}

pub fn event<'a>(topic: &'a str, key: &'a str, payload: &str) -> NewEvent<'a> {
    let payload = serde_json::value::RawValue::from_string(payload.to_owned()).unwrap();
    NewEvent {
        topic: topic.into(),
        r#type: "Changed".into(),
        key: key.into(),
        namespace: "default".into(),
        filter_keys: None,
        id: None,
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: payload.into(),
    }
}

impl Timeline {
    pub fn new() -> Timeline {
        let mut stamper = Stamper::new("n1", "test", 1);
        stamper.set_time(NOW.parse().unwrap());
        Timeline {
            machine: StateMachine::new(Settings::default()),
            files: Arc::default(),
            stamper,
            erasure_log: Vec::new(),
            step_time: Duration::MAX,
        }
    }

    pub fn state(&self) -> Arc<StateView> {
        self.machine.view()
    }

    pub fn apply(&mut self, group: CommandGroup) -> Vec<Outcome> {
        check_commands(group.as_bytes(), group.len()).unwrap();
        let (time, groups) = (self.stamper.time(), vec![group.into_bytes()]);
        let applied = self.machine.apply(&Batch { time, groups }).unwrap();
        let mut stored = self.files.0.lock().unwrap();
        if let Some(frames) = applied.frames {
            (stored.lines).extend((0..frames.len()).map(|at| frames.line(at).to_vec()));
        }
        if applied.seal_segment {
            stored.sealed.push(self.machine.index().get());
        }
        stored.dropped = self.machine.view().oldest.get() - 1;
        applied.outcomes
    }

    pub fn change(&mut self, fill: impl FnOnce(&mut CommandGroup, &mut Stamper)) {
        let mut group = CommandGroup::new();
        fill(&mut group, &mut self.stamper);
        self.apply(group);
    }

    pub fn publish(&mut self, events: &[NewEvent<'_>]) {
        self.change(|it, stamper| it.publish(events, stamper, &Limits::default()).unwrap());
    }

    pub fn put(&mut self, key: &str, payload: &str) {
        let (event, cas) = (&event("Job", key, payload), None);
        let change = EntryChange { cas, event };
        self.change(|it, stamper| it.put_entry(change, stamper, &Limits::default()).unwrap());
    }

    pub fn seal(&mut self) {
        self.change(|group, _| group.seal_segment());
    }

    pub fn set_record(&mut self, name: &str, value: &Value) {
        let (change, value) = (RecordChange { name, cas: None }, value.to_string());
        self.change(|group, _| group.change_record(change, Some(value.as_bytes())).unwrap());
    }

    pub fn record(&self, name: &str) -> Value {
        serde_json::from_slice(&self.state().record(name).unwrap().value).unwrap()
    }

    /// Does the leader's work: the chain of digests covers all sealed segments.
    pub fn extend_chain(&mut self) {
        let last = self.files.0.lock().unwrap().sealed.last().copied();
        let links = json!({ "Links": [{ "Index": last.unwrap_or(0) }] });
        self.set_record(&format!("{CHAIN_PREFIX}0"), &links);
    }

    pub fn history(&self) -> Arc<dyn HistoryReader> {
        Arc::new(ErasedHistory::new(self.files.clone(), &self.state()))
    }

    /// The line of a frame, as readers get it.
    pub fn line(&self, index: u64) -> Vec<u8> {
        let (line, _) = self.history().read_stored(&[Index(index)], 1).unwrap();
        FrameView::parse(&line).unwrap();
        line.to_vec()
    }

    pub fn events(&self, index: u64) -> Value {
        serde_json::from_slice::<Value>(&self.line(index)).unwrap()["Events"].take()
    }

    pub fn plan<T>(&self, plan: impl FnOnce(Planner<'_>) -> T) -> T {
        plan(Planner {
            past: &Past::new(self.history()),
            state: &self.state(),
            limit: &Limit::new(self.step_time),
            quoting: &[&DeliveryQuotes(Rules::none()), &InboxQuotes],
        })
    }

    pub fn begin(&mut self, request: &Request, reason: &str) -> ErasureId {
        let author = Author {
            accessor: "accessor-1".into(),
            ..Author::default()
        };
        let beginning = Beginning::new(request, author, reason).unwrap();
        let announced = beginning.announce(&self.state(), &mut self.stamper);
        let id = ErasureId(self.apply(announced.unwrap())[0].index().unwrap().get());
        self.apply(beginning.record(id, self.stamper.time()).unwrap());
        id
    }

    pub fn step(&mut self, id: ErasureId, request: &Request) -> Result<Step, ErasureError> {
        let mut stamper = self.stamper.clone();
        let step = self.plan(|planner| planner.step(id, request, &mut stamper));
        self.stamper = stamper;
        step
    }

    pub fn commands(&mut self, id: ErasureId, request: &Request) -> CommandGroup {
        match self.step(id, request).unwrap() {
            Step::Commit(group) => group,
            other => panic!("{other:?}"),
        }
    }

    /// Runs steps until the search has ended.
    pub fn finish(&mut self, id: ErasureId, request: &Request) -> Erasure {
        for _ in 0..1_000 {
            match self.step(id, request).unwrap() {
                Step::Commit(group) => {
                    self.erasure_log.extend_from_slice(group.as_bytes());
                    self.apply(group);
                }
                Step::Wait(_) => self.extend_chain(),
                Step::Ended => return Erasure::of(&self.state(), id).unwrap(),
            }
        }
        panic!("the search does not end")
    }

    pub fn erase(&mut self, request: &Request) -> Erasure {
        let id = self.begin(request, "a leaked password");
        self.finish(id, request)
    }

    /// Whether a text is in the state, in a frame that readers get, or in a command of an erasure.
    pub fn has(&self, text: &str) -> bool {
        let mut frames = self.state().oldest.get()..=self.machine.index().get();
        contains(&self.machine.snapshot(), text)
            || contains(&self.erasure_log, text)
            || frames.any(|index| contains(&self.line(index), text))
    }
}

impl Files {
    fn line(&self, index: Index) -> Result<Option<Vec<u8>>, HistoryError> {
        let oldest = self.oldest();
        if index < oldest {
            return Err(HistoryError::Gap { oldest });
        }
        let mut stored = self.0.lock().unwrap();
        stored.reads.push(index.get());
        Ok(stored.lines.get(index.get() as usize - 1).cloned())
    }
}

impl HistoryReader for Files {
    fn oldest(&self) -> Index {
        Index(self.0.lock().unwrap().dropped + 1)
    }

    fn newest(&self) -> Index {
        Index(self.0.lock().unwrap().lines.len() as u64)
    }

    fn read(&self, from: Index, _: usize, _: &DigestFilter) -> Result<HistoryRead, HistoryError> {
        let line = self.line(from)?;
        Ok(HistoryRead {
            next: if line.is_some() { from.next() } else { from },
            bytes: line.unwrap_or_default().into(),
            other_namespaces: true,
        })
    }

    fn segments(&self) -> Vec<Segment> {
        let stored = self.0.lock().unwrap();
        let sealed = stored.sealed.iter().map(|last| (*last, true));
        let mut first = Index::FIRST;
        let all = sealed.chain([(stored.lines.len() as u64, false)]);
        all.map(|(last, is_sealed)| Segment {
            first: std::mem::replace(&mut first, Index(last + 1)),
            end: Index(last + 1),
            bytes: 0,
            first_time: Timestamp::default(),
            last_time: Timestamp::default(),
            is_sealed,
        })
        .filter(|segment| segment.first < segment.end)
        .collect()
    }
}
