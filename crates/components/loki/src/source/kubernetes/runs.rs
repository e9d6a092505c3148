//! Parses the kubelet's log streams, and joins the previous and the current run of a container.

use bytes::BytesMut;
use component::ClassifiedError;
use futures_util::future::BoxFuture;
use kubernetes::{Lines, StreamEnd};
use prometheus::IntCounter;
use stages::rfc3339;

use crate::source::remote::{Batch, Line};

/// The maximum number of lines in a batch.
const MAX_BATCH_LINES: usize = 1000;
/// What a kubelet sends in place of the log of a container that it has removed (`GetContainerLogs` in
/// `pkg/kubelet/kuberuntime/kuberuntime_container.go`).
const CONTAINER_REMOVED_MESSAGE: &[u8] = b"unable to retrieve container logs";

/// Why the log of one run cannot be read further.
#[derive(Debug)]
pub(super) enum RunError {
    Interrupted,
    /// A line has no timestamp. This is its beginning.
    NoTimestamp(String),
}

impl From<RunError> for ClassifiedError {
    fn from(error: RunError) -> Self {
        match error {
            RunError::Interrupted => "the connection was interrupted".into(),
            RunError::NoTimestamp(line) => format!("expected a timestamped log line, got: {line}").into(),
        }
    }
}

/// The previous and the current run of a container, read as one log.
pub struct ContainerRuns {
    stream: RunStream,
    /// The request for the current run, while `stream` is the previous run.
    current: Option<BoxFuture<'static, Result<Option<RunStream>, ClassifiedError>>>,
    /// Whether `stream` has ended and `current` is awaited.
    is_switching: bool,
    previous: Option<PreviousRun>,
}

/// What was read of the previous run. During a restart backoff, the kubelet serves the same run as the
/// current one too.
#[derive(Clone, Copy)]
struct PreviousRun {
    /// The time of its first line, which identifies the run.
    first_time: i64,
    newest_time: i64,
    /// How many lines to skip if the run is served again.
    lines: usize,
}

impl ContainerRuns {
    pub(super) fn new(
        stream: RunStream,
        current: Option<BoxFuture<'static, Result<Option<RunStream>, ClassifiedError>>>,
    ) -> Self {
        Self { stream, current, is_switching: false, previous: None }
    }

    /// Returns the time of the newest line that was received from either run.
    pub(super) fn newest_time(&self) -> Option<i64> {
        self.stream.newest_time.max(self.previous.map(|previous| previous.newest_time))
    }

    /// Waits for lines; `None` at the end of the current run. Cancel-safe.
    pub(super) async fn next_batch(&mut self) -> Result<Option<Batch>, ClassifiedError> {
        if let Some(current) = &mut self.current {
            if !self.is_switching {
                match self.stream.next_batch().await {
                    Ok(Some(next_batch)) => {
                        let lines =
                            next_batch.lines.len() + self.previous.map_or(0, |previous| previous.lines);
                        let times = self.stream.first_time.zip(self.stream.newest_time);
                        self.previous = times.map(|(first, newest)| PreviousRun {
                            first_time: first,
                            newest_time: newest,
                            lines,
                        });
                        return Ok(Some(next_batch));
                    }
                    Err(error @ RunError::Interrupted) => return Err(error.into()),
                    // A previous run that the kubelet cannot read must not block the current one.
                    Ok(None) | Err(RunError::NoTimestamp(_)) => self.is_switching = true,
                }
            }
            let opened = current.await;
            self.current = None;
            let Some(stream) = opened? else { return Ok(None) };
            self.stream = stream;
        }
        let Some(mut next_batch) = self.stream.next_batch().await? else { return Ok(None) };
        if let Some(repeated_run) =
            self.previous.as_mut().filter(|run| Some(run.first_time) == self.stream.first_time)
        {
            let duplicates = repeated_run.lines.min(next_batch.lines.len());
            next_batch.lines.drain(..duplicates);
            repeated_run.lines -= duplicates;
        }
        Ok(Some(next_batch))
    }
}

/// An open stream of one run of a container.
pub(super) struct RunStream {
    lines: Lines,
    /// The timestamp of a split line that continues.
    continued_at: Option<i64>,
    /// The time of the newest line.
    pub(super) newest_time: Option<i64>,
    /// The time of the first line.
    first_time: Option<i64>,
    /// An error that follows the lines of the last batch.
    pending_error: Option<RunError>,
    split_lines: IntCounter,
}

impl RunStream {
    pub(super) fn new(lines: Lines, split_lines: IntCounter) -> Self {
        Self {
            lines,
            continued_at: None,
            newest_time: None,
            first_time: None,
            pending_error: None,
            split_lines,
        }
    }

    /// Waits for lines; `None` at the end. Cancel-safe.
    pub(super) async fn next_batch(&mut self) -> Result<Option<Batch>, RunError> {
        if let Some(error) = self.pending_error.take() {
            return Err(error);
        }

        let first_time = match self.lines.next().await {
            Ok(line) => line,
            Err(StreamEnd::Closed | StreamEnd::TimedOut) => return Ok(None),
            Err(StreamEnd::Disconnected | StreamEnd::TooLong) => {
                return Err(RunError::Interrupted);
            }
        };
        if self.continued_at.is_none() && first_time.starts_with(CONTAINER_REMOVED_MESSAGE) {
            return Ok(None);
        }
        let mut lines = vec![self.parse_line(&first_time)?];
        while lines.len() < MAX_BATCH_LINES
            && let Some(next) = self.lines.next_buffered()
        {
            match self.parse_line(&next) {
                Ok(line) => lines.push(line),
                // The kubelet may end every response with this error, so the lines before it come first.
                Err(error) => {
                    self.pending_error = Some(error);
                    break;
                }
            }
        }
        Ok(Some(lines.into()))
    }

    /// Parses a line. Text without a timestamp is a kubelet error, such as `failed to create fsnotify
    /// watcher`.
    fn parse_line(&mut self, bytes: &BytesMut) -> Result<Line, RunError> {
        let text = String::from_utf8_lossy(bytes);
        let (time, rest) = match self.continued_at {
            Some(time) => (Some(time + 1), &*text),
            None => {
                let (time, rest) = text.split_once(' ').unwrap_or((&text, ""));
                (rfc3339(time), rest)
            }
        };
        let Some(time) = time else {
            return Err(RunError::NoTimestamp(text.chars().take(300).collect()));
        };
        if self.continued_at.is_none() && self.lines.is_split() {
            self.split_lines.inc();
        }
        self.continued_at = self.lines.is_split().then_some(time);
        self.newest_time = self.newest_time.max(Some(time));
        self.first_time.get_or_insert(time);
        Ok(Line { time, text: rest.strip_suffix('\r').unwrap_or(rest).to_owned(), stream: 0 })
    }
}
