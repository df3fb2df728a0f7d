//! Real scripts on events of a timeline: order, limits and failure reports.

use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;
use tidings_event_handlers::{
    HandlerLimits, HandlerReport, Handlers, ScriptOutcome, TimelineEvent,
};
use tokio::time::{sleep, timeout};

/// Timeout of a test step.
const TIMEOUT: Duration = Duration::from_secs(60);

fn start(specs: &[String], limits: HandlerLimits) -> Handlers {
    let specs = specs.iter().map(|spec| spec.parse().unwrap());
    Handlers::start(specs.collect(), limits)
}

fn event(index: u64) -> TimelineEvent {
    TimelineEvent {
        topic: "Volume".to_owned(),
        event_type: "VolumeStarted".to_owned(),
        key: "gv1".to_owned(),
        namespace: "default".to_owned(),
        index,
        json: format!(r#"{{"Index":{index}}}"#).into(),
        ..TimelineEvent::default()
    }
}

/// Waits until the report of a handler satisfies a condition.
async fn until(
    handlers: &Handlers,
    number: usize,
    condition: impl Fn(&HandlerReport) -> bool,
) -> HandlerReport {
    let wait = async {
        loop {
            let report = handlers.report().handlers[number].clone();
            if condition(&report) {
                return report;
            }
            sleep(Duration::from_millis(5)).await;
        }
    };
    let last = || handlers.report();
    timeout(TIMEOUT, wait)
        .await
        .unwrap_or_else(|_| panic!("timed out: {:?}", last()))
}

fn file(dir: &TempDir, name: &str) -> String {
    dir.path().join(name).display().to_string()
}

fn lines(path: &str) -> Vec<String> {
    let text = std::fs::read_to_string(path).unwrap();
    text.lines().map(str::to_owned).collect()
}

/// Whether a process exists and is not a zombie.
fn is_alive(pid: &str) -> bool {
    let stat = std::fs::read_to_string(Path::new("/proc").join(pid).join("stat"));
    stat.is_ok_and(|stat| !stat.contains(") Z"))
}

#[tokio::test]
async fn scripts_receive_events_in_order() {
    let dir = TempDir::new().unwrap();
    let log = file(&dir, "log");
    let script = format!(
        "topic:Volume:gv1=read line; echo \"$TIDINGS_TOPIC $TIDINGS_TYPE $TIDINGS_KEY \
         $TIDINGS_NAMESPACE $TIDINGS_INDEX $line\" >> {log}"
    );
    let handlers = start(&[script], HandlerLimits::default());
    for index in 1..=20 {
        handlers.on_timeline_event(event(index));
        handlers.on_timeline_event(TimelineEvent {
            key: "another".to_owned(),
            ..event(index)
        });
    }
    until(&handlers, 0, |report| report.runs == 20).await;
    let expected = (1..=20)
        .map(|index| format!(r#"Volume VolumeStarted gv1 default {index} {{"Index":{index}}}"#));
    assert_eq!(lines(&log), expected.collect::<Vec<_>>());
}

#[tokio::test]
async fn slow_handler_does_not_delay_others() {
    let dir = TempDir::new().unwrap();
    let go = file(&dir, "go");
    let slow = format!("topic:*=until [ -e {go} ]; do sleep 0.01; done");
    let limits = HandlerLimits {
        queue_events_max: 4,
        ..HandlerLimits::default()
    };
    let handlers = start(&[slow, "topic:*=true".to_owned()], limits);
    for index in 1..=20 {
        handlers.on_timeline_event(event(index));
        until(&handlers, 1, |report| report.runs == index).await;
    }
    let report = handlers.report().handlers[0].clone();
    assert_eq!((report.running, report.runs), (1, 0));
    // One script runs, one event has left the queue, and four are queued.
    assert_eq!(report.waiting, 5, "{report:?}");
    assert_eq!(report.dropped, 14, "{report:?}");
    std::fs::write(go, "").unwrap();
    until(&handlers, 0, |report| report.runs == 6).await;
    assert_eq!(handlers.report().handlers[1].dropped, 0);
}

#[tokio::test]
async fn queue_size_in_bytes_is_limited() {
    let dir = TempDir::new().unwrap();
    let go = file(&dir, "go");
    let slow = format!("topic:*=until [ -e {go} ]; do sleep 0.01; done; wc -c > {go}");
    let limits = HandlerLimits {
        queue_bytes_max: 3 << 20,
        ..HandlerLimits::default()
    };
    let handlers = start(&[slow], limits);
    for index in 1..=20 {
        let json = vec![b'x'; 1 << 20].into();
        handlers.on_timeline_event(TimelineEvent {
            json,
            ..event(index)
        });
    }
    let dropped = handlers.report().handlers[0].dropped;
    assert!((16..=18).contains(&dropped), "{dropped}");
    std::fs::write(&go, "").unwrap();
    until(&handlers, 0, |report| report.runs == 20 - dropped).await;
    assert_eq!(lines(&go), ["1048577"]);
}

#[tokio::test]
#[ignore = "not quick"]
async fn script_that_runs_too_long_is_killed_with_its_children() {
    let dir = TempDir::new().unwrap();
    let pids = file(&dir, "pids");
    let script = format!(
        "topic:*=echo before; (sh -c 'echo $$ >> {pids}; sleep 1000') & echo $$ >> {pids}; sleep 1000"
    );
    let limits = HandlerLimits {
        // The script must have started its children by then, also on a busy machine.
        run_time_max: Duration::from_secs(10),
        ..HandlerLimits::default()
    };
    let handlers = start(&[script], limits);
    handlers.on_timeline_event(event(7));
    let report = until(&handlers, 0, |report| report.runs == 1).await;
    assert_eq!((report.failed, report.timed_out), (1, 1));
    assert_eq!(report.failures[0].outcome, ScriptOutcome::TimedOut);
    assert_eq!(report.failures[0].output, "before\n");
    assert_eq!(report.failures[0].event, "Volume: VolumeStarted gv1");
    let pids = lines(&pids);
    assert_eq!(pids.len(), 2);
    let all_gone = async {
        while pids.iter().any(|pid| is_alive(pid)) {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, all_gone)
        .await
        .expect("the processes still run");
}

#[tokio::test]
async fn script_that_prints_too_much_is_killed() {
    let limits = HandlerLimits {
        output_bytes_max: 1 << 20,
        ..HandlerLimits::default()
    };
    let handlers = start(&["topic:*=yes".to_owned()], limits);
    handlers.on_timeline_event(event(1));
    let report = until(&handlers, 0, |report| report.runs == 1).await;
    assert_eq!((report.failed, report.output_limit_exceeded), (1, 1));
    assert!(report.failures[0].output.ends_with("y\n"));
}

#[tokio::test]
async fn background_process_with_closed_output_continues() {
    let dir = TempDir::new().unwrap();
    let (pid, go) = (file(&dir, "pid"), file(&dir, "go"));
    let script = format!(
        "topic:*=(until [ -e {go} ]; do sleep 0.01; done; echo done > {go}) >/dev/null 2>&1 & \
         echo $! > {pid}"
    );
    let handlers = start(&[script], HandlerLimits::default());
    handlers.on_timeline_event(event(1));
    let report = until(&handlers, 0, |report| report.runs == 1).await;
    assert_eq!(report.failed, 0);
    assert!(is_alive(lines(&pid)[0].as_str()));
    std::fs::write(&go, "").unwrap();
    let done = async {
        while lines(&go) != ["done"] {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, done)
        .await
        .expect("the background process was killed");
}

#[tokio::test]
async fn last_failures_are_reported() {
    let script = "topic:*=echo out $TIDINGS_INDEX; echo err >&2; exit $TIDINGS_INDEX".to_owned();
    let handlers = start(
        &[script, "topic:*=kill -TERM $$".to_owned()],
        HandlerLimits::default(),
    );
    for index in 0..=9 {
        handlers.on_timeline_event(event(index));
    }
    let report = until(&handlers, 0, |report| report.runs == 10).await;
    assert_eq!(report.failed, 9);
    let outcomes: Vec<_> = report
        .failures
        .iter()
        .map(|it| it.outcome.clone())
        .collect();
    assert_eq!(outcomes, [5, 6, 7, 8, 9].map(ScriptOutcome::Exited));
    assert_eq!(report.failures[4].output, "out 9\nerr\n");
    let report = until(&handlers, 1, |report| report.runs == 10).await;
    assert_eq!(report.failures[0].outcome, ScriptOutcome::Killed(15));
}

#[tokio::test]
async fn handlers_are_replaced_while_scripts_run() {
    let dir = TempDir::new().unwrap();
    let (go, log) = (file(&dir, "go"), file(&dir, "log"));
    let slow =
        format!("topic:*=until [ -e {go} ]; do sleep 0.01; done; echo $TIDINGS_INDEX >> {log}");
    let kept = "topic:Volume=true".to_owned();
    let handlers = start(&[slow, kept.clone()], HandlerLimits::default());
    for index in 1..=3 {
        handlers.on_timeline_event(event(index));
    }
    until(&handlers, 1, |report| report.runs == 3).await;
    handlers.replace(vec![
        kept.parse().unwrap(),
        "topic:Volume=false".parse().unwrap(),
    ]);
    handlers.on_timeline_event(event(4));
    let report = until(&handlers, 0, |report| report.runs == 4).await;
    assert_eq!((report.handler, report.failed), (kept, 0));
    until(&handlers, 1, |report| report.failed == 1).await;
    std::fs::write(&go, "").unwrap();
    assert!(handlers.finish(TIMEOUT).await);
    assert_eq!(lines(&log), ["1", "2", "3"]);
}
