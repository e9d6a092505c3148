//! `stage.cri`: parses the CRI log format, and joins partial lines.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use component::BuildError;
use parking_lot::Mutex;
use reassembly::{
    CriLine, JoinedLine, KeptHead, LineEnd, LineJoiner, LinePart, LineRules, ReleaseScope, Stream,
};
use syntax::{Block, ByteSize};

use super::formats::{parse_time, substring};
use super::row::{HeldReceipts, Row};
use super::stage::{BuildContext, Stage, TICK_INTERVAL, forward_owned};
use super::warning::Warning;

/// The size at which a reassembled line is forwarded. Runtimes split lines at 16 KiB, so a line that never
/// ends would otherwise grow without bound.
const MAX_LINE: usize = 1 << 20;
/// How long a partial line waits for its remainder.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// The interval of the timer while no line waits. One that arrives meanwhile is not due before it ends.
const IDLE_TICK_INTERVAL: Duration = Duration::from_secs(2);

/// Parses the CRI log format used by Kubernetes (timestamp, stream, flag and content), reassembles partial
/// lines and sets the `stream` label. A partial line is forwarded after 10 seconds, or when it reaches 1 MiB.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Cri::check")]
pub struct Cri {
    /// Maximum number of streams with a buffered partial line. Exceeding it flushes all partial lines. Must
    /// be greater than 0.
    #[syntax(default = 100)]
    pub max_partial_lines: usize,
    /// Maximum size of a reassembled line. Applies only if `max_partial_line_size_truncate` is true.
    pub max_partial_line_size: ByteSize,
    /// Whether to truncate reassembled lines to `max_partial_line_size`.
    pub max_partial_line_size_truncate: bool,
}

impl Cri {
    fn check(&self) -> Result<(), String> {
        if self.max_partial_lines == 0 {
            Err("max_partial_lines must be greater than 0".to_owned())
        } else {
            Ok(())
        }
    }

    pub(super) fn build(&self, context: &BuildContext<'_>) -> Result<CriStage, BuildError> {
        let max = usize::try_from(self.max_partial_line_size.0).unwrap_or(usize::MAX);
        let flushed = context.counter(
            "loki_process_cri_partial_lines_flushed_total",
            "A count of partial lines that were flushed prematurely due to the max_partial_lines limit being exceeded",
        )?;
        let truncated = context.counter(
            "loki_process_cri_lines_truncated_total",
            "A count of lines that were truncated due to the max_partial_line_size limit",
        )?;

        Ok(CriStage {
            rules: LineRules {
                kept_head: KeptHead::Last,
                max_bytes: MAX_LINE,
                max_lines: self.max_partial_lines,
                timeout: MAX_WAIT,
            },
            max_size: self.max_partial_line_size_truncate.then_some(max),
            extracts_values: context.has_later_stages,
            joiner: Mutex::default(),
            may_have_partials: AtomicBool::new(false),
            flushed: context
                .warning(flushed, "stage.cri forwarded incomplete lines; raise max_partial_lines"),
            truncated: context.warning(truncated, "stage.cri truncated a line to max_partial_line_size"),
            too_long: context
                .limit_warning("cri_line_size", "stage.cri split a line that is longer than 1 MiB")?,
            out_of_memory: context.limit_warning(
                "cri_memory",
                "stage.cri split a line because incomplete lines have reached their memory limit",
            )?,
            timed_out: context.limit_warning(
                "cri_wait_time",
                "stage.cri forwarded a line that was still incomplete after 10s",
            )?,
        })
    }
}

pub(super) struct CriStage {
    rules: LineRules,
    max_size: Option<usize>,
    /// Whether a later stage may read the extracted values.
    extracts_values: bool,
    /// Partial lines, keyed by the hash of their labels.
    joiner: Mutex<LineJoiner<u64, Row<'static>>>,
    /// Lets complete lines skip the lock. It changes only while the lock is held.
    may_have_partials: AtomicBool,
    flushed: Warning,
    truncated: Warning,
    too_long: Warning,
    out_of_memory: Warning,
    timed_out: Warning,
}

