//! Parses a JSON list of target groups as it arrives. Only the current groups are buffered, and a group whose
//! text is unchanged since the previous document reuses its targets.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use component::Target;
use memory::{Budget, Reservation};
use serde_json::value::RawValue;
use xxhash_rust::xxh3::xxh3_128;

use crate::groups::{Group, RawGroups, from_json};

/// The maximum decoded size of a document. The memory budget usually limits the targets first.
pub const MAX_DOCUMENT_BYTES: usize = 1 << 30;

/// The number of buffered bytes at which parsing starts.
const BATCH_BYTES: usize = 256 << 10;
/// The approximate memory of a new target, without the label values of its group.
const NEW_TARGET_BYTES: usize = 256;
/// The memory of a group in the index, while that doubles.
const GROUP_BYTES: usize = 112;

/// The targets of a document.
#[derive(Debug, Default)]
pub struct Document {
    targets: Vec<Target>,
    /// The targets of each group, by the hash of the group's text.
    groups: HashMap<u128, Range<usize>>,
}

impl Document {
    /// Returns the targets in document order.
    #[must_use]
    pub fn targets(&self) -> &[Target] {
        &self.targets
    }
}

impl From<Vec<Target>> for Document {
    fn from(targets: Vec<Target>) -> Self {
        Self { targets, groups: HashMap::new() }
    }
}

/// The syntactic position at the start of the buffer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Start,
    AfterBracket,
    AfterComma,
    AfterGroup,
    End,
    /// The document does not start like a list in UTF-8, and is parsed as a whole.
    Unstreamed,
}

impl State {
    /// Returns a short JSON text that ends in this state.
    fn prefix(self) -> &'static str {
        match self {
            Self::Start | Self::Unstreamed => "",
            Self::AfterBracket => "[",
            Self::AfterComma => "[{},",
            Self::AfterGroup => "[{}",
            Self::End => "[]",
        }
    }
}

/// A streaming parser with the same results as [`from_json`].
pub struct JsonParser<'a> {
    meta: (&'a str, &'a str),
    previous: Arc<Document>,
    document: Document,
    group_count: usize,
    state: State,
    buffer: Vec<u8>,
    /// The buffer length at which to parse again. It doubles while a group is incomplete, which keeps the
    /// cost of a large group linear.
    parse_at: usize,
    /// The number of line breaks before the buffer, and of bytes after the last one.
    position: (usize, usize),
    target_bytes: usize,
    /// Covers the buffer and the targets.
    reservation: Reservation,
}

/// Whether the buffer contains the end of the body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BodyEnd {
    Pending,
    Reached,
}

impl<'a> JsonParser<'a> {
    /// Creates a parser that adds the label `meta` to each target. `previous` must have the same `meta`.
    ///
    /// # Errors
    /// Fails if the budget rejects the reservation.
    pub fn new(
        meta: (&'a str, &'a str),
        previous: Arc<Document>,
        budget: &'static Budget,
    ) -> Result<Self, String> {
        Ok(Self {
            meta,
            previous,
            document: Document::default(),
            group_count: 0,
            state: State::Start,
            buffer: Vec::new(),
            parse_at: BATCH_BYTES,
            position: (0, 0),
            target_bytes: 0,
            reservation: budget.reserve(0).map_err(|error| error.to_string())?,
        })
    }

    /// Parses the next part of the document.
    ///
    /// # Errors
    /// Fails if the document is invalid or exceeds the memory budget.
    pub fn write(&mut self, data: &[u8]) -> Result<(), String> {
        self.reserve(self.buffer.len() + data.len())?;
        self.buffer.extend_from_slice(data);
        if self.buffer.len() >= self.parse_at {
            self.parse_buffer(BodyEnd::Pending)?;
            self.parse_at = BATCH_BYTES.max(2 * self.buffer.len());
        }
        Ok(())
    }

