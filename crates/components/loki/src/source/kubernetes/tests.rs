//! The component against a mock kubelet, over HTTP/2.

use std::sync::Arc;
use std::time::Duration;

use component::{InstanceControl, RunError, Services, Stop};
use futures_util::future::join_all;
use jiff::{SignedDuration, Timestamp};
use kubernetes::Access;
use model::Labels;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use syntax::{Scope, ToValue as _};
use tempfile::TempDir;
use testkit::kubernetes::{ApiError, ApiServer, MockContainer};
use testkit::server::{Server, build_response};
use testkit::tls::Http2Proxy;
use testkit::{CollectedLines, TEST_TIMEOUT, until};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::requests::MAX_LINE;
use super::*;
use crate::source::remote::{Cursor, Mark, RemoteLog as _, RemoteSource};

const WATCHER_ERROR: &str = "failed to create fsnotify watcher: too many open files";

fn target(pod: &str, container_id: &str) -> Labels {
    let labels = [
        ("__meta_kubernetes_namespace", "n"),
        ("__meta_kubernetes_pod_name", pod),
        ("__meta_kubernetes_pod_container_name", "c"),
        ("__meta_kubernetes_pod_uid", "u"),
        ("__meta_kubernetes_pod_container_id", container_id),
    ];
    labels.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

/// One container and a component that reads it.
struct Fixture {
    server: ApiServer,
    proxy: Http2Proxy,
    container: MockContainer,
    /// Whether the target has the container ID.
    is_discovered: bool,
    storage: TempDir,
    receiver: LogsReceiver,
    lines: CollectedLines,
    component: Option<(InstanceControl, JoinHandle<Result<(), RunError>>)>,
    time: Timestamp,
    /// The text that the container has written, with a newline after each run's last line.
    written: String,
    received: Vec<String>,
}

impl Fixture {
    async fn new(is_discovered: bool) -> Self {
        let server = ApiServer::start().await;
        let (receiver, lines) = (LogsReceiver::new("to"), CollectedLines::default());
        receiver.fill(lines.clone());

        let fixture = Self {
            proxy: Http2Proxy::start(server.address()).await,
            container: server.container("n", "p", "c"),
            server,
            is_discovered,
            storage: tempfile::tempdir().unwrap(),
            receiver,
            lines,
            component: None,
            time: Timestamp::from_second(1_700_000_000).unwrap(),
            written: String::new(),
            received: Vec::new(),
        };
        fixture.start_run();
        fixture
    }

    fn arguments(&self) -> Arguments {
        let scope = Scope::new().with("to", vec![self.receiver.to_value()].to_value());
        let Http2Proxy { url, certificate, .. } = &self.proxy;
        let client =
            format!("client {{\napi_server = {url:?}\ntls_config {{\nca_pem = {certificate:?}\n}}\n}}");
        let arguments =
            syntax::decode_str(&format!("targets = []\nforward_to = to\n{client}"), &scope).unwrap();

        let status = self.container.status("c");
        let id = status["containerID"].as_str().filter(|_| self.is_discovered).unwrap_or_default();
        Arguments { targets: vec![Target(target("p", id))], ..arguments }
    }

    /// Starts the component, after stopping the running one.
    async fn restart_component(&mut self) {
        if let Some((control, task)) = self.component.take() {
            control.stop(Stop::Exit);
            task.await.unwrap().unwrap();
        }
        let setup = Setup::detached("source", self.storage.path(), Services::default());
        let instance =
            setup.subcomponent::<RemoteSource<Kubernetes>>("x", self.arguments(), Services::default());
        let instance = instance.unwrap();
        self.component = Some((instance.control, tokio::spawn(instance.run)));
    }

    fn update(&self, arguments: Arguments) {
        if let Some((control, _)) = &self.component {
            assert!(control.update(Arc::new(arguments)));
        }
    }

    fn publish(&self) {
        self.server.apply(json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "n", "name": "p", "uid": "u"},
            "spec": {"restartPolicy": "Never"},
            "status": {"phase": "Running", "containerStatuses": [self.container.status("c")]},
        }));
        self.update(self.arguments());
    }

    fn start_run(&self) {
        self.container.start();
        self.publish();
    }

    fn write(&mut self, after_millis: i64, text: &str) {
        self.time += SignedDuration::from_millis(after_millis);
        self.container.write(self.time, text);
        self.written.push_str(text);
    }

    fn exit(&mut self) {
        if !self.written.is_empty() && !self.written.ends_with('\n') {
            self.written.push('\n');
        }
        self.time += SignedDuration::from_millis(1);
        self.container.exit();
        self.publish();
    }

    /// Waits for all complete lines, and checks that nothing else has arrived.
    async fn expect_lines(&mut self, context: &str) {
        let complete = &self.written[..self.written.rfind('\n').map_or(0, |end| end + 1)];
        let expected: Vec<&str> = complete.lines().collect();

        let deadline = Instant::now() + TEST_TIMEOUT;
        while self.received.len() + self.lines.len() < expected.len() && Instant::now() < deadline {
            sleep(Duration::from_millis(20)).await;
        }
        self.received.extend(self.lines.take().into_iter().map(|line| line.text));
        assert_eq!(self.received, expected, "{context}");
    }

    /// The requests so far, without the checks for a stalled stream.
    fn requests(&self) -> Vec<&'static str> {
        let kind = |uri: &str| match uri {
            _ if uri.contains("tailLines") => None,
            _ if uri.contains("previous=true") => Some("previous"),
            _ if uri.contains("follow=true") => Some("follow"),
            _ if uri.contains("/log?") => Some("read"),
            _ => Some("pod"),
        };
        self.server.requests().iter().filter_map(|request| kind(&request.uri)).collect()
    }
}

