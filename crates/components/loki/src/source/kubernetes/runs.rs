//! Reads the previous and the current run of a container as one log.

use std::sync::Arc;

use component::ClassifiedError;
use futures_util::future::BoxFuture;
use kubernetes::{Lines, StreamEnd};
use tokio::time::Instant;

use super::parser::{LineParser, Rest};
use super::requests::Container;
use crate::source::remote::{Batch, Cursor, MarkedLine};

/// The maximum number of lines in a batch.
const MAX_BATCH_LINES: usize = 1000;
/// What a kubelet sends in place of the log of a container that it has removed (`GetContainerLogs` in
/// `pkg/kubelet/kuberuntime/kuberuntime_container.go`).
const CONTAINER_REMOVED_MESSAGE: &str = "unable to retrieve container logs";

/// The response for one run.
pub(super) struct RunStream {
    pub lines: Lines,
    pub parser: LineParser,
}

/// The next part of a response.
pub(super) enum RunPart {
    Lines(Vec<MarkedLine>),
    End(Rest),
    /// The stream has reached its lifetime.
    Expired,
}

impl RunStream {
    /// Waits for the next part. Cancel-safe.
    pub async fn next(&mut self) -> Result<RunPart, ClassifiedError> {
        let mut next = match self.lines.next().await {
            Ok(line) => Some(line),
            Err(StreamEnd::Closed) => return Ok(RunPart::End(self.parser.finish(&self.lines.take_rest()))),
            Err(StreamEnd::TimedOut) => return Ok(RunPart::Expired),
            Err(StreamEnd::Disconnected | StreamEnd::TooLong) => {
                return Err("the connection was interrupted".into());
            }
        };

        let mut lines = Vec::new();
        while let Some(bytes) = next {
            lines.extend(self.parser.parse(&bytes, self.lines.is_split()));
            next = if lines.len() < MAX_BATCH_LINES { self.lines.next_buffered() } else { None };
        }
        Ok(RunPart::Lines(lines))
    }
}

/// The request for the current run. It yields `None` if the kubelet has no log for it.
pub(super) type CurrentRequest = BoxFuture<'static, Result<Option<RunStream>, ClassifiedError>>;

enum Stage {
    Previous(RunStream, CurrentRequest),
    /// The previous run has ended, possibly inside a line.
    Switching(CurrentRequest, Option<MarkedLine>),
    Current(RunStream),
    Done,
}

/// How reading has ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Reading has failed or was stopped.
    Interrupted,
    /// The server has ended the response. An API server also does so when it loses the kubelet.
    Closed,
    /// The kubelet has ended the current run's response with this error.
    KubeletError(String),
}

/// The previous and the current run of a container.
pub struct ContainerRuns {
    stage: Stage,
    from: Cursor,
    /// Whether the current run had ended before it was requested, so that its last line is complete.
    has_ended: bool,
    /// The time of the previous run's first line. During a restart backoff, the kubelet serves the same run
    /// as the current one too.
    previous_first_time: Option<i64>,
    /// The time of the last line of either run.
    pub(super) newest_time: Option<i64>,
    /// The container to report if its previous run begins after the position. The position is then in a run or
    /// a file that the kubelet has removed.
    pub(super) gap_reporter: Option<Arc<Container>>,
    pub(super) opened_at: Instant,
    pub(super) outcome: Outcome,
    /// Why the kubelet has not served the previous run, and the current one.
    pub(super) skipped_previous: Option<String>,
    pub(super) skipped_current: Option<String>,
}

impl ContainerRuns {
    /// Starts with `previous`. `current` is not awaited before it is read, because an unread response would
    /// hold its HTTP/2 window.
    pub(super) fn new(
        previous: Option<RunStream>,
        current: CurrentRequest,
        from: &Cursor,
        has_ended: bool,
    ) -> Self {
        Self {
            stage: match previous {
                Some(previous) => Stage::Previous(previous, current),
                None => Stage::Switching(current, None),
            },
            from: from.clone(),
            has_ended,
            previous_first_time: None,
            newest_time: None,
            gap_reporter: None,
            opened_at: Instant::now(),
            outcome: Outcome::Interrupted,
            skipped_previous: None,
            skipped_current: None,
        }
    }

