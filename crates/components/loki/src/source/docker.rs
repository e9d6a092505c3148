//! `loki.source.docker`: reads container logs from a Docker Engine.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use component::{
    BuildError, ClassifiedError, Clustering, Footprint, ProbeEffect, RelabelRules, Setup, Target,
};
use docker::{Engine, LogChunk, LogStream, State};
use model::Labels;
use net::HttpClientConfig;
use prometheus::IntCounter;
use syntax::Block;
use tokio::time::{Instant, timeout};

use super::remote::{Batch, Cursor, Line, LogTarget, Remote, RemoteLog};
use crate::LogsReceiver;
use crate::labels::apply_relabel_rules;
use stages::{Warning, rfc3339};

/// Docker splits longer lines into pieces without a newline (`daemon/logger/copier.go`, `defaultBufSize`).
const PIECE_BYTES: usize = 16 << 10;
/// An unterminated line is forwarded when it reaches this size.
const MAX_LINE: usize = 1 << 20;
/// How long the reader waits for the remainder of a partial line.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Docker's error for the logging driver `none`, which cannot change for a container
/// (`daemon/logger/logger.go`, `ErrReadLogsNotSupported`).
const LOGS_UNSUPPORTED: &str = "logging driver does not support reading";
/// How often a stopped container is checked for a restart, as in Alloy.
const RESTART_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Follows the logs of containers of a Docker Engine.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Address of the Docker Engine, such as `unix:///var/run/docker.sock` or `tcp://host:2375`.
    #[syntax(required)]
    pub host: String,
    /// Containers to read, usually exported by `discovery.docker`.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Labels to add to every line.
    pub labels: BTreeMap<String, String>,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use the target's labels and
    /// `__meta_docker_container_log_stream`. Labels that start with `__` are removed afterwards.
    pub relabel_rules: Option<RelabelRules>,
    /// HTTP client settings. Not used with a Unix socket.
    #[syntax(block)]
    pub http_client_config: HttpClientConfig,
    /// Has no effect. Stopped containers are checked every 5 s.
    #[syntax(default = Duration::from_secs(60), ignored)]
    pub refresh_interval: Duration,
    /// Overrides which nodes of a cluster share the logs. Not available in Alloy.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

impl Arguments {
    fn check(&self) -> Result<(), ClassifiedError> {
        Engine::new(&self.host, &self.http_client_config).map(drop)
    }

    /// Returns the labels of a container's stdout or stderr stream, or `None` if the rules drop it.
    fn stream(&self, target: &Labels, name: &str) -> Option<Labels> {
        let mut labels = target.to_builder();
        for (name, value) in &self.labels {
            labels.set(name, value);
        }
        labels.set("__meta_docker_container_log_stream", name);
        apply_relabel_rules(labels, self.relabel_rules.as_ref()).map(|labels| labels.build())
    }
}

/// Prometheus's fingerprint of a label set: FNV-1a of the names and values, each followed by 0xff.
fn fingerprint(labels: &Labels) -> u64 {
    let texts = labels.iter().flat_map(|(name, value)| [name, value]);
    let bytes = texts.flat_map(|text| text.bytes().chain([0xff]));
    bytes
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The component's state.
pub struct Docker {
    errors: IntCounter,
    incomplete: Warning,
}

impl Remote for Docker {
    const NAME: &'static str = "loki.source.docker";
    const LINES_METRIC: &'static str = "loki_source_docker_target_entries_total";
    type Arguments = Arguments;
    type RemoteLog = ContainerLog;

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let errors = setup.metrics().counter(
            "loki_source_docker_target_parsing_errors_total",
            "Total number of parsing errors while receiving Docker messages",
        );
        let incomplete = setup.metrics().counter(
            "collector_source_docker_incomplete_lines_total",
            "Partial lines that were forwarded because they reached 1 MiB or were not completed within 10s.",
        );
        let message = "forwarded a partial line that reached 1 MiB or was not completed within 10s";
        Ok(Self {
            errors: errors.map_err(BuildError::new)?,
            incomplete: Warning::new(incomplete.map_err(BuildError::new)?, setup.id(), message),
        })
    }

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        footprint.add_address(&syntax::redact_credentials(&arguments.host));
    }

    fn can_reuse_followers(previous: &Arguments, current: &Arguments) -> bool {
        (&previous.host, &previous.http_client_config) == (&current.host, &current.http_client_config)
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        _: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<ContainerLog>>, ClassifiedError> {
        let engine = Engine::new(&arguments.host, &arguments.http_client_config)?;
        // A container has one target per port. The one with the lowest fingerprint is used, as in Alloy.
        let mut containers: BTreeMap<&str, &Labels> = BTreeMap::new();
        for Target(labels) in &arguments.targets {
            if let Some(id) = labels.get("__meta_docker_container_id") {
                let selected = containers.entry(id).or_insert(labels);
                if fingerprint(labels) < fingerprint(selected) {
                    *selected = labels;
                }
            }
        }
        let to_log_target = |(id, labels): (&str, &Labels)| {
            let streams = ["stdout", "stderr"].map(|name| arguments.stream(labels, name));
            let log = ContainerLog {
                engine: engine.clone(),
                id: id.to_owned(),
                last_state: State::default(),
                probe: ProbeEffect::Fails,
                has_tty: false,
                is_stream_dropped: streams.each_ref().map(Option::is_none),
                errors: self.errors.clone(),
                incomplete: self.incomplete.clone(),
            };
            let streams = streams.into_iter().map(Option::unwrap_or_default).collect();
            LogTarget { key: id.to_owned(), streams, log }
        };
        Ok(containers.into_iter().map(to_log_target).collect())
    }

    fn import_cursor(_: &Arguments, key: &str, imported: &HashMap<String, String>) -> Option<Cursor> {
        imported.get(key)?.parse().ok().map(Cursor::at) // in seconds
    }
}

