//! A follower on a mock log whose streams stall, in virtual time.

use std::future::pending;
use std::path::Path;
use std::time::Duration;

use component::Services;
use parking_lot::Mutex;
use tail::Ledger;
use testkit::CollectedLines;
use tokio::sync::watch;
use tokio::time::sleep;

use super::follower::Follower;
use super::*;

const SECOND: i64 = 1_000_000_000;

#[derive(Default)]
struct MockServerState {
    lines: Vec<Line>,
    /// The time of the newest record, if that is not a whole line.
    partial: Option<i64>,
    /// Streams deliver nothing at all.
    is_silent: bool,
    /// Checks get no response.
    is_hung: bool,
    opened: usize,
    checks: usize,
}

/// Each stream delivers the lines that exist when it is opened, and then stalls.
#[derive(Clone, Default)]
struct StallingLog(Arc<Mutex<MockServerState>>);

impl RemoteLog for StallingLog {
    type Open = (Vec<Line>, Option<i64>);

    async fn open(&mut self, from: &Cursor) -> Result<Option<Self::Open>, ClassifiedError> {
        let mut server = self.0.lock();
        server.opened += 1;
        let lines =
            server.lines.iter().filter(|line| !server.is_silent && line.time >= from.since() * SECOND);
        Ok(Some((lines.cloned().collect(), None)))
    }

    async fn read((lines, received): &mut Self::Open) -> Result<Option<Batch>, ClassifiedError> {
        let Some(last) = lines.last() else { return pending().await };
        *received = Some(last.time);
        Ok(Some(std::mem::take(lines).into()))
    }

    fn newest_received_time(open: &Self::Open) -> Option<i64> {
        open.1
    }

    async fn fetch_newest_time(&mut self) -> Result<Option<i64>, ClassifiedError> {
        self.0.lock().checks += 1;
        if self.0.lock().is_hung {
            return pending().await;
        }
        let server = self.0.lock();
        Ok(server.partial.or(server.lines.last().map(|line| line.time)))
    }
}

fn follower<L>(log: L, lines: &CollectedLines, is_removed: &watch::Sender<bool>) -> Follower<L> {
    let receiver = LogsReceiver::new("to");
    receiver.fill(lines.clone());
    let setup = Setup::detached("source", Path::new("/nowhere"), Services::default());
    let next = ArcSwap::from_pointee(Fanout::new(vec![receiver], &setup).unwrap());
    Follower {
        log,
        streams: vec![[("job", "a")].into_iter().collect()],
        shared: Arc::new(FollowerContext { outputs: next, lines: IntCounter::new("a", "a").unwrap() }),
        ledger: Arc::new(Ledger::new(Cursor::default())),
        error: Arc::default(),
        is_removed: is_removed.subscribe(),
        permit: None,
        revision: watch::channel(String::new()).1,
        previous_task: None,
        unfinished: Vec::new(),
    }
}

struct Fixture {
    log: StallingLog,
    lines: CollectedLines,
    error: Arc<Mutex<ClassifiedError>>,
    _is_removed: watch::Sender<bool>,
}

impl Fixture {
    /// Follows a log with two lines, and waits for them.
    async fn start() -> Self {
        let (lines, is_removed) = (CollectedLines::default(), watch::Sender::new(false));
        let follower = follower(StallingLog::default(), &lines, &is_removed);
        let fixture =
            Self { log: follower.log.clone(), lines, error: follower.error.clone(), _is_removed: is_removed };
        fixture.write();
        fixture.write();
        tokio::spawn(follower.run());
        sleep(Duration::from_secs(1)).await;
        assert_eq!(fixture.lines.len(), 2);
        fixture
    }

    fn write(&self) {
        let lines = &mut self.log.0.lock().lines;
        lines.push(Line {
            time: (100 + lines.len() as i64) * SECOND,
            text: lines.len().to_string(),
            stream: 0,
        });
    }

    fn texts(&self) -> String {
        self.lines.take().into_iter().map(|line| line.text).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_stalled_stream_is_reopened_without_loss_or_duplicates() {
    let fixture = Fixture::start().await;
    for _ in 0..3 {
        fixture.write();
        sleep(Duration::from_secs(60)).await;
    }
    assert_eq!((fixture.texts(), fixture.log.0.lock().opened), ("01234".to_owned(), 4));
    assert_eq!(fixture.error.lock().message, "");
}

#[tokio::test(start_paused = true)]
async fn a_quiet_stream_stays_open_and_is_checked_with_backoff() {
    let fixture = Fixture::start().await;
    sleep(Duration::from_secs(1200)).await;
    let server = fixture.log.0.lock();
    assert_eq!(server.opened, 1);
    assert!((5..20).contains(&server.checks), "{} checks", server.checks);
}

#[tokio::test(start_paused = true)]
async fn an_unfinished_line_reopens_the_stream_only_once() {
    let fixture = Fixture::start().await;
    fixture.log.0.lock().partial = Some(200 * SECOND);
    sleep(Duration::from_secs(1200)).await;
    assert_eq!((fixture.texts(), fixture.log.0.lock().opened), ("01".to_owned(), 2));
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_does_not_recover_is_reported_until_it_does() {
    for (is_hung, message) in [(false, "delivers no lines"), (true, "did not respond")] {
        let fixture = Fixture::start().await;
        fixture.write();
        fixture.log.0.lock().is_silent = true;
        fixture.log.0.lock().is_hung = is_hung;
        sleep(Duration::from_secs(60)).await;
        for _ in 0..100 {
            sleep(Duration::from_secs(1)).await;
            assert!(fixture.error.lock().message.contains(message), "{message}");
        }
        fixture.log.0.lock().is_silent = false;
        fixture.log.0.lock().is_hung = false;
        sleep(Duration::from_secs(60)).await;
        assert_eq!(
            (fixture.texts(), fixture.error.lock().message.clone()),
            ("012".to_owned(), String::new())
        );
    }
}

/// A container that has not started for as long as the flag is false, and then has one line.
#[derive(Clone, Default)]
struct WaitingLog(Arc<Mutex<bool>>);

impl RemoteLog for WaitingLog {
    type Open = Option<Line>;

    async fn open(&mut self, _: &Cursor) -> Result<Option<Self::Open>, ClassifiedError> {
        let line = Line { time: SECOND, text: "started".to_owned(), stream: 0 };
        if *self.0.lock() { Ok(Some(Some(line))) } else { Err(ClassifiedError::default()) }
    }

    async fn read(line: &mut Self::Open) -> Result<Option<Batch>, ClassifiedError> {
        let Some(line) = line.take() else { return pending().await };
        Ok(Some(vec![line].into()))
    }
}

#[tokio::test(start_paused = true)]
async fn discovery_update_ends_backoff_of_a_waiting_container() {
    let (log, lines, is_removed) =
        (WaitingLog::default(), CollectedLines::default(), watch::Sender::new(false));
    let revision = watch::Sender::new(String::new());
    tokio::spawn(
        Follower { revision: revision.subscribe(), ..follower(log.clone(), &lines, &is_removed) }.run(),
    );
    // The retries are now at least 15 s apart.
    sleep(Duration::from_secs(40)).await;
    *log.0.lock() = true;
    revision.send_replace("containerd://1".to_owned());
    sleep(Duration::from_secs(1)).await;
    assert_eq!(lines.len(), 1);
}
