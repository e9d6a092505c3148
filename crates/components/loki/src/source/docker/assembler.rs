//! Joins the pieces of a container's log into lines.
//!
//! Docker divides a line into pieces of 16 KiB that have the same timestamp. Podman sends a piece for each
//! read of the container's pipe, with its own timestamp. Only the last piece of a line has a newline.

use docker::{DOCKER_PIECE_BYTES, LogChunk};
use stages::{Warning, rfc3339};

use crate::source::remote::{Batch, Cursor, Line, Mark, MarkedLine};

/// A line is split when it reaches this size.
const MAX_LINE: usize = 1 << 20;

/// Counts and logs invalid input.
#[derive(Clone)]
pub(super) struct Warnings {
    pub untimed_text: Warning,
    pub split_lines: Warning,
    pub damaged_logs: Warning,
}

/// What is known about a log when it is opened.
#[derive(Default)]
pub(super) struct LogProperties {
    /// Whether the server is Docker, which sends a shorter piece without a newline only at the end of a run.
    pub has_fixed_pieces: bool,
    /// Whether to drop the lines of stdout and of stderr.
    pub is_stream_dropped: [bool; 2],
    /// The end of the container's last finished run.
    pub finished_at: Option<i64>,
    pub from: Cursor,
}

/// The pieces of a line that have arrived. They may end inside a character.
struct PartialLine {
    time: i64,
    bytes: Vec<u8>,
    /// The time of the last pieces that have text, and their offset.
    last_pieces: (i64, usize),
    /// Whether the line has waited for a later piece.
    was_held: bool,
}

impl PartialLine {
    fn without_line_end(&self) -> &[u8] {
        let bytes = self.bytes.strip_suffix(b"\n").unwrap_or(&self.bytes);
        bytes.strip_suffix(b"\r").unwrap_or(bytes)
    }

    fn mark(&self, stream: usize, is_complete: bool) -> Mark {
        let (time, offset) = self.last_pieces;
        let text = String::from_utf8_lossy(self.without_line_end().get(offset..).unwrap_or_default());
        let mark = Mark::new(time, &text, stream);
        if is_complete { mark } else { mark.unfinished() }
    }

    /// Returns the line, unless it is empty.
    fn finish(mut self, stream: usize, is_complete: bool) -> Option<MarkedLine> {
        let is_one_piece = is_complete && self.last_pieces == (self.time, 0);
        let mark = (!is_one_piece).then(|| self.mark(stream, is_complete));

        self.bytes.truncate(self.without_line_end().len());
        let text = String::from_utf8(self.bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
        let line = Line { time: self.time, text, stream };
        let mark = mark.unwrap_or_else(|| Mark::from(&line)).delayed(self.was_held);
        (!line.text.is_empty()).then_some((line, mark))
    }
}

/// The state of one response.
pub(super) struct LineAssembler {
    properties: LogProperties,
    /// The partial line of each stream.
    partial: [Option<PartialLine>; 2],
    /// The time of the last piece, including empty and dropped ones.
    pub newest_time: Option<i64>,
    warnings: Warnings,
}

/// Splits a piece into its timestamp and its text.
fn split_timestamp(piece: &[u8]) -> Option<(i64, &[u8])> {
    let space = memchr::memchr(b' ', piece)?;
    Some((rfc3339(std::str::from_utf8(&piece[..space]).ok()?)?, &piece[space + 1..]))
}

impl LineAssembler {
    pub fn new(properties: LogProperties, warnings: Warnings) -> Self {
        Self { properties, partial: [None, None], newest_time: None, warnings }
    }

    /// Adds pieces, and returns the lines that they end.
    pub fn assemble(&mut self, pieces: &[LogChunk]) -> Batch {
        let mut lines = Vec::new();
        for piece in pieces {
            let stream = usize::from(piece.is_stderr);
            // Text without a timestamp is not container output.
            let Some((time, text)) = split_timestamp(&piece.text) else {
                self.warnings.untimed_text.add(u64::from(!piece.text.is_empty()));
                continue;
            };
            self.newest_time = Some(time);
            if !self.properties.is_stream_dropped[stream] {
                self.add(stream, time, text, &mut lines);
            }
        }
        Batch { unfinished_since: self.unfinished_since(), ..Batch::from_iter(lines) }
    }

