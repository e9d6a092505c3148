//! Formats times for `FormatTime`, by translating the `%` directives into those of `jiff`.

use go_compat::time::Time;
use jiff::fmt::strtime;
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};

use crate::error::RunError;

/// A compiled format.
#[derive(Debug)]
pub(super) struct TimeFormat(Vec<Piece>);

/// A part of a format. `jiff` writes fractions and offsets differently from Go.
#[derive(Debug)]
enum Piece {
    /// Literal text and `jiff` directives.
    Strftime(String),
    /// An element of a Go layout.
    Layout(String),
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
                    Piece::Layout(format!("{separator}{}", "9".repeat(digits)))
                }
                'Z' => Piece::Abbreviation,
                'z' => Piece::Layout("Z0700".to_owned()),
                'w' => Piece::Layout("-070000".to_owned()),
                'i' => Piece::Layout("-07".to_owned()),
                'j' => Piece::Layout("-07:00".to_owned()),
                'k' => Piece::Layout("-07:00:00".to_owned()),
                _ => return Err(format!("unknown time format directive `%{letter}`")),
            };
            pieces.extend([Piece::Strftime(std::mem::take(&mut text)), piece]);
        }
        pieces.push(Piece::Strftime(text));
        Ok(Self(pieces))
    }

    /// Formats a time.
    pub(super) fn write(&self, time: Timestamp, zone: &TimeZone) -> Result<String, RunError> {
        let zoned = ZonedDateTime::new(time, zone.clone());
        let render =
            |format: &str| strtime::format(format, &zoned).map_err(|error| RunError::from(error.to_string()));
        let time = Time::new(time, zone);

        let mut out = String::new();
        for piece in &self.0 {
            match piece {
                Piece::Strftime(format) => out.push_str(&render(format)?),
                Piece::Layout(layout) => out.push_str(&time.format(layout)),
                Piece::Abbreviation if time.offset == Offset::UTC || zone.to_fixed_offset().is_err() => {
                    out.push_str(&render("%Z")?);
                }
                Piece::Abbreviation => out.push_str(&time.format("-0700")),
            }
        }
        Ok(out)
    }
}
