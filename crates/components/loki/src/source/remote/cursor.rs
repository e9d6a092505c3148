//! Resumes a log that the server can seek only by second, not by line.

use std::time::Duration;

use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Line;

const NANOS: i64 = 1_000_000_000;
/// Precedes [`Cursor::unfinished_second`], which is stored in place of a token.
const UNFINISHED_PREFIX: &str = "unfinished:";
/// Precedes [`Cursor::second_before_step`], which is stored in place of a token.
const STEP_PREFIX: &str = "step:";
/// Limit the search for the last forwarded line after a clock step, because the server may have dropped that
/// line. The lines that are held by then are forwarded, even if they may be repeats.
const MAX_SEARCH_BYTES: usize = 1 << 20;
const MAX_SEARCH_TIME: Duration = Duration::from_secs(5);

/// Identifies a line when a log is read again. For a line whose pieces have different times, it describes the
/// last piece, because a response can begin inside the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    second: i64,
    /// It is persisted, so it must be stable across versions.
    hash: u64,
    /// Whether newer lines may have ended before this one, so that its time is no sign of a clock step.
    is_delayed: bool,
}

impl Mark {
    /// Creates the mark of a line, or of its last piece.
    #[must_use]
    pub fn new(time: i64, text: &str, stream: usize) -> Self {
        let hash = xxh3_64_with_seed(text.as_bytes(), time.cast_unsigned() ^ stream as u64);
        Self { second: time.div_euclid(NANOS), hash, is_delayed: false }
    }

    /// Sets whether the line was held while it waited for its end.
    #[must_use]
    pub fn delayed(self, is_delayed: bool) -> Self {
        Self { is_delayed, ..self }
    }

    /// Distinguishes a line that was forwarded without its end from a complete one with the same text.
    #[must_use]
    pub fn unfinished(self) -> Self {
        Self { hash: !self.hash, ..self }
    }
}

impl From<&Line> for Mark {
    fn from(line: &Line) -> Self {
        Self::new(line.time, &line.text, line.stream)
    }
}

/// A line and its mark.
pub type MarkedLine = (Line, Mark);

/// The position up to which a log was forwarded. A timestamp is not enough, because stdout and stderr lines
/// may be out of order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The second of the newest line.
    second: i64,
    /// The number of lines in the previous second and in this one.
    line_counts: [u32; 2],
    /// A hash of the last line.
    last_line_hash: u64,
    /// The second in which a line began that has not ended yet, if that is before the counted lines.
    unfinished_second: Option<i64>,
    /// The newest second from before the server's clock stepped back, until the counted lines have passed it.
    /// Until then, a response begins with earlier lines that have later times.
    second_before_step: Option<i64>,
    /// The server's own position token, if it supports one. It overrides the other fields.
    pub token: Box<str>,
}

impl Cursor {
    /// The second from which to request the log.
    #[must_use]
    pub fn since(&self) -> i64 {
        self.unfinished_second.unwrap_or_else(|| self.first_counted_second())
    }

    fn first_counted_second(&self) -> i64 {
        if self.second == 0 { 0 } else { self.second.saturating_sub(1) }
    }

    /// The second of the newest line, if the cursor follows a line.
    #[must_use]
    pub fn newest_second(&self) -> Option<i64> {
        (self.line_counts[1] > 0).then_some(self.second)
    }

    /// Whether a line of this time is among those that the cursor counts.
    #[must_use]
    pub fn counts(&self, time: i64) -> bool {
        (self.first_counted_second()..=self.second).contains(&time.div_euclid(NANOS))
    }

    /// Whether the cursor follows a line, and all forwarded lines are from seconds before this time.
    #[must_use]
    pub fn precedes(&self, time: i64) -> bool {
        self.newest_second().is_some() && self.highest_second() < time.div_euclid(NANOS)
    }

    fn highest_second(&self) -> i64 {
        self.second_before_step.map_or(self.second, |second| second.max(self.second))
    }

    /// Whether this is the last line that was forwarded.
    #[must_use]
    pub fn ends_with(&self, mark: Mark) -> bool {
        self.last_line_hash == mark.hash
    }

    /// Creates a cursor at the start of a second, without skipping any of its lines.
    #[must_use]
    pub fn at(second: i64) -> Self {
        Self { second: second + 1, ..Self::default() }
    }

    /// Records a forwarded line of a log that is written in the order of the server's clock. The cursor moves
    /// back with that clock, because the server would otherwise omit the next lines.
    pub fn advance_with_clock(&mut self, mark: Mark) {
        if mark.second < self.first_counted_second() && !mark.is_delayed {
            self.second_before_step = Some(self.highest_second());
            (self.second, self.line_counts) = (mark.second, [0, 0]);
        }
        self.advance(mark);

        let first_counted = self.first_counted_second();
        self.second_before_step.take_if(|second| *second < first_counted);
    }