/// The log of a container.
#[derive(Clone)]
pub struct ContainerLog {
    engine: Engine,
    id: String,
    /// The container's state when the log was opened.
    last_state: State,
    /// An engine that stops after the end of the log does not fail the probe, because no line is waiting.
    probe: ProbeEffect,
    has_tty: bool,
    /// Whether to drop the lines of stdout and of stderr.
    is_stream_dropped: [bool; 2],
    errors: IntCounter,
    incomplete: Warning,
}

impl RemoteLog for ContainerLog {
    type Open = OpenLog;

    fn probe_effect(&self) -> ProbeEffect {
        self.probe
    }

    async fn open(&mut self, from: &Cursor) -> Result<Option<OpenLog>, ClassifiedError> {
        let Some(container) = self.engine.container(&self.id).await? else { return Ok(None) };
        (self.last_state, self.has_tty) = (container.state, container.config.tty);
        self.probe = ProbeEffect::Fails;

        let frames = match self.engine.logs(&self.id, container.config.tty, from.since()).await {
            Err(error) if error.message.contains(LOGS_UNSUPPORTED) => {
                let name = container.name.trim_start_matches('/');
                tracing::warn!(
                    container = name,
                    "skipping a container whose logging driver does not support reading"
                );
                return Ok(None);
            }
            frames => frames?,
        };
        let assembler = LineAssembler::new(
            container.config.tty,
            self.is_stream_dropped,
            self.errors.clone(),
            self.incomplete.clone(),
        );
        Ok(frames.map(|frames| OpenLog { frames, assembler }))
    }

    async fn read(open: &mut OpenLog) -> Result<Option<Batch>, ClassifiedError> {
        loop {
            let Some(next) = open.assembler.wait(open.frames.next()).await else {
                return Ok(Some(open.assembler.expire().into()));
            };
            let Some(pieces) = next? else {
                let rest = open.assembler.flush();
                return Ok(if rest.is_empty() { None } else { Some(rest.into()) });
            };
            let lines = open.assembler.assemble(&pieces);
            if !lines.is_empty() {
                return Ok(Some(lines.into()));
            }
        }
    }

    fn newest_received_time(open: &OpenLog) -> Option<i64> {
        open.assembler.newest_time
    }

    async fn fetch_newest_time(&mut self) -> Result<Option<i64>, ClassifiedError> {
        let Some(frames) = self.engine.last_log_line(&self.id, self.has_tty).await? else {
            return Ok(None);
        };
        // Both streams are dropped, because only the time is needed.
        let assembler =
            LineAssembler::new(self.has_tty, [true; 2], self.errors.clone(), self.incomplete.clone());
        let mut last = OpenLog { frames, assembler };
        Ok(Self::read(&mut last).await.ok().and(last.assembler.newest_time))
    }