async fn run_schedule(seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut fixture = Fixture::new(!seed.is_multiple_of(4)).await;
    let context = format!("seed {seed}");
    fixture.restart_component().await;

    for run in 0..3 {
        for step in 0..30 {
            let delay = [0, 0, 1, 400, 1000, 5000][random.random_range(0..6)];
            match random.random_range(0..20) {
                0..6 => fixture.write(delay, &format!("{run}.{step} ")),
                6..10 => fixture.write(delay, &format!("{run}.{step}\n")),
                10..12 => fixture.write(delay, "same\n"),
                12 => fixture.write(delay, "\n"),
                13 => fixture.container.cut_responses(),
                14 => fixture.server.disconnect(),
                15 | 16 => fixture.restart_component().await,
                17 => fixture.container.set_follow_error(random.random_bool(0.3).then_some(WATCHER_ERROR)),
                _ => sleep(Duration::from_millis(50)).await,
            }
            sleep(Duration::from_millis(5)).await;
        }

        // The kubelet serves a run only until the next one backs off or is replaced.
        fixture.expect_lines(&context).await;
        fixture.exit();
        if run == 2 || random.random_bool(0.5) {
            fixture.container.back_off();
            fixture.publish();
            fixture.expect_lines(&context).await;
        }
        fixture.start_run();
        fixture.write(1, "started\n");
    }

    fixture.restart_component().await;
    fixture.write(1, "last\n");
    fixture.expect_lines(&context).await;
}

#[tokio::test]
async fn lines_arrive_whole_and_once_after_random_records_restarts_and_faults() {
    join_all((0..40).map(run_schedule)).await;
}

#[tokio::test]
async fn log_continues_after_a_resume_inside_a_line() {
    let mut fixture = Fixture::new(false).await;
    fixture.write(0, "migrating... ");
    fixture.write(5000, "done\n");
    fixture.write(0, "listening\n");

    for _ in 0..2 {
        fixture.restart_component().await;
        fixture.write(1, "request\n");
        fixture.expect_lines("").await;
    }
}

#[tokio::test]
async fn a_crash_costs_four_requests() {
    let mut fixture = Fixture::new(true).await;
    fixture.restart_component().await;

    for run in 1..=2 {
        fixture.write(1000, "starting\n");
        fixture.expect_lines("").await;
        fixture.write(1, "no newline");
        fixture.exit();
        fixture.expect_lines("").await;

        assert_eq!(fixture.requests(), ["previous", "follow", "pod", "read"].repeat(run));
        fixture.start_run();
    }
}

