//! Subscriptions with tiny limits, so that small inputs reach the end of every ring, chunk, turn and list of hints.

#![allow(clippy::unwrap_used)] // clippy does not regard helper functions as tests

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use proptest::prelude::*;
use tidings_encoding::{EventView, FrameView, Index, Limits};
use tidings_filter::{Expression, Filter, NamespaceSet, Rules, TopicSet, Visibility};

use super::subscription::SKIPPED_FRAME_BYTES;
use super::tests::subscriptions::Fixture;
use super::tests::{event, group};
use crate::{BrokerConfig, CommandGroup, Stamper, Subscription};

const TOPICS: [&str; 4] = ["A", "B", "C", "D"];
const KEYS: [&str; 3] = ["k0", "k1", "k2"];
const NAMESPACES: [&str; 3] = ["", "default", "other"];
/// The smallest line of an event with these names is longer.
const LINE_BYTES_MIN: usize = 150;
const FRAME_EVENTS_MAX: usize = 3;
const BATCH_FRAMES_MAX: usize = 12;
const BATCH_BYTES_MAX: usize = BATCH_FRAMES_MAX * FRAME_EVENTS_MAX * 300;

/// Positions in [`TOPICS`], [`KEYS`] and [`NAMESPACES`].
type Names = (usize, usize, usize);

#[derive(Clone, Debug)]
enum Step {
    /// Appends one batch of frames.
    Append(Vec<Vec<Names>>),
    /// Polls the subscription this often.
    Poll(usize),
}

#[derive(Clone, Debug)]
struct Wanted {
    topics: Vec<&'static str>,
    namespace: Option<&'static str>,
    expression: Option<&'static str>,
    /// Whether [`CountedEvents`] sees each event that passes topics and namespace.
    is_limited: bool,
}

/// Hides one key, and counts the events that the polling thread examines.
#[derive(Debug)]
struct CountedEvents {
    thread: std::thread::ThreadId,
    count: AtomicUsize,
}

impl Visibility for CountedEvents {
    fn shows(&self, event: &EventView<'_>) -> bool {
        if std::thread::current().id() == self.thread {
            self.count.fetch_add(1, Ordering::Relaxed);
        }
        event.key() != "k2"
    }
}

#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Polls a subscription only when it may make progress, as a runtime does, and checks the cost of each poll.
struct Reader {
    subscription: Subscription,
    config: BrokerConfig,
    examined: Arc<CountedEvents>,
    woken: Arc<WakeFlag>,
    /// Index and text of each received event.
    received: Vec<(u64, String)>,
}

impl Reader {
    /// Returns `false` if the subscription waits to be woken.
    fn poll(&mut self) -> bool {
        if !self.woken.0.swap(false, Ordering::SeqCst) {
            return false;
        }
        let waker = Waker::from(Arc::clone(&self.woken));
        let cursor = self.subscription.cursor();
        self.examined.count.store(0, Ordering::Relaxed);
        let polled = self
            .subscription
            .poll_next(&mut Context::from_waker(&waker));
        let examined = self.examined.count.load(Ordering::Relaxed);
        let examined_max = self.config.turn_bytes / LINE_BYTES_MIN + FRAME_EVENTS_MAX;
        assert!(examined <= examined_max, "{examined} events in one poll");
        let (bytes, hints) = self.subscription.backlog();
        assert!(bytes <= self.config.chunk_bytes + BATCH_BYTES_MAX);
        assert!(hints <= self.config.hints_max);
        assert!(self.subscription.cursor() >= cursor);
        if let Poll::Ready(chunk) = polled {
            let chunk = chunk.unwrap();
            let chunk_max = self.config.chunk_bytes.max(self.config.history_read_bytes);
            assert!(chunk.bytes.len() <= chunk_max + BATCH_BYTES_MAX);
            for line in chunk.bytes.split_inclusive(|byte| *byte == b'\n') {
                let frame = FrameView::parse(line).unwrap();
                assert!(cursor < frame.index() && frame.index() <= chunk.last);
                let events = frame.events().iter();
                let index = frame.index().get();
                let events = events.map(|event| (index, event.raw().to_owned()));
                self.received.extend(events);
            }
            self.woken.0.store(true, Ordering::SeqCst);
        }
        true
    }
}