    async fn wait_for_more(&mut self) -> bool {
        loop {
            tokio::time::sleep(RESTART_POLL_INTERVAL).await;
            match self.engine.container(&self.id).await {
                Ok(None) => return false,
                Ok(Some(container)) if container.state != self.last_state => return true,
                Ok(Some(container)) if container.state.running => return true,
                Ok(Some(_)) => {}
                // Opening the log reports the error in the component's health.
                Err(_) => {
                    self.probe = ProbeEffect::Passes;
                    return true;
                }
            }
        }
    }

    async fn is_finished(&mut self) -> bool {
        let container = self.engine.container(&self.id).await;
        container.is_ok_and(|container| container.is_some_and(|container| !container.state.running))
    }
}

/// An open log stream.
pub struct OpenLog {
    frames: LogStream,
    assembler: LineAssembler,
}

/// Reassembles lines from the pieces of a log.
struct LineAssembler {
    has_tty: bool,
    /// The partial line of each stream, with its timestamp. It may end inside a character.
    partial: [Option<(i64, Vec<u8>)>; 2],
    /// For a container with a terminal, the bytes after the last newline.
    tty_buffer: Vec<u8>,
    /// Complete lines that wait for a partial line of the other stream, and their size.
    deferred: Vec<Line>,
    deferred_bytes: usize,
    /// The time of the newest line, including empty and dropped ones.
    newest_time: Option<i64>,
    is_stream_dropped: [bool; 2],
    errors: IntCounter,
    incomplete: Warning,
    /// The timestamp of the oldest partial line, and how long the reader has waited for its remainder.
    waited: (i64, Duration),
}

/// Whether a piece of text ends its line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LineEnd {
    Pending,
    Reached,
}

impl LineAssembler {
    fn new(has_tty: bool, is_stream_dropped: [bool; 2], errors: IntCounter, incomplete: Warning) -> Self {
        let waited = (0, Duration::ZERO);
        Self {
            has_tty,
            partial: [None, None],
            tty_buffer: Vec::new(),
            deferred: Vec::new(),
            deferred_bytes: 0,
            newest_time: None,
            is_stream_dropped,
            errors,
            incomplete,
            waited,
        }
    }

    /// The timestamp of the oldest partial line.
    fn oldest_partial_time(&self) -> Option<i64> {
        let timestamp_prefix = memchr::memchr(b' ', &self.tty_buffer).map(|at| &self.tty_buffer[..at]);
        let rest_time = timestamp_prefix
            .and_then(|timestamp_prefix| rfc3339(std::str::from_utf8(timestamp_prefix).ok()?));
        self.partial.iter().flatten().map(|(time, _)| *time).chain(rest_time).min()
    }

    /// Awaits more of the log; `None` once a partial line has waited for [`MAX_WAIT`]. Only the time spent
    /// here counts, so backpressure does not split lines.
    async fn wait<T>(&mut self, more: impl Future<Output = T>) -> Option<T> {
        let Some(oldest_partial_time) = self.oldest_partial_time() else { return Some(more.await) };
        if self.waited.0 != oldest_partial_time {
            self.waited = (oldest_partial_time, Duration::ZERO);
        }
        let mut more = std::pin::pin!(more);
        // The caller may cancel a read, so the time is recorded in short steps.
        while self.waited.1 < MAX_WAIT {
            let start = Instant::now();
            let step = timeout(MAX_WAIT / 20, &mut more).await;
            self.waited.1 += start.elapsed();
            if step.is_ok() {
                return step.ok();
            }
        }
        None
    }

    /// Gives up waiting for the remainder of partial lines.
    fn expire(&mut self) -> Vec<Line> {
        self.waited.1 = Duration::ZERO;

        let deferred_lines = self.deferred.len();
        let lines = self.flush();
        self.incomplete.add((lines.len() - deferred_lines) as u64);
        lines
    }