#[tokio::test]
async fn new_container_id_restarts_a_follower_that_has_ended() {
    let mut fixture = Fixture::new(true).await;
    fixture.write(0, "first\n");
    fixture.exit();
    fixture.server.delete("pods", "n", "p");
    fixture.restart_component().await;
    until("the pod is found to be gone", || fixture.requests().contains(&"pod")).await;
    sleep(Duration::from_millis(200)).await;

    fixture.start_run();
    fixture.write(1, "second\n");
    fixture.expect_lines("").await;
}

#[tokio::test]
async fn unfinished_line_of_a_deleted_pod_is_forwarded() {
    for is_removed in [false, true] {
        let mut fixture = Fixture::new(true).await;
        fixture.write(0, "first\n");
        fixture.write(0, "killed");
        fixture.restart_component().await;
        fixture.expect_lines("").await;

        fixture.exit();
        fixture.server.delete("pods", "n", "p");
        if is_removed {
            fixture.update(Arguments { targets: Vec::new(), ..fixture.arguments() });
        }
        fixture.expect_lines("").await;
    }
}

fn container_log(url: &str, pod: &str) -> ContainerLog {
    let api = Watches::shared().api(&Access::Server { url: url.parse().unwrap(), client: Box::default() });
    ContainerLog::new(&api, &target(pod, ""), &Counters::detached()).unwrap()
}

/// Opens the log at its start, and returns the lines and the error.
async fn read_once(log: &mut ContainerLog) -> (Vec<String>, Option<ClassifiedError>) {
    let mut open = match log.open(&Cursor::default()).await {
        Ok(Some(open)) => open,
        end => return (Vec::new(), end.err()),
    };
    let mut lines = Vec::new();
    let error = loop {
        match ContainerLog::read(&mut open).await {
            Ok(Some(batch)) => lines.extend(batch.lines.into_iter().map(|line| line.text)),
            end => break end.err(),
        }
    };
    log.close(open);
    (lines, error)
}

fn pod_in_phase(phase: &str) -> http::Response<bytes::Bytes> {
    build_response(200, json!({"metadata": {"uid": "u"}, "status": {"phase": phase}}).to_string())
}

#[tokio::test]
async fn the_previous_run_is_read_once_before_the_current_one() {
    let server = Server::start(|request| {
        let pod = request.uri().path().rsplit("/pods/").next().unwrap();
        match (pod, request.uri().query().unwrap_or_default().contains("previous=true")) {
            ("restarted/log", true) | ("backoff/log", _) => {
                build_response(200, "1970-01-01T00:00:01Z a\n1970-01-01T00:00:02Z b")
            }
            ("unreadable/log", true) => build_response(200, "failed to try resolving symlinks"),
            ("failing/log", true) => build_response(500, "{}"),
            ("failing", _) => pod_in_phase("Running"),
            (_, true) => build_response(400, "{}"),
            (_, false) => build_response(200, "1970-01-01T00:00:03Z c\n"),
        }
    })
    .await;

    for (pod, failures, expected) in [
        ("restarted", 0, "abc"),
        ("backoff", 0, "ab"),
        ("unreadable", 0, "c"),
        ("failing", 2, "c"),
        ("new", 0, "c"),
    ] {
        let mut log = container_log(&server.url(""), pod);
        for _ in 0..failures {
            assert!(read_once(&mut log).await.1.is_some());
        }
        let (lines, error) = read_once(&mut log).await;
        assert_eq!((&*lines.concat(), error), (expected, None), "{pod}");
    }
}

