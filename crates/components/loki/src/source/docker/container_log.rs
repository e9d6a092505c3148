//! Opens and reads the log of one container.

use std::sync::Arc;
use std::time::Duration;

use component::ClassifiedError;
use docker::{Engine, LogStream, State};
use stages::rfc3339;

use super::assembler::{LineAssembler, LogProperties, Warnings};
use crate::source::remote::{Batch, Cursor, RemoteLog, RequestLimiter, tail_after_damage};

/// Docker's error for the logging driver `none`, which cannot change for a container
/// (`daemon/logger/logger.go`, `ErrReadLogsNotSupported`).
const LOGS_UNSUPPORTED: &str = "logging driver does not support reading";
/// How often a stopped container is checked for a restart, as in Alloy.
const RESTART_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The log of a container.
#[derive(Clone)]
pub struct ContainerLog {
    engine: Engine,
    limiter: Arc<RequestLimiter>,
    id: String,
    /// The container's state when the log was opened.
    last_state: State,
    has_tty: bool,
    /// Whether to drop the lines of stdout and of stderr.
    is_stream_dropped: [bool; 2],
    /// The number of consecutive responses that ended with an error of the engine, at the same line.
    engine_errors: usize,
    /// The time of the newest piece that was received.
    newest_time: Option<i64>,
    warnings: Warnings,
}

/// An open log stream.
pub struct OpenLog {
    frames: LogStream,
    assembler: LineAssembler,
    /// Whether the container had stopped before the request.
    had_stopped: bool,
    has_ended: bool,
}

impl ContainerLog {
    pub(super) fn new(
        engine: Engine,
        limiter: Arc<RequestLimiter>,
        id: &str,
        is_stream_dropped: [bool; 2],
        warnings: Warnings,
    ) -> Self {
        Self {
            engine,
            limiter,
            id: id.to_owned(),
            last_state: State::default(),
            has_tty: false,
            is_stream_dropped,
            engine_errors: 0,
            newest_time: None,
            warnings,
        }
    }

    fn reader(&self, frames: LogStream, properties: LogProperties) -> OpenLog {
        let properties = LogProperties { has_fixed_pieces: frames.has_fixed_pieces(), ..properties };
        let assembler = LineAssembler::new(properties, self.warnings.clone());
        OpenLog { frames, assembler, had_stopped: !self.last_state.running, has_ended: false }
    }
}

impl RemoteLog for ContainerLog {
    const IS_IN_CLOCK_ORDER: bool = true;

    type Open = OpenLog;

    async fn open(&mut self, from: &Cursor) -> Result<Option<OpenLog>, ClassifiedError> {
        self.limiter.acquire(2).await;
        let Some(container) = self.engine.container(&self.id).await? else { return Ok(None) };
        (self.last_state, self.has_tty) = (container.state, container.config.tty);

        let name = container.name.trim_start_matches('/');
        let tail = tail_after_damage(self.engine_errors);
        if tail.is_some() {
            self.warnings.damaged_logs.add_with_detail(name);
        }
        let frames = match self.engine.logs(&self.id, self.has_tty, from.since(), tail).await {
            Err(error) if error.message.contains(LOGS_UNSUPPORTED) => {
                tracing::warn!(
                    container = name,
                    "skipping a container whose logging driver does not support reading"
                );
                return Ok(None);
            }
            frames => frames?,
        };

        let properties = LogProperties {
            is_stream_dropped: self.is_stream_dropped,
            finished_at: rfc3339(&self.last_state.finished_at),
            from: from.clone(),
            ..LogProperties::default()
        };
        Ok(frames.map(|frames| self.reader(frames, properties)))
    }