    fn assemble(&mut self, pieces: &[LogChunk]) -> Vec<Line> {
        let mut assemble = Vec::new();
        for piece in pieces {
            if !self.has_tty {
                let is_partial = piece.text.len() >= PIECE_BYTES && !piece.text.ends_with(b"\n");
                let end = if is_partial { LineEnd::Pending } else { LineEnd::Reached };
                let line = self.add(usize::from(piece.is_stderr), &piece.text, end);
                self.release_or_defer(line, &mut assemble);
                continue;
            }
            self.tty_buffer.extend_from_slice(&piece.text);
            let tty_buffer = std::mem::take(&mut self.tty_buffer);
            let complete_len = memchr::memrchr(b'\n', &tty_buffer).map_or(0, |at| at + 1);
            for line in tty_buffer[..complete_len].split_inclusive(|byte| *byte == b'\n') {
                assemble.extend(self.add(0, line, LineEnd::Reached));
            }
            self.tty_buffer = tty_buffer[complete_len..].to_vec();
            if self.tty_buffer.len() >= MAX_LINE {
                self.incomplete.add(1);
                // The remainder keeps the same timestamp.
                let tty_buffer = std::mem::take(&mut self.tty_buffer);
                let time = memchr::memchr(b' ', &tty_buffer).map_or(0, |at| at + 1);
                self.tty_buffer = tty_buffer[..time].to_vec();
                assemble.extend(self.add(0, &tty_buffer, LineEnd::Reached));
            }
        }
        assemble
    }

    /// Releases a complete line, unless the position would then be past a partial line, which a restart or a
    /// reconnect would therefore lose.
    fn release_or_defer(&mut self, line: Option<Line>, released: &mut Vec<Line>) {
        let partial_time = self.oldest_partial_time();
        let skips_partial_line =
            |line: &Line| partial_time.is_some_and(|time| !Cursor::rereads(line.time, time));

        // The line that the others have waited for is older than they are.
        if self.deferred.first().is_some_and(|first| !skips_partial_line(first)) {
            for line in line.into_iter().chain(self.take_deferred()) {
                self.release_or_defer(Some(line), released);
            }
            return;
        }

        let Some(line) = line else { return };
        if self.deferred.is_empty() && !skips_partial_line(&line) {
            released.push(line);
            return;
        }

        self.deferred_bytes += size_of::<Line>() + line.text.len();
        self.deferred.push(line);
        if self.deferred_bytes >= MAX_LINE {
            released.extend(self.expire());
        }
    }

    fn take_deferred(&mut self) -> Vec<Line> {
        self.deferred_bytes = 0;
        std::mem::take(&mut self.deferred)
    }

    /// Adds a timestamp-prefixed line or part of one. Returns the line once it is complete.
    fn add(&mut self, stream: usize, text: &[u8], end: LineEnd) -> Option<Line> {
        let (timestamp_prefix, text) =
            text.split_at(memchr::memchr(b' ', text).map_or(text.len(), |at| at + 1));
        let start_line =
            || Some((rfc3339(std::str::from_utf8(timestamp_prefix).ok()?.trim_end())?, Vec::new()));
        // Text without a timestamp is not container output.
        let Some((time, mut bytes)) = self.partial[stream].take().or_else(start_line) else {
            self.errors.inc_by(u64::from(!timestamp_prefix.is_empty()));
            return None;
        };
        self.newest_time = self.newest_time.max(Some(time));
        let mut from = 0;
        if self.has_tty && text.len() > PIECE_BYTES {
            // A terminal log has no frames, but each part repeats the first part's timestamp.
            for at in memchr::memmem::find_iter(text, timestamp_prefix) {
                bytes.extend_from_slice(&text[from..at]);
                from = at + timestamp_prefix.len();
            }
        }
        bytes.extend_from_slice(&text[from..]);

        let is_partial = end == LineEnd::Pending;
        if is_partial && bytes.len() < MAX_LINE {
            self.partial[stream] = Some((time, bytes));
            return None;
        }
        self.incomplete.add(u64::from(is_partial));
        for line_ending in [b'\n', b'\r'] {
            bytes.pop_if(|last| *last == line_ending);
        }
        let text = String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
        (!text.is_empty() && !self.is_stream_dropped[stream]).then_some(Line { time, text, stream })
    }

    /// Flushes the partial lines, and those that wait for them.
    fn flush(&mut self) -> Vec<Line> {
        let tty_buffer = std::mem::take(&mut self.tty_buffer);
        let partial_lines = [self.add(0, &tty_buffer, LineEnd::Reached), self.add(1, &[], LineEnd::Reached)];
        partial_lines.into_iter().flatten().chain(self.take_deferred()).collect()
    }
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;