    /// Requests the whole log next, because the server's clock has stepped back by an unknown amount.
    pub fn search_from_start(&mut self) {
        self.second_before_step = Some(self.highest_second());
        self.unfinished_second = Some(0);
    }

    /// Records a forwarded line.
    pub fn advance(&mut self, line: impl Into<Mark>) {
        let Mark { second, hash, .. } = line.into();
        if second > self.second {
            let previous_count = if second == self.second + 1 { self.line_counts[1] } else { 0 };
            self.line_counts = [previous_count, 0];
            self.second = second;
        }
        match self.second - second {
            0 => self.line_counts[1] += 1,
            1 => self.line_counts[0] += 1,
            _ => return, // too old to be counted again
        }
        self.last_line_hash = hash;
    }

    /// Records the time of the oldest line that has not ended yet, so that it is requested from its start.
    pub fn set_unfinished(&mut self, time: Option<i64>) {
        let second = time.map(|time| time.div_euclid(NANOS));
        self.unfinished_second = second.filter(|second| *second < self.first_counted_second());
    }

    /// Whether this cursor is further in a log than `other`.
    #[must_use]
    pub fn is_after(&self, other: &Self) -> bool {
        self.progress() > other.progress()
    }

    /// Returns values that only grow while a log is read. The tokens of clustered sources start with numbers
    /// that also grow, and they advance without lines too.
    fn progress(&self) -> (i64, bool, i64, u64, Vec<u64>) {
        let lines = self.line_counts.iter().copied().map(u64::from).sum();
        let token = self.token.split(':').map_while(|number| number.parse().ok()).collect();

        (self.highest_second(), self.second_before_step.is_some(), self.second, lines, token)
    }

    /// Creates a cursor from a server's position token.
    #[must_use]
    pub fn from_token(token: &str) -> Self {
        Self { token: token.into(), ..Self::default() }
    }

    /// Serializes the cursor for storage and handover.
    #[must_use]
    pub fn encode(&self) -> String {
        let Self { second, line_counts: [previous_count, current_count], last_line_hash, .. } = self;
        let unfinished = self.unfinished_second.map(|second| format!("{UNFINISHED_PREFIX}{second}"));
        let step = self.second_before_step.map(|second| format!("{STEP_PREFIX}{second}"));
        let seconds = Vec::from_iter(unfinished.into_iter().chain(step)).join(" ");
        let rest = if seconds.is_empty() { &*self.token } else { &seconds };
        format!("{second} {previous_count} {current_count} {last_line_hash:x} {rest}").trim_end().to_owned()
    }

    /// Parses a serialized cursor.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.splitn(5, ' ');
        let mut cursor = Self {
            second: words.next()?.parse().ok()?,
            line_counts: [words.next()?.parse().ok()?, words.next()?.parse().ok()?],
            last_line_hash: u64::from_str_radix(words.next()?, 16).ok()?,
            ..Self::default()
        };

        let rest = words.next().unwrap_or_default();
        if !rest.starts_with(UNFINISHED_PREFIX) && !rest.starts_with(STEP_PREFIX) {
            cursor.token = rest.into();
            return Some(cursor);
        }
        for word in rest.split(' ') {
            match word.strip_prefix(UNFINISHED_PREFIX) {
                Some(second) => cursor.unfinished_second = Some(second.parse().ok()?),
                None => cursor.second_before_step = Some(word.strip_prefix(STEP_PREFIX)?.parse().ok()?),
            }
        }
        Some(cursor)
    }
}

/// Skips already forwarded lines after a log is reopened. It buffers the lines of at most two seconds, or
/// [`MAX_SEARCH_BYTES`] after a clock step.
#[derive(Debug)]
pub(crate) struct DuplicateFilter {
    cursor: Cursor,
    /// The number of lines that are still expected to repeat. It can reach -1, because the rest of an older
    /// line may look like a line.
    expected: i64,
    has_found_last_line: bool,
    /// When the first line arrived.
    started_at: Option<Instant>,
    buffered_bytes: usize,
    /// The lines that are not known to be repeats, or `None` once skipping has finished.
    buffered: Option<Vec<MarkedLine>>,
}