    /// Waits for lines; `None` at the end of the current run. Cancel-safe.
    pub(super) async fn next_batch(&mut self) -> Result<Option<Batch>, ClassifiedError> {
        loop {
            let batch = match &mut self.stage {
                Stage::Previous(stream, _) => {
                    let part = stream.next().await?;
                    self.previous_first_time = stream.parser.first_time;
                    self.newest_time = stream.parser.newest_time;
                    self.on_previous(part)?
                }
                // The last line waits for this response, which shows that the kubelet was not cut off.
                Stage::Switching(current, last_line) => {
                    let current = current.await?;
                    let batch = Batch::from_iter(last_line.take());
                    self.stage = current.map_or(Stage::Done, Stage::Current);
                    batch
                }
                Stage::Current(stream) => {
                    let part = stream.next().await?;
                    self.newest_time = stream.parser.newest_time.or(self.newest_time);
                    let first_time = stream.parser.first_time;
                    if first_time.is_some() && first_time == self.previous_first_time {
                        self.stage = Stage::Done;
                        continue;
                    }
                    self.on_current(part)?
                }
                Stage::Done => {
                    self.outcome = Outcome::Closed;
                    return Ok(None);
                }
            };
            if !batch.lines.is_empty() || !batch.unfinished.is_empty() {
                return Ok(Some(batch));
            }
        }
    }

    fn on_previous(&mut self, part: RunPart) -> Result<Batch, ClassifiedError> {
        let last_line = match part {
            RunPart::Lines(lines) => {
                self.gap_reporter.take_if(|_| lines.iter().any(|(_, mark)| self.from.ends_with(*mark)));
                return Ok(Batch::from_iter(lines));
            }
            RunPart::Expired => return Err(ClassifiedError::default()),
            RunPart::End(Rest::None) => None,
            RunPart::End(Rest::Unfinished(line)) => Some(line),
            // A previous run that the kubelet cannot read must not block the current one.
            RunPart::End(Rest::KubeletError(error)) => {
                self.skipped_previous = Some(error);
                None
            }
        };
        if let Some(container) = self.gap_reporter.take()
            && self.previous_first_time.is_some_and(|time| self.from.precedes(time))
        {
            container
                .report_skipped("the run of the stored position was removed; any later lines of it are lost");
        }
        if let Stage::Previous(_, current) = std::mem::replace(&mut self.stage, Stage::Done) {
            self.stage = Stage::Switching(current, last_line);
        }
        Ok(Batch::default())
    }

    fn on_current(&mut self, part: RunPart) -> Result<Batch, ClassifiedError> {
        let rest = match part {
            RunPart::Lines(lines) => {
                // If the position is in this run, the previous one has been read.
                self.skipped_previous.take_if(|_| lines.iter().any(|(_, mark)| self.from.ends_with(*mark)));
                return Ok(Batch::from_iter(lines));
            }
            RunPart::Expired => return Err(ClassifiedError::default()),
            RunPart::End(rest) => rest,
        };
        self.stage = Stage::Done;

        match rest {
            Rest::None => Ok(Batch::default()),
            Rest::Unfinished(line) if self.from.ends_with(line.1) => {
                self.skipped_previous = None;
                Ok(Batch::from_iter([line]))
            }
            Rest::Unfinished(line) if self.has_ended => Ok(Batch::from_iter([line])),
            Rest::Unfinished(line) => Ok(Batch { unfinished: vec![line], ..Batch::default() }),
            Rest::KubeletError(error) if error.starts_with(CONTAINER_REMOVED_MESSAGE) => {
                self.skipped_current = Some(error);
                Ok(Batch::default())
            }
            Rest::KubeletError(error) => {
                let message = format!("the kubelet failed to read the log: {error}");
                self.outcome = Outcome::KubeletError(error);
                Err(message.into())
            }
        }
    }
}