    #[tokio::test]
    async fn the_newest_line_is_requested_without_following() {
        let server = Server::start(|request| match request.uri().query().unwrap_or_default() {
            "" => build_response(200, r#"{"Config":{"Tty":true}}"#),
            query if query.contains("follow") => build_response(200, "1970-01-01T00:00:01Z old\r\n"),
            query if query.contains("tail=1") => build_response(200, "1970-01-01T00:00:02Z new\r\n"),
            _ => build_response(400, ""),
        })
        .await;
        let mut log = container_log(&server);
        let mut open = log.open(&Cursor::default()).await.unwrap().unwrap();
        ContainerLog::read(&mut open).await.unwrap();
        assert_eq!(ContainerLog::newest_received_time(&open), Some(1_000_000_000), "dropped lines count too");
        assert_eq!(log.fetch_newest_time().await, Ok(Some(2_000_000_000)));
    }

    fn container_log(server: &Server) -> ContainerLog {
        ContainerLog {
            engine: Engine::new(&server.url(""), &HttpClientConfig::default()).unwrap(),
            id: "a".to_owned(),
            last_state: State::default(),
            probe: ProbeEffect::Fails,
            has_tty: false,
            is_stream_dropped: [true; 2],
            errors: IntCounter::new("a", "a").unwrap(),
            incomplete: assembler(false).incomplete,
        }
    }

    fn assembler(has_tty: bool) -> LineAssembler {
        let counter = || IntCounter::new("a", "a").unwrap();
        LineAssembler::new(has_tty, [false; 2], counter(), Warning::new(counter(), "x", "incomplete"))
    }

    #[test]
    fn split_lines_are_reassembled() {
        let long = "€".repeat(14_000);
        for (has_tty, end) in [(false, "\n"), (true, "\r\n")] {
            let written = format!("{long}{end}");
            let parts = written.as_bytes().chunks(PIECE_BYTES).chain([&b"last"[..]]);
            let texts = parts.map(|part| [&b"2026-01-01T00:00:00.000000001Z "[..], part].concat());
            let pieces: Vec<LogChunk> =
                texts.map(|text| LogChunk { is_stderr: false, text: text.into() }).collect();
            let mut assembler = assembler(has_tty);
            let mut lines = assembler.assemble(&pieces);
            lines.extend(assembler.flush());
            let texts: Vec<&str> = lines.iter().map(|line| line.text.as_str()).collect();
            assert_eq!(texts, [long.as_str(), "last"], "with a terminal: {has_tty}");
        }
    }

    #[test]
    fn position_does_not_pass_a_partial_line_of_the_other_stream() {
        let piece = |is_stderr, second: u32, text: &str| LogChunk {
            is_stderr,
            text: format!("2026-01-01T00:00:0{second}Z {text}").into(),
        };
        let lengths = |lines: Vec<Line>| lines.iter().map(|line| line.text.len()).collect::<Vec<_>>();
        let mut assembler = assembler(false);

        let pieces =
            [piece(false, 0, &"x".repeat(PIECE_BYTES)), piece(true, 1, "a\n"), piece(true, 2, "bb\n")];
        assert_eq!(lengths(assembler.assemble(&pieces)), [1]);
        assert_eq!(lengths(assembler.assemble(&[piece(false, 0, "\n")])), [PIECE_BYTES, 2]);
    }

    #[tokio::test]
    async fn engine_that_fails_after_the_end_of_a_log_is_reported() {
        let server = Server::start(|_| build_response(500, "")).await;
        let mut log = container_log(&server);

        assert_eq!(timeout(testkit::TEST_TIMEOUT, log.wait_for_more()).await, Ok(true));
        assert!(log.open(&Cursor::default()).await.is_err());
        assert_eq!(log.probe_effect(), ProbeEffect::Passes);
    }

    #[tokio::test(start_paused = true)]
    async fn partial_line_is_released_while_the_container_runs() {
        for has_tty in [false, true] {
            let mut assembler = assembler(has_tty);
            let text = format!("2026-01-01T00:00:00Z {}", "x".repeat(PIECE_BYTES));
            assert!(assembler.assemble(&[LogChunk { is_stderr: false, text: text.into() }]).is_empty());
            // Backpressure does not count, and output on the other stream does not restart the wait.
            tokio::time::sleep(MAX_WAIT * 2).await;
            for is_in_time in [true, true, false] {
                let more = assembler.wait(tokio::time::sleep(MAX_WAIT * 2 / 5)).await;
                assert_eq!(more.is_some(), is_in_time);
            }
            assert_eq!(assembler.expire()[0].text.len(), PIECE_BYTES);
            assert_eq!(assembler.oldest_partial_time(), None);
        }
    }
}