impl DuplicateFilter {
    pub fn new(cursor: &Cursor) -> Self {
        let counts = cursor.line_counts.iter().copied().map(i64::from);
        let expected = if cursor.token.is_empty() { counts.sum() } else { 0 };
        let buffered = (expected > 0).then(Vec::new);
        Self {
            cursor: cursor.clone(),
            expected,
            has_found_last_line: false,
            started_at: None,
            buffered_bytes: 0,
            buffered,
        }
    }

    /// Whether buffered lines are still waiting to be classified as duplicate or new.
    pub fn is_buffering(&self) -> bool {
        self.buffered.as_ref().is_some_and(|buffered| !buffered.is_empty())
    }

    /// Adds lines, and returns those known to be new.
    pub fn push(&mut self, lines: Vec<MarkedLine>) -> Vec<MarkedLine> {
        let Some(buffered) = &mut self.buffered else { return lines };
        let mut lines = lines.into_iter();
        let has_stepped = self.cursor.second_before_step.is_some();

        for (line, mark) in lines.by_ref() {
            let is_first = self.started_at.is_none();
            let started_at = *self.started_at.get_or_insert_with(Instant::now);
            let is_counted = (self.cursor.first_counted_second()..=self.cursor.second).contains(&mark.second);
            self.expected -= i64::from(is_counted);
            if self.cursor.ends_with(mark) {
                self.has_found_last_line = true;
                self.buffered_bytes = 0;
                buffered.clear();
            } else if mark.second >= self.cursor.first_counted_second()
                || self.has_found_last_line
                || has_stepped
            {
                self.buffered_bytes += size_of::<MarkedLine>() + line.text.len();
                buffered.push((line, mark));
            }

            let has_all_repeats = if self.has_found_last_line {
                self.expected < 1 || mark.second > self.cursor.second
            } else {
                // The first line may be the rest of an older one, whose text begins with any timestamp.
                (self.expected < 0 && !has_stepped)
                    || (mark.second > self.cursor.highest_second() && !is_first)
            };
            let is_at_limit = has_stepped
                && (self.buffered_bytes > MAX_SEARCH_BYTES || started_at.elapsed() > MAX_SEARCH_TIME);
            if has_all_repeats || is_at_limit {
                return self.finish().into_iter().chain(lines).collect();
            }
        }
        Vec::new()
    }