    fn unfinished_since(&self) -> Option<i64> {
        self.partial.iter().flatten().map(|partial| partial.time).min()
    }

    fn add(&mut self, stream: usize, time: i64, text: &[u8], lines: &mut Vec<MarkedLine>) {
        let LogProperties { has_fixed_pieces, finished_at, from, .. } = &self.properties;

        // The next run does not continue an unfinished last line.
        let is_of_earlier_run =
            |line: &mut PartialLine| finished_at.is_some_and(|end| line.last_pieces.0 <= end && end < time);
        lines.extend(
            self.partial[stream].take_if(is_of_earlier_run).and_then(|line| line.finish(stream, false)),
        );

        let new_line = || PartialLine { time, bytes: Vec::new(), last_pieces: (time, 0), was_held: false };
        let mut line = self.partial[stream].take().unwrap_or_else(new_line);
        // A response that begins at a line's bare newline has no line for the mark to identify.
        if time != line.last_pieces.0 && !matches!(text, b"" | b"\n" | b"\r" | b"\r\n") {
            line.last_pieces = (time, line.bytes.len());
        }
        line.bytes.extend_from_slice(text);

        if text.ends_with(b"\n") || (*has_fixed_pieces && text.len() < DOCKER_PIECE_BYTES) {
            lines.extend(line.finish(stream, true));
        } else if from.counts(time) && from.ends_with(line.mark(stream, false)) {
            // The line was forwarded up to here, so it must end here again.
            lines.extend(line.finish(stream, false));
        } else if line.bytes.len() >= MAX_LINE {
            self.warnings.split_lines.add(1);
            lines.extend(line.finish(stream, false));
        } else {
            self.partial[stream] = Some(PartialLine { was_held: true, ..line });
        }
    }