    async fn read(open: &mut OpenLog) -> Result<Option<Batch>, ClassifiedError> {
        while !open.has_ended {
            let pieces = open.frames.next().await?;
            open.has_ended = pieces.is_none();

            let batch = match pieces {
                Some(pieces) => open.assembler.assemble(&pieces),
                None => open.assembler.finish(open.had_stopped),
            };
            if !batch.lines.is_empty() || !batch.unfinished.is_empty() {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    fn close(&mut self, open: OpenLog) {
        let has_advanced = open.assembler.newest_time > self.newest_time;
        self.newest_time = self.newest_time.max(open.assembler.newest_time);

        if has_advanced || open.has_ended {
            self.engine_errors = 0;
        }
        self.engine_errors += usize::from(open.frames.has_engine_error());
    }

    fn newest_received_time(open: &OpenLog) -> Option<i64> {
        open.assembler.newest_time
    }

    fn may_check(&self, _is_urgent: bool) -> bool {
        // An engine has few containers and is usually local, so its checks are not limited as polls.
        self.limiter.try_acquire(true)
    }

    async fn fetch_newest_time(&mut self) -> Result<Option<i64>, ClassifiedError> {
        let Some(frames) = self.engine.last_log_line(&self.id, self.has_tty).await? else {
            return Ok(None);
        };
        // Both streams are dropped, because only the time is needed.
        let mut last =
            self.reader(frames, LogProperties { is_stream_dropped: [true; 2], ..LogProperties::default() });
        Ok(Self::read(&mut last).await.ok().and(last.assembler.newest_time))
    }

    async fn wait_for_more(&mut self) -> bool {
        loop {
            tokio::time::sleep(RESTART_POLL_INTERVAL).await;
            self.limiter.acquire(1).await;
            match self.engine.container(&self.id).await {
                Ok(None) => return false,
                Ok(Some(container)) if container.state != self.last_state => return true,
                Ok(Some(container)) if container.state.running => return true,
                Ok(Some(_)) => {}
                // Opening the log reports the error in the component's health.
                Err(_) => return true,
            }
        }
    }

    async fn is_finished(&mut self) -> bool {
        let container = self.engine.container(&self.id).await;
        container.is_ok_and(|container| container.is_none_or(|container| !container.state.running))
    }
}

#[cfg(test)]
mod tests {
    use net::HttpClientConfig;
    use testkit::server::{Server, build_response};
    use tokio::time::timeout;

    use super::super::assembler::tests::warnings;
    use super::*;

    fn container_log(server: &Server, is_dropped: bool) -> ContainerLog {
        let engine = Engine::new(&server.url(""), &HttpClientConfig::default()).unwrap();
        ContainerLog::new(engine, Arc::default(), "a", [is_dropped; 2], warnings())
    }

    fn frame(stream: u8, text: &str) -> Vec<u8> {
        [&[stream, 0, 0, 0], &(text.len() as u32).to_be_bytes(), text.as_bytes()].concat()
    }

    /// Reads one response, and returns its lines and whether it has failed.
    async fn read_once(log: &mut ContainerLog) -> (Vec<String>, bool) {
        let mut open = log.open(&Cursor::default()).await.unwrap().unwrap();
        let mut lines = Vec::new();
        let has_failed = loop {
            match ContainerLog::read(&mut open).await {
                Ok(Some(batch)) => lines.extend(batch.lines.into_iter().map(|line| line.text)),
                end => break end.is_err(),
            }
        };
        log.close(open);
        (lines, has_failed)
    }

    #[tokio::test]
    async fn the_newest_line_is_requested_without_following() {
        let server = Server::start(|request| match request.uri().query().unwrap_or_default() {
            "" => build_response(200, r#"{"Config":{"Tty":true}}"#),
            query if query.contains("follow") => build_response(200, "1970-01-01T00:00:01Z old\r\n"),
            query if query.contains("tail=1") => build_response(200, "1970-01-01T00:00:02Z new\r\n"),
            _ => build_response(400, ""),
        })
        .await;
        let mut log = container_log(&server, true);
        let mut open = log.open(&Cursor::default()).await.unwrap().unwrap();
        ContainerLog::read(&mut open).await.unwrap();
        assert_eq!(ContainerLog::newest_received_time(&open), Some(1_000_000_000), "dropped lines count too");
        assert_eq!(log.fetch_newest_time().await, Ok(Some(2_000_000_000)));
    }

    #[tokio::test]
    async fn engine_that_fails_after_the_end_of_a_log_is_reported() {
        let server = Server::start(|_| build_response(500, "")).await;
        let mut log = container_log(&server, true);

        assert_eq!(timeout(testkit::TEST_TIMEOUT, log.wait_for_more()).await, Ok(true));
        assert!(log.open(&Cursor::default()).await.is_err());
    }

    #[tokio::test]
    async fn lines_on_both_sides_of_a_damaged_record_are_read() {
        let server = Server::start(|request| match request.uri().query().unwrap_or_default() {
            "" => build_response(200, "{}"),
            query if query.ends_with("tail=10000") => {
                build_response(200, frame(1, "1970-01-01T00:00:02Z b\n"))
            }
            _ => build_response(
                200,
                [frame(1, "1970-01-01T00:00:01Z a\n"), frame(3, "invalid character")].concat(),
            ),
        })
        .await;
        let mut log = container_log(&server, false);

        for _ in 0..3 {
            assert_eq!(read_once(&mut log).await, (vec!["a".to_owned()], true));
        }
        assert_eq!(read_once(&mut log).await, (vec!["b".to_owned()], false));
    }

    #[tokio::test]
    async fn terminal_of_podman_is_read_in_frames() {
        let server = Server::start(|request| {
            let pieces = ["1970-01-01T00:00:01Z connecting... ", "1970-01-01T00:00:09Z ok\r\n"];
            let mut response = match request.uri().path() {
                "/containers/a/json" => build_response(200, r#"{"Config":{"Tty":true}}"#),
                "/containers/a/logs" => build_response(200, pieces.concat()),
                _ => build_response(200, pieces.map(|piece| frame(1, piece)).concat()),
            };
            response.headers_mut().insert("server", "Libpod/5.8.2 (linux)".parse().unwrap());
            response
        })
        .await;

        assert_eq!(read_once(&mut container_log(&server, false)).await.0, ["connecting... ok"]);
    }

    #[tokio::test]
    async fn no_request_is_sent_before_retry_after() {
        let server = Server::start(|_| {
            let mut response = build_response(429, "");
            response.headers_mut().insert("retry-after", 200.into());
            response
        })
        .await;
        let mut log = container_log(&server, false);

        for _ in 0..3 {
            assert!(log.open(&Cursor::default()).await.is_err());
        }
        assert_eq!(server.take().len(), 1);
    }
}
