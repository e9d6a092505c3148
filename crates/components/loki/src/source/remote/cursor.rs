//! Resumes a log that the server can seek only by second, not by line.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Line;

const NANOS: i64 = 1_000_000_000;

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
    /// The server's own position token, if it supports one. It overrides the other fields.
    pub token: Box<str>,
}

impl Cursor {
    /// The second from which to request the log.
    #[must_use]
    pub fn since(&self) -> i64 {
        if self.second == 0 { 0 } else { self.second.saturating_sub(1) }
    }

    /// The second of the newest line, if the cursor follows a line.
    #[must_use]
    pub fn newest_second(&self) -> Option<i64> {
        (self.line_counts[1] > 0).then_some(self.second)
    }

    /// Whether a cursor after a line of the time `newest` requests a line of the time `earlier` again.
    #[must_use]
    pub fn rereads(newest: i64, earlier: i64) -> bool {
        newest.div_euclid(NANOS) - earlier.div_euclid(NANOS) <= 1
    }

    /// Creates a cursor at the start of a second, without skipping any of its lines.
    #[must_use]
    pub fn at(second: i64) -> Self {
        Self { second: second + 1, ..Self::default() }
    }

    /// Records a forwarded line.
    pub fn advance(&mut self, line: &Line) {
        let second = line.time.div_euclid(NANOS);
        if second > self.second {
            let previous_count = if second == self.second + 1 { self.line_counts[1] } else { 0 };
            self.line_counts = [previous_count, 0];
            self.second = second;
        }
        match self.second - second {
            0 => self.line_counts[1] += 1,
            1 => self.line_counts[0] += 1,
            _ => return, // too old to be requested again
        }
        self.last_line_hash = hash(line);
    }

    /// Whether this cursor is further in a log than `other`.
    #[must_use]
    pub fn is_after(&self, other: &Self) -> bool {
        self.progress() > other.progress()
    }

    /// Returns values that only grow while a log is read. The tokens of clustered sources start with numbers
    /// that also grow, and they advance without lines too.
    fn progress(&self) -> (i64, u64, Vec<u64>) {
        let lines = self.line_counts.iter().copied().map(u64::from).sum();
        let token = self.token.split(':').map_while(|number| number.parse().ok()).collect();

        (self.second, lines, token)
    }

    /// Creates a cursor from a server's position token.
    #[must_use]
    pub fn from_token(token: &str) -> Self {
        Self { token: token.into(), ..Self::default() }
    }

    /// Serializes the cursor for storage and handover.
    #[must_use]
    pub fn encode(&self) -> String {
        let Self { second, line_counts: [previous_count, current_count], last_line_hash, token } = self;
        format!("{second} {previous_count} {current_count} {last_line_hash:x} {token}").trim_end().to_owned()
    }

    /// Parses a serialized cursor.
    #[must_use]
    pub fn parse(token: &str) -> Option<Self> {
        let mut words = token.splitn(5, ' ');
        Some(Self {
            second: words.next()?.parse().ok()?,
            line_counts: [words.next()?.parse().ok()?, words.next()?.parse().ok()?],
            last_line_hash: u64::from_str_radix(words.next()?, 16).ok()?,
            token: words.next().unwrap_or_default().into(),
        })
    }
}

/// Hashes a line. The hash is persisted, so it must be stable across versions.
fn hash(line: &Line) -> u64 {
    xxh3_64_with_seed(line.text.as_bytes(), line.time.cast_unsigned() ^ line.stream as u64)
}

/// Skips already forwarded lines after a log is reopened.
#[derive(Debug)]
pub(crate) struct DuplicateFilter {
    /// The number of lines expected to repeat.
    expected: usize,
    last_line_hash: u64,
    /// The buffered lines, or `None` once skipping has finished.
    buffered: Option<Vec<Line>>,
}

impl DuplicateFilter {
    pub fn new(cursor: &Cursor) -> Self {
        let expected =
            if cursor.token.is_empty() { cursor.line_counts.iter().sum::<u32>() as usize } else { 0 };
        Self { expected, last_line_hash: cursor.last_line_hash, buffered: (expected > 0).then(Vec::new) }
    }

    /// Whether buffered lines are still waiting to be classified as duplicate or new.
    pub fn is_buffering(&self) -> bool {
        self.buffered.as_ref().is_some_and(|buffered| !buffered.is_empty())
    }

    /// Adds lines, and returns those known to be new.
    pub fn push(&mut self, lines: Vec<Line>) -> Vec<Line> {
        let Some(buffered) = &mut self.buffered else { return lines };
        buffered.extend(lines);
        if buffered.len() < self.expected {
            return Vec::new();
        }
        self.finish()
    }

    /// Stops waiting for known lines, and returns the held lines that follow the last known one. Fewer known
    /// lines than expected arrive if the server has dropped the earlier ones, such as those of an older run
    /// of a container.
    pub fn finish(&mut self) -> Vec<Line> {
        let mut buffered = self.buffered.take().unwrap_or_default();
        if let Some(last_line_hash) =
            buffered.iter().take(self.expected).rposition(|line| hash(line) == self.last_line_hash)
        {
            buffered.drain(..=last_line_hash);
        }
        buffered
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn line(time: i64, text: &str) -> Line {
        Line { time, text: text.to_owned(), stream: 0 }
    }

    #[test]
    fn truncated_log_is_forwarded_in_full() {
        let mut cursor = Cursor::default();
        [line(1, "a"), line(2, "b")].iter().for_each(|line| cursor.advance(line));
        let mut duplicates = DuplicateFilter::new(&cursor);
        assert_eq!(duplicates.push(vec![line(3, "c")]), []);
        assert_eq!(duplicates.finish(), [line(3, "c")]);
        let mut duplicates = DuplicateFilter::new(&cursor);
        assert_eq!(duplicates.push(vec![line(3, "c"), line(4, "d"), line(5, "e")]).len(), 3);
    }

    #[test]
    fn duplicates_are_skipped_when_server_dropped_earlier_lines() {
        let mut cursor = Cursor::default();
        [line(1, "run 0"), line(2, "run 1")].iter().for_each(|line| cursor.advance(line));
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
            let all_lines: Vec<Line> = steps.iter().enumerate().map(|(n, step)| {
                time += step;
                line(time, &(n % 3).to_string())
            }).collect();
            let break_at = break_at.min(all_lines.len());
            let mut cursor = Cursor::default();
            all_lines[..break_at].iter().for_each(|line| cursor.advance(line));
            let cursor = Cursor::parse(&cursor.encode()).unwrap();
            let replayed: Vec<Line> = all_lines.iter().filter(|line| line.time >= cursor.since() * NANOS).cloned().collect();
            let mut duplicates = DuplicateFilter::new(&cursor);
            let mut received: Vec<Line> = replayed.chunks(chunk_size).flat_map(|lines| duplicates.push(lines.to_vec())).collect();
            received.extend(duplicates.finish());
            prop_assert_eq!(received, all_lines[break_at..].iter().filter(|line| line.time >= cursor.since() * NANOS).cloned().collect::<Vec<_>>());
        }
    }
}
