//! `stage.luhn`: redacts numbers with a valid Luhn check digit, such as credit card numbers.

use ::regex::Regex;
use syntax::Block;

use super::regex::compile;
use super::row::{Row, Value};
use super::stage::Edit;

/// Redacts numbers that pass the Luhn check, such as credit card numbers.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Luhn::check")]
pub struct Luhn {
    /// Text that replaces each matching number.
    #[syntax(default = "**REDACTED**".to_owned())]
    pub replacement: String,
    /// Name of the extracted value to read instead of the line. The redacted result replaces the line. If the
    /// value is a matching JSON number, the numbers in the line are redacted instead.
    pub source: Option<String>,
    /// Minimum number of digits of a number to redact.
    #[syntax(default = 13)]
    pub min_length: i64,
    /// Characters that may separate the digits of a number, such as `" -"`.
    pub delimiters: String,
    /// RE2 expression for text to exempt. Numbers inside a match are not redacted.
    pub skip_regex: String,
}

impl Luhn {
    fn check(&self) -> Result<(), String> {
        self.build().map(drop)
    }

    pub(super) fn build(&self) -> Result<LuhnStage, String> {
        if self.source.as_deref() == Some("") {
            return Err("source must not be empty".to_owned());
        }
        let skip_regex = (!self.skip_regex.is_empty()).then(|| compile(&self.skip_regex)).transpose()?;
        let mut block = self.clone();
        if block.replacement.is_empty() {
            "**REDACTED**".clone_into(&mut block.replacement);
        }
        if block.min_length < 1 {
            block.min_length = 13;
        }
        Ok(LuhnStage { block, skip_regex })
    }
}

pub(super) struct LuhnStage {
    block: Luhn,
    skip_regex: Option<Regex>,
}

impl Edit for LuhnStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        if let Some(input) = row.input(self.block.source.as_deref()) {
            let redacted = self.redact(&input);
            let source = self.block.source.as_deref().and_then(|name| row.value(name));
            if self.block.source.is_none() || matches!(source, Some(Value::Text(_))) {
                row.line = redacted.map_or(input, Into::into);
            } else if redacted.is_some()
                && let Some(line) = self.redact(&row.line)
            {
                // Alloy ignores a source that is not a string, so the rest of the line must be kept.
                row.line = line.into();
            }
        }
        true
    }
}

impl LuhnStage {
    /// Returns the redacted text, or `None` if there is nothing to redact.
    fn redact(&self, text: &str) -> Option<String> {
        let mut redacted = String::new();
        let mut copied_until = 0;
        let mut rest = text.char_indices().peekable();
        while let Some((start, first)) = rest.next() {
            if !first.is_ascii_digit() {
                continue;
            }
            let (mut digits, mut end) = (String::from(first), start + 1);
            while let Some((at, next)) =
                rest.next_if(|(_, next)| next.is_ascii_digit() || self.block.delimiters.contains(*next))
            {
                if next.is_ascii_digit() {
                    digits.push(next);
                    end = at + 1;
                }
            }
            if digits.len() as i64 >= self.block.min_length
                && is_valid(&digits)
                && !self.is_skipped(text, start, end)
            {
                redacted.push_str(&text[copied_until..start]);
                redacted.push_str(&self.block.replacement);
                copied_until = end;
            }
        }
        (copied_until > 0).then(|| redacted + &text[copied_until..])
    }

    fn is_skipped(&self, text: &str, start: usize, end: usize) -> bool {
        let mut matches = self.skip_regex.iter().flat_map(|skip_regex| skip_regex.find_iter(text));
        matches.any(|matched| matched.start() <= start && end <= matched.end())
    }
}

/// Verifies the check digit. As in Alloy, numbers that do not fit in an `i64` are invalid.
fn is_valid(digits: &str) -> bool {
    let digit = |(position, digit): (usize, u8)| {
        let digit = u32::from(digit - b'0') * (1 + position as u32 % 2);
        digit / 10 + digit % 10
    };
    digits.parse::<i64>().is_ok() && digits.bytes().rev().enumerate().map(digit).sum::<u32>() % 10 == 0
}

#[cfg(test)]
mod tests {
    use crate::testing::run;

    #[test]
    fn credit_card_numbers_are_redacted() {
        let lines = [
            "card 4539148803436467, order 4539148803436468",
            "4539-1488-0343-6467 x",
            "id=4539148803436467",
            "short 18",
        ];
        assert_eq!(
            run("stage.luhn {}", &lines).lines()[..2],
            ["card **REDACTED**, order 4539148803436468", lines[1]]
        );
        let out = run(
            "stage.luhn {\ndelimiters = \"-\"\nskip_regex = \"id=\\\\d+\"\nreplacement = \"X\"\nmin_length = 2\n}",
            &lines,
        );
        assert_eq!(out.lines(), ["card X, order 4539148803436468", "X x", "id=4539148803436467", "short X"]);
    }
}
