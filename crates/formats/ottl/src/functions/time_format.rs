//! Formats times for `FormatTime`, by translating the `%` directives into those of `jiff`.

use jiff::fmt::strtime;
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, Zoned};

use crate::error::RunError;

/// A compiled format.
#[derive(Debug)]
pub(super) struct TimeFormat(Vec<Piece>);

/// A part of a format. `jiff` writes fractions and offsets differently from Go.
#[derive(Debug)]
enum Piece {
    /// Literal text and `jiff` directives.
    Strftime(String),
    /// Up to `digits` fractional digits after the separator, or nothing at a whole second.
    Fraction { separator: char, digits: usize },
    /// The first `fields` of the hours, minutes and seconds of the offset.
    Offset { fields: usize, separator: &'static str },
    /// `Z` for UTC, and otherwise an offset such as `-0700`.
    OffsetOrZ,
    /// The abbreviation of the zone, or its offset if it has none.
    Abbreviation,
}

/// The directives that have a `jiff` equivalent.
const DIRECTIVES: &[(char, &str)] = &[
    ('Y', "%Y"),
    ('y', "%y"),
    ('m', "%m"),
    ('o', "%_m"),
    ('q', "%-m"),
    ('b', "%b"),
    ('h', "%b"),
    ('B', "%B"),
    ('d', "%d"),
    ('e', "%e"),
    ('g', "%-d"),
    ('a', "%a"),
    ('A', "%A"),
    ('H', "%H"),
    ('l', "%-I"),
    ('I', "%I"),
    ('p', "%p"),
    ('P', "%P"),
    ('M', "%M"),
    ('S', "%S"),
    ('D', "%m/%d/%Y"),
    ('x', "%m/%d/%Y"),
    ('F', "%Y-%m-%d"),
    ('T', "%H:%M:%S"),
    ('X', "%H:%M:%S"),
    ('r', "%I:%M:%S %P"),
    ('R', "%H:%M"),
    ('n', "\n"),
    ('t', "\t"),
    ('%', "%%"),
    ('c', "%a %b %d %H:%M:%S %Y"),
];

impl TimeFormat {
    pub(super) fn new(format: &str) -> Result<Self, String> {
        if format.is_empty() {
            return Err("expected a format, such as \"%Y-%m-%dT%H:%M:%SZ\"".to_owned());
        }
        let (mut pieces, mut text) = (Vec::new(), String::new());
        let mut characters = format.chars();
        while let Some(character) = characters.next() {
            if character != '%' {
                text.push(character);
                continue;
            }
            let letter = characters.next().unwrap_or_default();
            if let Some((_, directive)) = DIRECTIVES.iter().find(|(candidate, _)| *candidate == letter) {
                text.push_str(directive);
                continue;
            }
            let piece = match letter {
                'L' | 'f' | 's' => {
                    let Some(separator @ ('.' | ',')) = text.pop() else {
                        return Err(format!("`%{letter}` must follow a dot or a comma"));
                    };
                    let digits = match letter {
                        'L' => 3,
                        'f' => 6,
                        _ => 9,
                    };
                    Piece::Fraction { separator, digits }
                }
                'Z' => Piece::Abbreviation,
                'z' => Piece::OffsetOrZ,
                'w' => Piece::Offset { fields: 3, separator: "" },
                'i' => Piece::Offset { fields: 1, separator: "" },
                'j' => Piece::Offset { fields: 2, separator: ":" },
                'k' => Piece::Offset { fields: 3, separator: ":" },
                _ => return Err(format!("unknown time format directive `%{letter}`")),
            };
            pieces.extend([Piece::Strftime(std::mem::take(&mut text)), piece]);
        }
        pieces.push(Piece::Strftime(text));
        Ok(Self(pieces))
    }

    /// Formats a time.
    pub(super) fn write(&self, time: Timestamp, zone: &TimeZone) -> Result<String, RunError> {
        let zoned = Zoned::new(time, zone.clone());
        let render =
            |format: &str| strtime::format(format, &zoned).map_err(|error| RunError::from(error.to_string()));
        let (offset, mut out) = (zoned.offset(), String::new());
        for piece in &self.0 {
            match piece {
                Piece::Strftime(format) => out.push_str(&render(format)?),
                Piece::Fraction { separator, digits } => {
                    let nanos = format!("{:09}", zoned.subsec_nanosecond());
                    let fraction = nanos[..*digits].trim_end_matches('0');
                    if !fraction.is_empty() {
                        out.push(*separator);
                        out.push_str(fraction);
                    }
                }
                Piece::Offset { fields, separator } => write_offset(offset, *fields, separator, &mut out),
                Piece::OffsetOrZ if offset == Offset::UTC => out.push('Z'),
                Piece::Abbreviation if offset == Offset::UTC || zone.to_fixed_offset().is_err() => {
                    out.push_str(&render("%Z")?);
                }
                Piece::OffsetOrZ | Piece::Abbreviation => write_offset(offset, 2, "", &mut out),
            }
        }
        Ok(out)
    }
}

fn write_offset(offset: Offset, fields: usize, separator: &str, out: &mut String) {
    let seconds = offset.seconds().unsigned_abs();
    let parts = [seconds / 3600, seconds / 60 % 60, seconds % 60].map(|part| format!("{part:02}"));
    out.push(if offset.seconds() < 0 { '-' } else { '+' });
    out.push_str(&parts[..fields].join(separator));
}