#[tokio::test]
async fn a_removed_previous_run_is_reported_unless_the_position_is_past_it() {
    let server = Server::start(|request| match request.uri().query().unwrap().contains("previous=true") {
        true => build_response(200, "unable to retrieve container logs for containerd://1"),
        false => build_response(200, "1970-01-01T00:00:01Z a\n"),
    })
    .await;
    let mut after_line = Cursor::default();
    after_line.advance(Mark::new(1_000_000_000, "a", 0));

    for (cursor, is_reported) in [(Cursor::default(), true), (after_line, false)] {
        let mut open = container_log(&server.url(""), "p").open(&cursor).await.unwrap().unwrap();
        while ContainerLog::read(&mut open).await.unwrap().is_some() {}
        assert_eq!(open.skipped_previous.is_some(), is_reported);
    }
}

#[tokio::test]
async fn only_a_removed_run_that_was_not_read_is_counted() {
    let server = Server::start(|request| match request.uri().query().unwrap().contains("previous=true") {
        true => build_response(200, "unable to retrieve container logs for containerd://1"),
        false => build_response(200, ""),
    })
    .await;
    let counter = IntCounter::new("a", "a").unwrap();
    let counters = Counters { skipped_runs: Warning::new(counter.clone(), "x", "x"), ..Counters::detached() };
    let access = Access::Server { url: server.url("").parse().unwrap(), client: Box::default() };
    let mut log = ContainerLog::new(&Watches::shared().api(&access), &target("p", "1"), &counters).unwrap();

    for id in ["1", "2", "3"] {
        log.set_revision(id);
        assert_eq!(read_once(&mut log).await, (Vec::new(), None));
        assert_eq!(counter.get(), 1, "after run {id}");
    }
}

#[tokio::test]
async fn lines_before_an_error_of_the_kubelet_are_forwarded() {
    let fixture = &mut Fixture::new(false).await;
    fixture.write(0, "a\n");
    fixture.container.set_follow_error(Some(WATCHER_ERROR));

    let (lines, error) = read_once(&mut container_log(&fixture.server.url(), "p")).await;
    assert_eq!(lines, ["a"]);
    assert!(error.unwrap().message.contains("fsnotify"));
}

#[tokio::test]
async fn a_request_that_the_kubelet_keeps_failing_is_changed_or_given_up() {
    let server = Server::start(|request| {
        let query = request.uri().query().unwrap_or_default();
        match request.uri().path().rsplit("/pods/").next().unwrap() {
            "damaged" => pod_in_phase("Running"),
            "deleted" => pod_in_phase("Succeeded"),
            _ if query.contains("previous") => build_response(400, "{}"),
            "deleted/log" => build_response(200, "failed to try resolving symlinks"),
            _ if query.ends_with("tailLines=1000") => build_response(200, "1970-01-01T00:00:01Z a\n"),
            _ => build_response(200, "failed to get parse function: unsupported log format: \"\\x00\""),
        }
    })
    .await;

    for (pod, failures, expected) in [("damaged", 4, "a"), ("deleted", 8, "")] {
        let mut log = container_log(&server.url(""), pod);
        for _ in 0..failures {
            assert!(read_once(&mut log).await.1.is_some(), "{pod}");
        }
        let (lines, error) = read_once(&mut log).await;
        assert_eq!((&*lines.concat(), error), (expected, None), "{pod}");
    }
}

#[tokio::test]
async fn the_log_of_a_terminated_container_is_read_once_more() {
    let server = Server::start(|request| match request.uri().query() {
        None => pod_in_phase("Succeeded"),
        Some(_) => build_response(200, ""),
    })
    .await;
    let mut log = container_log(&server.url(""), "p");

    for has_more in [true, false] {
        assert_eq!(read_once(&mut log).await, (Vec::new(), None));
        assert_eq!(log.wait_for_more().await, has_more);
    }
}

#[tokio::test]
async fn waiting_container_is_no_error_and_long_lines_split_stably() {
    let server = ApiServer::start().await;
    assert_eq!(read_once(&mut container_log(&server.url(), "p")).await, (Vec::new(), None));

    let long = "a".repeat(5 * MAX_LINE / 2);
    server.log("n", "p", "c", &long);
    server.log("n", "p", "c", "b");
    server.container("n", "p", "c").exit();

    let lines = read_once(&mut container_log(&server.url(), "p")).await.0;
    assert_eq!((lines.len(), &*lines[3], lines[1].len()), (4, "b", MAX_LINE));
    assert_eq!(lines[..3].concat(), long);
    assert_eq!(read_once(&mut container_log(&server.url(), "p")).await.0, lines);
}

