//! The parser for the line protocol
//! (<https://docs.influxdata.com/influxdb/v2/reference/syntax/line-protocol/>).

use std::collections::BTreeMap;

use otlp::encode::Number;

/// The maximum number of tags, and of fields, in a line. It bounds the memory of a parsed line.
const MAX_KEYS: usize = 10_000;

/// The value of a field.
#[derive(Debug, PartialEq)]
pub(super) enum Field {
    Number(Number),
    Text(String),
    /// Booleans do not become metrics, so the value is not kept.
    Bool,
}

/// A parsed line. The last of several tags or fields with the same key is kept.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Line {
    pub measurement: String,
    pub tags: BTreeMap<String, String>,
    pub fields: BTreeMap<String, Field>,
    /// The timestamp, in the precision of the request.
    pub timestamp: Option<i64>,
}

/// Reads the lines of a request body.
pub(super) struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    /// The offset up to which the text has been read before a rewind.
    rewound_from: usize,
}

impl<'a> Parser<'a> {
    pub fn new(text: &'a str) -> Self {
        Self { text, rest: text, rewound_from: 0 }
    }

    /// Returns the 1-based number of the current line. Takes linear time.
    pub fn line_number(&self) -> usize {
        self.text[..self.offset()].matches('\n').count() + 1
    }

