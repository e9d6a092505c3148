//! The arguments that the receivers share: encoding, record boundaries, trimming and retries.

use std::time::Duration;

use model::re2;
use regex::Regex;
use syntax::Block;
use tail::CodePage;

/// Splits the input at a pattern instead of at each newline. Set one of the two patterns.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "Multiline::check")]
pub struct Multiline {
    /// Regular expression that matches the start of a record. `^` and `$` match at line boundaries.
    pub line_start_pattern: String,
    /// Regular expression that matches the end of a record.
    pub line_end_pattern: String,
    /// Whether to remove the matched text from the record.
    pub omit_pattern: bool,
}

impl Multiline {
    /// Returns whether a pattern refers to CR, and so needs the original line endings.
    #[must_use]
    pub fn mentions_carriage_return(&self) -> bool {
        const SPELLINGS: [&str; 4] = ["\r", r"\r", r"\x0d", r"\x0D"];

        let patterns = [&self.line_start_pattern, &self.line_end_pattern];
        patterns.iter().any(|pattern| SPELLINGS.iter().any(|spelling| pattern.contains(spelling)))
    }

    fn check(&self) -> Result<(), String> {
        if self.line_start_pattern.is_empty() && self.line_end_pattern.is_empty() {
            return Err("set line_start_pattern or line_end_pattern, or remove the block".to_owned());
        }
        Splitter::new(Some(self)).map(drop)
    }
}

/// Whether more input can continue the last record of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InputEnd {
    /// An unterminated record is incomplete.
    Pending,
    /// The end of the text completes a record.
    Reached,
}

/// Finds the boundaries of records in decoded text.
#[derive(Clone, Debug)]
pub struct Splitter {
    boundary: Boundary,
    omits_pattern: bool,
}

#[derive(Clone, Debug)]
enum Boundary {
    Newline,
    Start(Regex),
    End(Regex),
}

impl Splitter {
    /// Compiles a `multiline` block. Without one, each line is a record.
    ///
    /// # Errors
    /// Returns an error if both patterns are set, or if a pattern is invalid.
    pub fn new(multiline: Option<&Multiline>) -> Result<Self, String> {
        let Some(multiline) = multiline else {
            return Ok(Self { boundary: Boundary::Newline, omits_pattern: false });
        };
        let compile = |name: &str, pattern: &str| -> Result<Regex, String> {
            let translation =
                re2::translate(&format!("(?m){pattern}")).map_err(|error| format!("{name}: {error}"))?;
            translation.compile().map_err(|error| format!("{name}: {error}"))
        };
        let boundary = match (multiline.line_start_pattern.as_str(), multiline.line_end_pattern.as_str()) {
            ("", "") => Boundary::Newline,
            (pattern, "") => Boundary::Start(compile("line_start_pattern", pattern)?),
            ("", pattern) => Boundary::End(compile("line_end_pattern", pattern)?),
            _ => return Err("set only one of line_start_pattern and line_end_pattern".to_owned()),
        };
        Ok(Self { boundary, omits_pattern: multiline.omit_pattern })
    }

    /// Returns the first record of `text` and the number of bytes that it consumes, which is never 0. Returns
    /// `None` if the record is incomplete.
    #[must_use]
    pub fn split<'a>(&self, text: &'a str, input_end: InputEnd) -> Option<(&'a str, usize)> {
        let mut start = 0;
        match &self.boundary {
            Boundary::Newline => {
                if let Some((line, _)) = text.split_once('\n') {
                    return Some((line.strip_suffix('\r').unwrap_or(line), line.len() + 1));
                }
            }
            Boundary::End(regex) => {
                if let Some(found) = regex.find_iter(text).find(|found| found.end() > 0) {
                    let end = if self.omits_pattern { found.start() } else { found.end() };
                    return Some((&text[..end], found.end()));
                }
            }
            Boundary::Start(regex) => {
                let mut matches = regex.find_iter(text);
                if let Some(first) = matches.next() {
                    if first.start() > 0 {
                        return Some((&text[..first.start()], first.start()));
                    }
                    if self.omits_pattern {
                        start = first.end();
                    }
                    if let Some(second) = matches.find(|found| found.start() > first.end()) {
                        return Some((&text[start..second.start()], second.start()));
                    }
                }
            }
        }
        (input_end == InputEnd::Reached && !text.is_empty()).then_some((&text[start..], text.len()))
    }
}

/// Selects the whitespace that is removed from each record.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Trim {
    /// Whether to keep whitespace at the start of a record.
    pub preserve_leading_whitespaces: bool,
    /// Whether to keep whitespace at the end of a record.
    pub preserve_trailing_whitespaces: bool,
}

impl Trim {
    /// Trims a record.
    #[must_use]
    pub fn apply<'a>(&self, mut record: &'a str) -> &'a str {
        const WHITESPACE: [char; 4] = [' ', '\t', '\r', '\n'];
        if !self.preserve_leading_whitespaces {
            record = record.trim_start_matches(WHITESPACE);
        }
        if !self.preserve_trailing_whitespaces {
            record = record.trim_end_matches(WHITESPACE);
        }
        record
    }
}

/// Has no effect. The receiver pauses while downstream queues are full, and exporters retry failed requests.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct RetryOnFailure {
    /// Has no effect.
    pub enabled: bool,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(1))]
    pub initial_interval: Duration,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(30))]
    pub max_interval: Duration,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(300))]
    pub max_elapsed_time: Duration,
}

/// The value of an `encoding` argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// `nop`: the body is the undecoded bytes.
    Binary,
    /// An encoding of the WHATWG Encoding Standard, such as UTF-8 or UTF-16.
    Standard(&'static tail::Encoding),
    /// A DOS code page.
    CodePage(CodePage),
}

impl Encoding {
    /// Looks up an encoding by name, ignoring case. An empty name is UTF-8.
    ///
    /// # Errors
    /// Returns an error if the encoding is unknown.
    pub fn for_name(name: &str) -> Result<Self, String> {
        let lowercase = name.to_ascii_lowercase();
        let label = match lowercase.as_str() {
            "nop" => return Ok(Self::Binary),
            "" | "utf-8-raw" | "utf8-raw" | "ascii" | "us-ascii" => "utf-8",
            "utf16" => "utf-16le",
            label => label,
        };
        let standard = tail::Encoding::for_label_no_replacement(label.as_bytes()).map(Self::Standard);
        standard.or_else(|| CodePage::for_name(name).map(Self::CodePage)).ok_or_else(|| {
            format!("unknown encoding {name:?}; use an IANA name such as \"utf-8\" or \"utf-16le\"")
        })
    }

    /// Decodes complete characters. Invalid bytes become U+FFFD, and [`Encoding::Binary`] is read as UTF-8.
    #[must_use]
    pub fn decode(self, bytes: &[u8]) -> String {
        match self {
            Self::Binary => String::from_utf8_lossy(bytes).into_owned(),
            Self::Standard(encoding) => encoding.decode_without_bom_handling(bytes).0.into_owned(),
            Self::CodePage(code_page) => code_page.decode(bytes),
        }
    }
}