#[tokio::test]
async fn the_newest_complete_line_is_requested_without_following() {
    let fixture = &mut Fixture::new(false).await;
    let mut log = container_log(&fixture.server.url(), "p");

    fixture.write(0, "old\n");
    fixture.write(1000, "new\n");
    assert_eq!(log.fetch_newest_time().await, Ok(Some(1_700_000_001_000_000_000)));
    fixture.write(1000, "unfinished");
    assert_eq!(log.fetch_newest_time().await, Ok(None));
}

#[tokio::test]
async fn retry_after_applies_to_all_containers() {
    let server = ApiServer::start().await;
    let error = ApiError { retry_after: Some(200), ..ApiError::new(429, "TooManyRequests", "") };
    server.faults(|faults| faults.error_for_path = Some(("/log".to_owned(), error)));
    let (mut first, mut second) = (container_log(&server.url(), "a"), container_log(&server.url(), "b"));

    assert_eq!(first.fetch_newest_time().await, Ok(None));
    assert!(!second.may_check(true));
    assert!(tokio::time::timeout(Duration::from_millis(200), read_once(&mut second)).await.is_err());
    assert_eq!(server.requests().len(), 1);
}

#[tokio::test]
async fn pod_status_decides_whether_a_rejected_log_is_retried() {
    let server = Server::start(|request| match request.uri().path().rsplit("/pods/").next().unwrap() {
        "unknown" => pod_in_phase("Running"),
        "evicted" => pod_in_phase("Failed"),
        "evicted/log" => build_response(400, r#"{"message":"container x in pod evicted is terminated"}"#),
        "old/log" => build_response(200, "unable to retrieve container logs for containerd://1"),
        _ => build_response(404, "{}"),
    })
    .await;
    let read = async |pod: &str| read_once(&mut container_log(&server.url(""), pod)).await;

    assert_eq!(read("unknown").await.1.unwrap().kind, component::ErrorKind::PathNotFound);
    for pod in ["gone", "evicted", "old"] {
        assert_eq!(read(pod).await, (Vec::new(), None), "{pod}");
    }
}

#[tokio::test]
async fn log_continues_after_the_clock_steps_back() {
    for is_step_received in [true, false] {
        let mut fixture = Fixture::new(true).await;
        fixture.write(0, "ahead\n");
        if is_step_received {
            fixture.write(-3_600_000, "corrected\n");
        }
        fixture.restart_component().await;
        fixture.expect_lines("").await;

        fixture.restart_component().await;
        fixture.write(if is_step_received { 5000 } else { -3_600_000 }, "later\n");
        fixture.expect_lines("").await;
    }
}

#[tokio::test]
async fn a_run_that_was_removed_during_downtime_is_counted() {
    let server = Server::start(|request| match request.uri().query().unwrap().contains("previous=true") {
        true => build_response(200, "1970-01-01T00:00:20Z a\n"),
        false => build_response(200, "1970-01-01T00:00:30Z a\n"),
    })
    .await;
    let access = Access::Server { url: server.url("").parse().unwrap(), client: Box::default() };

    for (second, expected) in [(10, 1), (20, 0), (30, 0)] {
        let counter = IntCounter::new("a", "a").unwrap();
        let counters =
            Counters { skipped_runs: Warning::new(counter.clone(), "x", "x"), ..Counters::detached() };
        let mut log =
            ContainerLog::new(&Watches::shared().api(&access), &target("p", "3"), &counters).unwrap();
        let mut cursor = Cursor::default();
        cursor.advance(Mark::new(second * 1_000_000_000, "a", 0));

        let mut open = log.open(&cursor).await.unwrap().unwrap();
        while ContainerLog::read(&mut open).await.unwrap().is_some() {}
        assert_eq!(counter.get(), expected, "position at {second}");
    }
}