    /// Parses the rest of the document.
    ///
    /// # Errors
    /// Fails if the document is invalid or exceeds the memory budget.
    pub fn finish(mut self) -> Result<Document, String> {
        self.parse_buffer(BodyEnd::Reached)?;
        match self.state {
            State::End => Ok(self.document),
            State::Start | State::Unstreamed => {
                // The decoded text and the targets are each about as large as the buffer.
                self.reserve(3 * self.buffer.len())?;
                from_json(&self.buffer, self.meta).map(Document::from)
            }
            _ => Err(self.syntax_error(&[])),
        }
    }

    fn reserve(&mut self, buffer_bytes: usize) -> Result<(), String> {
        self.reservation.resize(buffer_bytes + self.target_bytes).map_err(|error| error.to_string())
    }

    /// Parses and removes the complete groups in the buffer.
    fn parse_buffer(&mut self, end: BodyEnd) -> Result<(), String> {
        if self.state == State::Start && !self.buffer.trim_ascii_start().starts_with(b"[") {
            self.state = State::Unstreamed;
        }
        if self.state == State::Unstreamed {
            return Ok(());
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        let mut parsed = 0;
        while let Some(length) = self.parse_token(&buffer[parsed..], end, buffer.len())? {
            self.advance(&buffer[parsed..parsed + length]);
            parsed += length;
        }
        buffer.drain(..parsed);
        self.buffer = buffer;
        Ok(())
    }

    /// Parses a group or a single byte, and returns its length. Returns `None` if more data is needed.
    fn parse_token(
        &mut self,
        rest: &[u8],
        end: BodyEnd,
        buffer_bytes: usize,
    ) -> Result<Option<usize>, String> {
        let Some(&first) = rest.first() else { return Ok(None) };
        self.state = match (self.state, first) {
            (state, b' ' | b'\t' | b'\r' | b'\n') => state,
            (State::Start, b'[') => State::AfterBracket,
            (State::AfterBracket | State::AfterGroup, b']') => State::End,
            (State::AfterGroup, b',') => State::AfterComma,
            (State::AfterBracket | State::AfterComma, _) => {
                let text = match serde_json::Deserializer::from_slice(rest).into_iter::<&RawValue>().next() {
                    Some(Ok(group)) => group.get(),
                    Some(Err(error)) if error.is_eof() && end == BodyEnd::Pending => return Ok(None),
                    _ => return Err(self.syntax_error(rest)),
                };
                self.add_group(text, buffer_bytes)?;
                self.state = State::AfterGroup;
                return Ok(Some(text.len()));
            }
            _ => return Err(self.syntax_error(rest)),
        };
        Ok(Some(1))
    }

    fn add_group(&mut self, text: &str, buffer_bytes: usize) -> Result<(), String> {
        self.group_count += 1;
        self.target_bytes += GROUP_BYTES;
        let (hash, start) = (xxh3_128(text.as_bytes()), self.document.targets.len());
        if let Some(range) = self.previous.groups.get(&hash).cloned() {
            self.target_bytes += range.len() * size_of::<Target>();
            self.reserve(buffer_bytes)?;
            self.document.targets.extend_from_slice(&self.previous.targets[range]);
        } else {
            let group = serde_json::from_str(text).map_err(|_| self.syntax_error(text.as_bytes()))?;
            let group = Group::validate(group, self.group_count)?;
            self.target_bytes += group.value_bytes() + group.target_count() * NEW_TARGET_BYTES;
            self.reserve(buffer_bytes)?;
            component::discovery::admit_targets(self.previous.targets.len(), start + group.target_count())?;
            group.append_targets(self.meta, &mut self.document.targets);
        }
        if self.document.targets.len() > start {
            self.document.groups.insert(hash, start..self.document.targets.len());
        }
        Ok(())
    }

    fn advance(&mut self, parsed: &[u8]) {
        let (lines, column) = self.position;
        // The check is much faster than counting, and large documents are rarely indented.
        self.position = if parsed.contains(&b'\n') {
            let mut parts = parsed.rsplit(|byte| *byte == b'\n');
            let last_line = parts.next().unwrap_or_default();
            (lines + parts.count(), last_line.len())
        } else {
            (lines, column + parsed.len())
        };
    }

    /// Describes the error in `rest`, the text at the current position, with its place in the document.
    fn syntax_error(&self, rest: &[u8]) -> String {
        let prefix = self.state.prefix();
        let Err(error) = serde_json::from_slice::<RawGroups>(&[prefix.as_bytes(), rest].concat()) else {
            return "invalid JSON".to_owned();
        };
        let message = error.to_string();
        let Some((cause, _)) = message.rsplit_once(" at line ") else { return message };
        let (lines, column) = self.position;
        let column = if error.line() == 1 {
            (column + error.column()).saturating_sub(prefix.len())
        } else {
            error.column()
        };
        format!("{cause} at line {} column {column}", lines + error.line())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const META: (&str, &str) = ("__meta_x", "y");

    /// Parses after every `step` bytes.
    fn parse(text: &[u8], step: usize, previous: Arc<Document>) -> Result<Document, String> {
        let mut parser = JsonParser::new(META, previous, memory::budget())?;
        for part in text.chunks(step) {
            parser.parse_at = 2;
            parser.write(part)?;
        }
        parser.finish()
    }

    fn group(number: usize) -> String {
        format!(
            "{{\"targets\": [\"a:{number}\", \"b:1\"],\n \"labels\": {{\"text\": \"}}],\\\"é{number}\"}}}}"
        )
    }

    fn list(numbers: impl IntoIterator<Item = usize>) -> String {
        format!("[{}]\n", numbers.into_iter().map(group).collect::<Vec<_>>().join(",\n"))
    }

    #[test]
    fn results_and_errors_equal_those_of_the_whole_document() {
        let first = group(1);
        let mut texts = ["", "null", " [ ] ", "{}", "[", "[] x", "\u{feff}[{}]"].map(str::to_owned).to_vec();
        for end in ["]", ", null]", ", {\"target\": []}]", " {}]", ",\n{\"labels\":\n{\"a\": 1}}]", ", {", ""]
        {
            texts.push(format!("\n [{first}{end}"));
        }
        for text in texts {
            for step in [1, 7, 1000] {
                let streamed = parse(text.as_bytes(), step, Arc::default()).map(|document| document.targets);
                assert_eq!(streamed, from_json(text.as_bytes(), META), "{text}");
            }
        }
        let utf16: Vec<u8> =
            format!("\u{feff}{}", list([1])).encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(
            parse(&utf16, 7, Arc::default()).map(|document| document.targets),
            from_json(&utf16, META)
        );
    }

    #[test]
    fn only_changed_groups_are_converted() {
        let before = Arc::new(parse(list(0..100).as_bytes(), 4096, Arc::default()).unwrap());
        let after = parse(list(1..101).as_bytes(), 4096, before.clone()).unwrap();
        let address = |target: &Target| target.0.get("__address__").unwrap().as_ptr();
        let known: Vec<*const u8> = before.targets.iter().map(address).collect();
        assert_eq!(after.targets.iter().filter(|target| !known.contains(&address(target))).count(), 2);
    }

    #[test]
    fn budget_limits_the_targets_but_not_the_document_size() {
        static BUDGET: Budget = Budget::new(2 << 20);
        let mut parser = JsonParser::new(META, Arc::default(), &BUDGET).unwrap();
        parser.write(b"[").unwrap();
        let padded = format!("{{\"targets\": [\"a:1\"]{}}},", " ".repeat(30_000));
        for _ in 0..100 {
            parser.write(padded.as_bytes()).unwrap();
        }
        parser.write(format!("{{\"targets\": [{}\"a:1\"]}}]", "\"a:1\",".repeat(10_000)).as_bytes()).ok();
        assert!(parser.finish().is_err());
        assert!(BUDGET.reserve(1 << 19).is_ok(), "the reservation is released");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn incremental_result_equals_full_parse(
            documents in prop::collection::vec(
                (prop::collection::vec(0..12_usize, 0..12), 1..200_usize),
                1..6,
            ),
        ) {
            let mut previous: Arc<Document> = Arc::default();
            for (numbers, step) in documents {
                let text = list(numbers);
                previous = Arc::new(parse(text.as_bytes(), step, previous).unwrap());
                prop_assert_eq!(previous.targets.clone(), from_json(text.as_bytes(), META).unwrap());
            }
        }
    }
}