    /// Returns the partial lines at the end of the response. They are complete only if the container
    /// `had_stopped` before the request, because an engine that shuts down ends its responses too.
    pub fn finish(&mut self, had_stopped: bool) -> Batch {
        let unfinished_since = self.unfinished_since();
        let partial = self.partial.iter_mut().enumerate();
        let mut lines: Vec<MarkedLine> =
            partial.filter_map(|(stream, line)| line.take()?.finish(stream, false)).collect();
        lines.sort_by_key(|(line, _)| line.time);

        if had_stopped {
            Batch::from_iter(lines)
        } else {
            Batch { unfinished: lines, unfinished_since, ..Batch::default() }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use prometheus::IntCounter;
    use proptest::prelude::*;

    use super::*;
    use crate::source::remote::DuplicateFilter;

    const SECOND: i64 = 1_000_000_000;

    pub fn warnings() -> Warnings {
        let warning = || Warning::new(IntCounter::new("a", "a").unwrap(), "x", "warning");
        Warnings { untimed_text: warning(), split_lines: warning(), damaged_logs: warning() }
    }

    /// The time, whether it is of stderr, and the text.
    type Record = (i64, bool, Vec<u8>);

    fn pieces(records: &[Record], since: i64) -> Vec<LogChunk> {
        let piece = |(time, is_stderr, text): &Record| {
            let prefix = format!("{:.9} ", jiff::Timestamp::from_nanosecond(i128::from(*time)).unwrap());
            LogChunk { is_stderr: *is_stderr, text: [prefix.as_bytes(), text].concat().into() }
        };
        records.iter().filter(|(time, ..)| *time >= since * SECOND).map(piece).collect()
    }

    /// Reads `records` from `cursor` as a follower does, and returns the new lines.
    fn read(
        records: &[Record],
        cursor: &mut Cursor,
        properties: LogProperties,
        has_stopped: bool,
    ) -> Vec<Line> {
        let mut assembler =
            LineAssembler::new(LogProperties { from: cursor.clone(), ..properties }, warnings());
        let mut duplicates = DuplicateFilter::new(cursor);
        let mut batches: Vec<Batch> =
            pieces(records, cursor.since()).chunks(2).map(|pieces| assembler.assemble(pieces)).collect();
        batches.push(assembler.finish(has_stopped));

        let mut forwarded = Vec::new();
        for mut batch in batches {
            for (line, mark) in duplicates.push(batch.take_marked_lines()) {
                cursor.advance_with_clock(mark);
                cursor.set_unfinished(batch.unfinished_since);
                forwarded.push(line);
            }
        }
        assert!(!duplicates.is_buffering());
        *cursor = Cursor::parse(&cursor.encode()).unwrap();
        forwarded
    }

    fn texts(lines: Vec<Line>) -> Vec<String> {
        lines.into_iter().map(|line| line.text).collect()
    }

    fn stdout(second: i64, text: &str) -> Record {
        (second * SECOND, false, text.into())
    }

    #[test]
    fn pieces_of_docker_are_joined_unless_a_short_one_ends_the_run() {
        let long = "€".repeat(14_000);
        let written = format!("{long}\r\n");
        let mut records: Vec<Record> = written
            .as_bytes()
            .chunks(DOCKER_PIECE_BYTES)
            .map(|text| (SECOND, false, text.to_vec()))
            .collect();
        records.extend([stdout(2, "last"), stdout(3, "next run\n")]);

        let properties = LogProperties { has_fixed_pieces: true, ..LogProperties::default() };
        assert_eq!(
            texts(read(&records, &mut Cursor::default(), properties, false)),
            [&long, "last", "next run"]
        );
    }

    #[test]
    fn unfinished_last_line_arrives_once_and_apart_from_the_next_run() {
        let records = [stdout(10, "fa"), stdout(20, "tal"), stdout(30, "next run\n")];
        let restarted = LogProperties { finished_at: Some(25 * SECOND), ..LogProperties::default() };
        assert_eq!(texts(read(&records, &mut Cursor::default(), restarted, false)), ["fatal", "next run"]);

        let mut cursor = Cursor::default();
        let mut read =
            |records, has_stopped| texts(read(records, &mut cursor, LogProperties::default(), has_stopped));
        assert_eq!(read(&records[..2], false), [""; 0]);
        assert_eq!(read(&records[..2], true), ["fatal"]);
        assert_eq!(read(&records[..2], true), [""; 0]);
        assert_eq!(read(&records, false), ["next run"]);
    }

    #[test]
    fn oversized_line_is_split_at_the_same_piece_after_a_reopen() {
        let mut records: Vec<Record> =
            (10..16).map(|second| stdout(second, &"x".repeat(MAX_LINE / 4))).collect();
        records.push(stdout(16, "\n"));

        let mut cursor = Cursor::default();
        let mut lines = read(&records[..5], &mut cursor, LogProperties::default(), false);
        lines.extend(read(&records, &mut cursor, LogProperties::default(), false));
        assert_eq!(lines.iter().map(|line| line.text.len()).collect::<Vec<_>>(), [MAX_LINE, MAX_LINE / 2]);
    }

    proptest! {
        #[test]
        fn lines_of_podman_arrive_whole_and_once_wherever_the_log_is_reopened(
            writes in prop::collection::vec(
                (prop::sample::select(&[0, 1, SECOND / 2, 3 * SECOND][..]), any::<bool>(), "[ab]{0,2}\n?", any::<bool>()),
                1..40,
            ),
        ) {
            let mut time = 10 * SECOND;
            let mut records: Vec<Record> = Vec::new();
            let mut cursor = Cursor::default();
            let mut lines = Vec::new();
            for (step, is_stderr, text, reopens) in writes {
                time += step;
                records.push((time, is_stderr, text.into()));
                if reopens {
                    lines.extend(read(&records, &mut cursor, LogProperties::default(), false));
                }
            }
            lines.extend(read(&records, &mut cursor, LogProperties::default(), true));

            for is_stderr in [false, true] {
                let written = records.iter().filter(|record| record.1 == is_stderr).flat_map(|record| record.2.clone());
                let written = String::from_utf8(written.collect()).unwrap();
                let received = lines.iter().filter(|line| line.stream == usize::from(is_stderr));
                prop_assert_eq!(
                    received.map(|line| &*line.text).collect::<Vec<_>>(),
                    written.lines().filter(|line| !line.is_empty()).collect::<Vec<_>>()
                );
            }
        }
    }
}