impl Stage for CriStage {
    fn run<'a>(&'a self, row: &mut Row<'a>, next: &mut dyn FnMut(&mut Row<'a>)) {
        let Some(line) = CriLine::parse(&row.line) else { return next(row) };
        let CriLine { stream, is_partial, .. } = line;
        let flag = line.flag();
        let time = substring(&row.line, 0..line.time.len());
        let text = substring(&row.line, row.line.len() - line.text.len()..row.line.len());

        match parse_time(&time) {
            Some(parsed) => row.time = parsed,
            None if time.contains(char::is_whitespace) => return next(row),
            None => {}
        }

        row.labels.set("stream", stream.name());
        if self.extracts_values {
            row.extract("stream", stream.name());
            row.extract("flags", flag);
            row.extract("time", time);
            row.extract("content", text.clone());
        }
        row.line = text;

        if is_partial || self.may_have_partials.load(Ordering::Acquire) {
            self.join(row, stream, is_partial, next);
        } else {
            next(row);
        }
    }

    fn release<'a>(&'a self, scope: ReleaseScope, next: &mut dyn FnMut(&mut Row<'a>)) {
        let released = self.joiner.lock().release(scope, &self.rules);
        self.forward(released, &HeldReceipts::default(), next);
    }

    fn tick_interval(&self) -> Option<Duration> {
        Some(if self.has_buffered() { TICK_INTERVAL } else { IDLE_TICK_INTERVAL })
    }

    fn has_buffered(&self) -> bool {
        !self.joiner.lock().is_empty()
    }
}

impl CriStage {
    fn join<'a>(
        &self,
        row: &mut Row<'a>,
        stream: Stream,
        is_partial: bool,
        next: &mut dyn FnMut(&mut Row<'a>),
    ) {
        let key = (row.labels.stream_key(), stream);
        let mut joiner = self.joiner.lock();
        let held_len = joiner.held_len(&key);
        self.may_have_partials.store(is_partial || !joiner.is_empty(), Ordering::Release);

        if !is_partial && held_len.is_none() {
            drop(joiner);
            return next(row);
        }

        let senders = row.waiting_senders();
        let (head, text, receipts) = row.take().into_parts();
        let text = self.truncate(text.into_owned(), held_len.unwrap_or(0));
        let part = LinePart { head_bytes: head.memory_size(), head, text, is_partial, receipts };
        let released = joiner.push(key, part, &self.rules);

        drop(joiner);
        self.forward(released, &senders, next);
    }

    /// Shortens a part so that its line, which has `held_len` bytes so far, fits `max_partial_line_size`.
    fn truncate(&self, mut part: String, held_len: usize) -> String {
        let Some(max_size) = self.max_size else { return part };

        let available = max_size.saturating_sub(held_len);
        if part.len() > available {
            part.truncate(part.floor_char_boundary(available));
            self.truncated.add(1);
        }
        part
    }

    fn forward<'a>(
        &self,
        lines: Vec<JoinedLine<Row<'static>>>,
        senders: &HeldReceipts,
        next: &mut dyn FnMut(&mut Row<'a>),
    ) {
        for line in lines {
            match line.end {
                LineEnd::Complete | LineEnd::Flushed => {}
                LineEnd::TooLong => self.too_long.add(1),
                LineEnd::TooManyLines => self.flushed.add(1),
                LineEnd::OutOfMemory => self.out_of_memory.add(1),
                LineEnd::TimedOut => self.timed_out.add(1),
            }
            forward_owned(line.head.with_parts(line.text, line.receipts).awaited_by(senders), next);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::run;

    #[test]
    fn cri_lines_are_parsed_and_reassembled() {
        let lines = [
            "2019-01-01T01:00:00.000000001Z stderr P i'm a log with ",
            "2019-01-01T01:00:00.000000002Z stdout F another",
            "2019-01-01T01:00:00.000000003Z stderr F two parts",
            "no such line",
            "x stdout without a flag",
        ];
        let out = run("stage.cri {}", &lines);
        assert_eq!(out.lines(), ["another", "i'm a log with two parts", "no such line", "without a flag"]);
        assert_eq!(out.labels(0), r#"{app="a", stream="stdout"}"#);
        assert_eq!(out.times()[..2], [1_546_304_400_000_000_002, 1_546_304_400_000_000_003]);
        assert!(out.is_acknowledged());
    }

    #[test]
    fn partial_lines_are_truncated_and_limited() {
        let substring = |stream: &str| format!("2019-01-01T01:00:00Z {stream} P 12345");
        let out = run(
            "stage.cri {\nmax_partial_lines = 1\nmax_partial_line_size = 7\nmax_partial_line_size_truncate = true\n}",
            &[&substring("stdout"), &substring("stdout"), &substring("stderr")],
        );
        assert_eq!(out.lines(), ["1234512", "12345"]);
        assert!(out.metrics().contains("loki_process_cri_partial_lines_flushed_total 1"));
        assert!(out.metrics().contains("loki_process_cri_lines_truncated_total 1"));
    }
}