    /// Returns the next line, skipping blank lines and comments.
    pub fn next_line(&mut self) -> Result<Option<Line>, &'static str> {
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n']);
            if !self.skip('#') {
                break;
            }
            self.take_until(&['\n']);
        }
        if self.rest.is_empty() {
            return Ok(None);
        }

        let start = self.offset();
        self.line().map(Some).inspect_err(|_| self.rewind(start))
    }

    fn offset(&self) -> usize {
        self.text.len() - self.rest.len()
    }

    /// Returns to the start of a malformed line. A string without an end, as in `"C:\"`, extends to a quote
    /// of a later line, and the lines in between must not be skipped with it.
    fn rewind(&mut self, start: usize) {
        // Reading the same text again and again would take quadratic time.
        if start >= self.rewound_from {
            self.rewound_from = self.offset();
            self.rest = &self.text[start..];
        }
    }

    fn line(&mut self) -> Result<Line, &'static str> {
        let mut line =
            Line { measurement: self.name(", ").ok_or("expected a measurement")?, ..Line::default() };
        while self.skip(',') {
            let key = self.key().ok_or("expected a tag as KEY=VALUE")?;
            line.tags.insert(key, self.name(",= ").ok_or("a tag has no value")?);
            if line.tags.len() > MAX_KEYS {
                return Err("the line has more than 10000 tags");
            }
        }
        if !self.skip_spaces() {
            return Err("expected a space and at least one field");
        }
        loop {
            let key = self.key().ok_or("expected a field as KEY=VALUE")?;
            line.fields.insert(key, self.field()?);
            if line.fields.len() > MAX_KEYS {
                return Err("the line has more than 10000 fields");
            }
            if !self.skip(',') {
                break;
            }
        }
        let is_separated = self.skip_spaces();
        let timestamp = self.take_until(&['\n']).trim_end_matches([' ', '\r']);
        if !timestamp.is_empty() {
            let parsed = timestamp.parse::<i64>().ok().filter(|_| is_separated);
            line.timestamp = Some(parsed.ok_or("expected an integer timestamp after the fields")?);
        }
        Ok(line)
    }

    /// Skips the rest of a line for which [`Parser::next_line`] has failed.
    pub fn skip_line(&mut self) {
        self.take_until(&['\n']);
    }

    fn skip(&mut self, character: char) -> bool {
        let Some(rest) = self.rest.strip_prefix(character) else { return false };
        self.rest = rest;
        true
    }

    fn skip_spaces(&mut self) -> bool {
        let has_space = self.rest.starts_with(' ');
        self.rest = self.rest.trim_start_matches(' ');
        has_space
    }

    fn take_until(&mut self, delimiters: &[char]) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(delimiters).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Reads a non-empty name up to one of `delimiters`. A backslash escapes only those characters.
    fn name(&mut self, delimiters: &str) -> Option<String> {
        let (mut name, mut characters) = (String::new(), self.rest.chars());
        while let Some(mut character) = characters.next() {
            if character.is_ascii_control() || delimiters.contains(character) {
                break;
            }
            if character == '\\' && characters.as_str().starts_with(|next: char| delimiters.contains(next)) {
                character = characters.next()?;
            }
            name.push(character);
            self.rest = characters.as_str();
        }
        (!name.is_empty()).then_some(name)
    }

    fn key(&mut self) -> Option<String> {
        let key = self.name(",= ")?;
        self.skip('=').then_some(key)
    }

    fn field(&mut self) -> Result<Field, &'static str> {
        if self.skip('"') {
            return self.string().map(Field::Text).ok_or("a string has no closing quote");
        }
        let text = self.take_until(&[',', ' ', '\r', '\n']);
        if matches!(text, "t" | "T" | "true" | "True" | "TRUE" | "f" | "F" | "false" | "False" | "FALSE") {
            return Ok(Field::Bool);
        }
        let number = if let Some(digits) = text.strip_suffix('i') {
            digits.parse().ok().map(Number::Int)
        } else if let Some(digits) = text.strip_suffix('u') {
            let unsigned = digits.parse::<u64>().ok();
            unsigned.map(|value| i64::try_from(value).map_or(Number::Double(value as f64), Number::Int))
        } else {
            text.parse::<f64>().ok().filter(|value| value.is_finite()).map(Number::Double)
        };
        number.map(Field::Number).ok_or("a field value is not a number, a boolean or a quoted string")
    }

    /// Reads the rest of a quoted string, which may span lines. Escape sequences are not decoded, because the
    /// only string that is used is a time.
    fn string(&mut self) -> Option<String> {
        let mut characters = self.rest.char_indices();
        loop {
            match characters.next()? {
                (_, '\\') => _ = characters.next(),
                (end, '"') => {
                    let text = &self.rest[..end];
                    let rest = &self.rest[end + 1..];

                    // Otherwise the quote opens a string of a later line, and this one has no end, as in
                    // `"C:\"`. The lines in between must not be skipped with it.
                    let ends_field = rest.is_empty() || rest.starts_with([',', ' ', '\r', '\n']);
                    if !ends_field && text.contains('\n') {
                        return None;
                    }

                    self.rest = rest;
                    return Some(text.to_owned());
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_escapes_and_all_field_types() {
        let mut parser =
            Parser::new("# c\n\nm\\ 1,k\\==a\\,b\\c f=-1.5,i=2i,u=3u,b=t,s=\"a\n\\\" b\"  7\r\nn v=1");
        let line = parser.next_line().unwrap().unwrap();
        assert_eq!((line.measurement.as_str(), line.tags["k="].as_str()), ("m 1", "a,b\\c"));
        assert_eq!(line.timestamp, Some(7));
        for (key, value) in [("f", Number::Double(-1.5)), ("i", Number::Int(2)), ("u", Number::Int(3))] {
            assert_eq!(line.fields[key], Field::Number(value));
        }
        assert_eq!(line.fields["b"], Field::Bool);
        assert_eq!(parser.next_line().unwrap().unwrap().timestamp, None);
        assert_eq!(parser.next_line(), Ok(None));
    }

    #[test]
    fn string_without_an_end_costs_only_its_line() {
        let mut parser = Parser::new("disk path=\"C:\\\"\na v=1\nb s=\"x\"\n");

        assert_eq!(parser.next_line(), Err("a string has no closing quote"));
        parser.skip_line();

        for measurement in ["a", "b"] {
            assert_eq!(parser.next_line().unwrap().unwrap().measurement, measurement);
        }
    }

    #[test]
    fn string_without_an_end_does_not_extend_to_a_later_string_with_a_delimiter() {
        for string in [" x", ",x"] {
            let text = format!("disk path=\"C:\\\"\na v=1\nb s=\"{string}\"\n");
            let mut parser = Parser::new(&text);

            parser.next_line().unwrap_err();
            assert_eq!(parser.line_number(), 1);
            parser.skip_line();

            for measurement in ["a", "b"] {
                assert_eq!(parser.next_line().unwrap().unwrap().measurement, measurement);
            }
        }
    }

    #[test]
    fn rejects_malformed_lines() {
        for text in
            ["m", "m,t v=1", "m,t= v=1", "m v=", "m v=NaN", "m v=1 x", "m v=\"a", "m v=1,", "m v=\"a\"1"]
        {
            assert!(Parser::new(text).next_line().is_err(), "{text}");
        }
    }
}