    /// Stops waiting for known lines, and returns the held lines that follow the last known one. Fewer known
    /// lines than expected arrive if the server has dropped the earlier ones, such as those of an older run
    /// of a container.
    pub fn finish(&mut self) -> Vec<MarkedLine> {
        self.buffered.take().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn line(time: i64, text: &str) -> MarkedLine {
        (Line { time, text: text.to_owned(), stream: 0 }, Mark::new(time, text, 0))
    }

    #[test]
    fn unfinished_line_is_requested_from_its_start_without_repeating_later_lines() {
        let lines = [line(12 * NANOS, "a"), line(20 * NANOS, "b"), line(10 * NANOS, "slow")];
        let mut cursor = Cursor::default();
        lines[..2].iter().for_each(|line| cursor.advance(line.1));
        cursor.set_unfinished(Some(10 * NANOS));

        let cursor = Cursor::parse(&cursor.encode()).unwrap();
        assert_eq!(cursor.since(), 10);
        assert_eq!(DuplicateFilter::new(&cursor).push(lines.to_vec()), lines[2..]);
    }

    #[test]
    fn one_unexpected_line_does_not_repeat_the_others() {
        let mut cursor = Cursor::default();
        cursor.advance(line(2, "a").1);
        let lines = vec![line(1, "rest of an older line"), line(2, "a"), line(3, "b")];
        assert_eq!(DuplicateFilter::new(&cursor).push(lines), [line(3, "b")]);
    }

    fn cursor_after(lines: &[MarkedLine]) -> Cursor {
        let mut cursor = Cursor::default();
        lines.iter().for_each(|line| cursor.advance_with_clock(line.1));
        Cursor::parse(&cursor.encode()).unwrap()
    }

    #[test]
    fn each_line_arrives_once_after_the_clock_steps_back() {
        let seconds = [10, 50, 51, 52, 20, 21, 30, 51, 52, 53, 54, 55];
        let lines = Vec::from_iter(seconds.iter().zip(0..).map(|(second, n)| line(second * NANOS + n, "a")));

        for count in 1..lines.len() {
            let cursor = cursor_after(&lines[..count]);
            assert!(cursor.is_after(&cursor_after(&lines[..count - 1])), "{count}");
            if count < 5 {
                continue;
            }
            let is_older = |line: &&MarkedLine| line.0.time < cursor.since() * NANOS;
            let of_kubelet = lines.iter().filter(|line| !is_older(line)).cloned().collect();
            let of_docker = lines.iter().skip_while(is_older).cloned().collect();
            for response in [of_kubelet, of_docker] {
                assert_eq!(DuplicateFilter::new(&cursor).push(response), lines[count..], "{count}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn search_for_a_line_that_the_server_has_dropped_ends() {
        let mut cursor = cursor_after(&[line(900 * NANOS, "a")]);
        cursor.search_from_start();
        assert_eq!(Cursor::parse(&cursor.encode()).as_ref(), Some(&cursor));

        let long = line(30 * NANOS, &"b".repeat(MAX_SEARCH_BYTES));
        assert_eq!(DuplicateFilter::new(&cursor).push(vec![long]).len(), 1);

        let mut duplicates = DuplicateFilter::new(&cursor);
        assert_eq!(duplicates.push(vec![line(30 * NANOS, "b")]), []);
        tokio::time::sleep(2 * MAX_SEARCH_TIME).await;
        assert_eq!(duplicates.push(vec![line(40 * NANOS, "c")]).len(), 2);
    }

    #[test]
    fn rest_of_a_line_that_begins_with_a_future_timestamp_is_skipped() {
        let lines = [line(900 * NANOS, "rest"), line(5 * NANOS, "a"), line(6 * NANOS, "b")];
        assert_eq!(DuplicateFilter::new(&cursor_after(&lines[1..2])).push(lines.to_vec()), lines[2..]);
    }

    #[test]
    fn truncated_log_is_forwarded_in_full() {
        let mut cursor = Cursor::default();
        [line(1, "a"), line(2, "b")].iter().for_each(|line| cursor.advance(line.1));
        let mut duplicates = DuplicateFilter::new(&cursor);
        assert_eq!(duplicates.push(vec![line(3, "c")]), []);
        assert_eq!(duplicates.finish(), [line(3, "c")]);
        let mut duplicates = DuplicateFilter::new(&cursor);
        assert_eq!(duplicates.push(vec![line(3, "c"), line(4, "d"), line(5, "e")]).len(), 3);
    }

    #[test]
    fn duplicates_are_skipped_when_server_dropped_earlier_lines() {
        let mut cursor = Cursor::default();
        [line(1, "run 0"), line(2, "run 1")].iter().for_each(|line| cursor.advance(line.1));
        let mut duplicates = DuplicateFilter::new(&cursor);
        assert_eq!(duplicates.push(vec![line(2, "run 1")]), []);
        assert_eq!(duplicates.finish(), []);
        let mut duplicates = DuplicateFilter::new(&cursor);
        assert_eq!(duplicates.push(vec![line(2, "run 1"), line(3, "run 2")]), [line(3, "run 2")]);
    }

    #[test]
    fn cursors_are_ordered_by_lines_and_then_by_token() {
        let ascending = [
            "0 0 0 0",
            "0 0 0 0 9",
            "0 0 0 0 10",
            "5 0 1 f 10",
            "5 1 1 a 10",
            "5 1 1 a 10:20:3:f",
            "6 0 1 b 10",
        ];
        let cursors = ascending.map(|text| Cursor::parse(text).unwrap());

        for (index, cursor) in cursors.iter().enumerate() {
            for (other_index, other) in cursors.iter().enumerate() {
                assert_eq!(cursor.is_after(other), index > other_index, "{cursor:?} {other:?}");
            }
        }
    }

    proptest! {
        #[test]
        fn each_line_arrives_once_wherever_the_connection_breaks(
            steps in proptest::collection::vec(-400_000_000_i64..900_000_000, 1..40), break_at in 0_usize..40, chunk_size in 1_usize..7,
        ) {
            let mut time = 10 * NANOS;
            let all_lines: Vec<MarkedLine> = steps.iter().enumerate().map(|(n, step)| {
                time += step;
                line(time, &(n % 3).to_string())
            }).collect();
            let break_at = break_at.min(all_lines.len());
            let mut cursor = Cursor::default();
            all_lines[..break_at].iter().for_each(|line| cursor.advance(line.1));
            let cursor = Cursor::parse(&cursor.encode()).unwrap();
            let replayed: Vec<MarkedLine> = all_lines.iter().filter(|line| line.0.time >= cursor.since() * NANOS).cloned().collect();
            let mut duplicates = DuplicateFilter::new(&cursor);
            let mut received: Vec<MarkedLine> = replayed.chunks(chunk_size).flat_map(|lines| duplicates.push(lines.to_vec())).collect();
            received.extend(duplicates.finish());
            prop_assert_eq!(received, all_lines[break_at..].iter().filter(|line| line.0.time >= cursor.since() * NANOS).cloned().collect::<Vec<_>>());
        }
    }
}
