//! Formats times for `FormatTime`, by translating the `%` directives into those of `jiff`.

use jiff::fmt::strtime;
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, Unit, Zoned};

use crate::error::RunError;

/// A compiled format.
#[derive(Debug)]
pub(super) struct TimeFormat {
    /// The output format for UTC, whose offset is written as `Z`. `zoned_format` is for all other zones.
    utc_format: String,
    zoned_format: String,
    /// The precision of fractional seconds.
    fraction: Unit,
}

/// A placeholder for `%w`, an offset such as `-070000`, which `jiff` has no directive for.
const COMPACT_OFFSET: &str = "\u{1}";

/// The directives and their `jiff` equivalents.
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
    ('L', "%f"),
    ('f', "%f"),
    ('s', "%f"),
    ('Z', "%Z"),
    ('z', "%z"),
    ('w', COMPACT_OFFSET),
    ('i', "%:::z"),
    ('j', "%:z"),
    ('k', "%::z"),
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
        let (mut zoned_format, mut fraction) = (String::new(), Unit::Nanosecond);
        let mut characters = format.chars();
        while let Some(character) = characters.next() {
            if character != '%' {
                zoned_format.push(character);
                continue;
            }
            let letter = characters.next().unwrap_or_default();
            let Some((_, directive)) = DIRECTIVES.iter().find(|(candidate, _)| *candidate == letter) else {
                return Err(format!("unknown time format directive `%{letter}`"));
            };
            if let 'L' | 'f' | 's' = letter {
                match zoned_format.pop() {
                    Some('.') => zoned_format.push_str("%.f"),
                    Some(',') => zoned_format.push_str(",%f"),
                    _ => return Err(format!("`%{letter}` must follow a dot or a comma")),
                }
                fraction = match letter {
                    'L' => Unit::Millisecond,
                    'f' => Unit::Microsecond,
                    _ => Unit::Nanosecond,
                };
                continue;
            }
            zoned_format.push_str(directive);
        }
        let utc_format = zoned_format.replace("%:::z", "+00").replace("%z", "Z");
        Ok(Self { utc_format, zoned_format, fraction })
    }

    /// Formats a time.
    pub(super) fn write(&self, time: Timestamp, zone: &TimeZone) -> Result<String, RunError> {
        let nanos = match self.fraction {
            Unit::Millisecond => 1_000_000,
            Unit::Microsecond => 1000,
            _ => 1,
        };
        let excess_nanos = time.as_nanosecond().rem_euclid(nanos);
        let time = Timestamp::from_nanosecond(time.as_nanosecond() - excess_nanos).unwrap_or(time);
        let zoned = Zoned::new(time, zone.clone());
        let format = if zoned.offset() == Offset::UTC { &self.utc_format } else { &self.zoned_format };
        let render =
            |format: &str| strtime::format(format, &zoned).map_err(|error| RunError::from(error.to_string()));
        let text = render(format)?;
        if !format.contains(COMPACT_OFFSET) {
            return Ok(text);
        }
        Ok(text.replace(COMPACT_OFFSET, &render("%::z")?.replace(':', "")))
    }
}