fn config() -> impl Strategy<Value = BrokerConfig> {
    let bytes = || prop_oneof![1..400_usize, 400..4_000_usize, 4_000..60_000_usize];
    (bytes(), bytes(), bytes(), bytes(), 1..20_usize).prop_map(
        |(ring_bytes, chunk_bytes, turn_bytes, history_read_bytes, hints_max)| BrokerConfig {
            ring_bytes,
            chunk_bytes,
            turn_bytes,
            history_read_bytes,
            hints_max,
            ..BrokerConfig::default()
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    let names = (0..TOPICS.len(), 0..KEYS.len(), 0..NAMESPACES.len());
    let frame = prop::collection::vec(names, 1..=FRAME_EVENTS_MAX);
    prop_oneof![
        2 => prop::collection::vec(frame, 1..=BATCH_FRAMES_MAX).prop_map(Step::Append),
        1 => (1..30_usize).prop_map(Step::Poll),
    ]
}

fn wanted() -> impl Strategy<Value = Wanted> {
    let topics = ["A", "B", "C:k0", "*:k1", "Unknown"];
    let expressions = ["Payload.n < 0", "Key == 'k1'", "Payload.n == 1"];
    (
        prop::sample::subsequence(topics.to_vec(), 0..=4),
        prop::option::of(prop::sample::select(vec!["*", "other"])),
        prop::option::of(prop::sample::select(expressions.to_vec())),
        any::<bool>(),
    )
        .prop_map(|(topics, namespace, expression, is_limited)| Wanted {
            topics,
            namespace,
            expression,
            is_limited,
        })
}

fn frames(frames: &[Vec<Names>]) -> CommandGroup {
    let mut stamper = Stamper::new("n1", "test", 7);
    let mut group = CommandGroup::new();
    for frame in frames {
        let named = |&(topic, key, namespace): &Names| {
            event(TOPICS[topic], KEYS[key], NAMESPACES[namespace])
        };
        let events: Vec<_> = frame.iter().map(named).collect();
        let limits = Limits::default();
        group.publish(&events, &mut stamper, &limits).unwrap();
    }
    group
}

async fn compare(config: BrokerConfig, steps: Vec<Step>, wanted: Wanted, from: u64) {
    let examined = Arc::new(CountedEvents {
        thread: std::thread::current().id(),
        count: AtomicUsize::new(0),
    });
    let mut filter = Filter::new(
        TopicSet::parse(wanted.topics),
        NamespaceSet::parse(wanted.namespace),
        wanted.expression.map(|it| Expression::compile(it).unwrap()),
        Rules::none(),
    );
    if wanted.is_limited {
        filter = filter.limited_to(examined.clone());
    }
    let mut fixture = Fixture::new(config.clone());
    let mut reader = Reader {
        subscription: fixture.broker.subscribe(filter.clone(), Index(from)),
        config,
        examined,
        woken: Arc::new(WakeFlag(AtomicBool::new(true))),
        received: Vec::new(),
    };
    for step in steps {
        match step {
            Step::Append(batch) => fixture.publish(frames(&batch)),
            Step::Poll(times) => {
                for _ in 0..times {
                    reader.poll();
                    tokio::task::yield_now().await;
                }
            }
        }
    }
    let lines = fixture.lines();
    let mut expected = Vec::new();
    for line in lines.iter().skip(from as usize - 1) {
        let frame = FrameView::parse(line).unwrap();
        let events = frame.events().iter().filter(|event| filter.matches(event));
        expected.extend(events.map(|event| (frame.index().get(), event.raw().to_owned())));
    }
    // Even with the smallest limits, a frame needs only a few polls: to read it, to return it, and to yield.
    let mut polls_left = 6 * lines.len() + 10;
    let finish = async {
        while reader.received.len() < expected.len() {
            if reader.poll() {
                polls_left = polls_left.checked_sub(1).expect("too many polls");
            }
            tokio::task::yield_now().await;
        }
    };
    let finished = tokio::time::timeout(std::time::Duration::from_secs(60), finish).await;
    finished.expect("the subscription was not woken");
    // It has no further matches, and comes to rest.
    while reader.poll() {
        polls_left = polls_left.checked_sub(1).expect("too many polls");
        tokio::task::yield_now().await;
    }
    assert_eq!(reader.received, expected);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]
    #[test]
    #[ignore = "not quick"]
    fn g4_subscription_equals_a_plain_filter_with_bounded_polls(
        config in config(),
        steps in prop::collection::vec(step(), 1..40),
        wanted in wanted(),
        from in 1..20_u64,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(compare(config, steps, wanted, from));
    }
}

#[tokio::test]
async fn g8_frames_that_digests_rule_out_count_in_a_turn() {
    let mut fixture = Fixture::new(BrokerConfig {
        turn_bytes: 10 * SKIPPED_FRAME_BYTES,
        ..BrokerConfig::default()
    });
    fixture.publish(group(100, |_| event("A", "k", "default")));
    let filter = Filter::new(
        TopicSet::parse(["B"]),
        NamespaceSet::All,
        None,
        Rules::none(),
    );
    let mut subscription = fixture.broker.subscribe(filter, Index(1));
    let polled = subscription.poll_next(&mut Context::from_waker(Waker::noop()));
    assert!(polled.is_pending());
    assert_eq!(subscription.cursor(), Index(10));
}
