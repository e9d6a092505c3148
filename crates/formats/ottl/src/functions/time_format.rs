//! Translates the `%` time formats of the reference implementation into those of `jiff`.

use jiff::civil::{Date, DateTime};
use jiff::fmt::strtime::{self, BrokenDownTime};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Span, Timestamp, Unit, Zoned};

use crate::error::RunError;

/// A compiled format.
#[derive(Debug)]
pub(super) struct TimeFormat {
    /// The output format for UTC, whose offset is written as `Z`. `zoned_format` is for all other zones.
    utc_format: String,
    zoned_format: String,
    /// The formats to try when parsing, each with the offset that it implies.
    read: Vec<(String, Option<Offset>)>,
    /// The precision of fractional seconds.
    fraction: Unit,
    /// Whether times without a zone are in UTC instead of the system time zone.
    is_utc: bool,
}

/// The directives and their `jiff` equivalents for formatting. Most also apply to parsing.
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
        // Parsing accepts a fraction after any seconds field.
        let parse_format = if zoned_format.contains("%.f") || zoned_format.contains(",%f") {
            zoned_format.clone()
        } else {
            zoned_format.replace("%S", "%S%.f")
        };
        let parse_format = parse_format.replace("%-", "%").replace("%_", "%");
        let mut read = Vec::new();
        if parse_format.contains("%Z") {
            read.extend(["UTC", "GMT"].map(|name| (parse_format.replace("%Z", name), Some(Offset::UTC))));
        }
        read.push((parse_format.clone(), None));
        if parse_format.contains("%z") {
            read.push((parse_format.replace("%z", "Z"), Some(Offset::UTC)));
        }
        if parse_format.contains("/%Y") {
            read.insert(0, (parse_format.replace("/%Y", "/%y"), None)); // `%D` allows 2 or 4 digits
        }
        // Go accepts a dot or a comma before the fraction, whichever the format has.
        let (written, other) = if parse_format.contains(",%f") { (",%f", "%.f") } else { ("%.f", ",%f") };
        if parse_format.contains(written) {
            let variants: Vec<_> =
                read.iter().map(|(format, offset)| (format.replace(written, other), *offset)).collect();
            read.extend(variants);
        }
        Ok(Self { utc_format, zoned_format, read, fraction, is_utc: format.ends_with('Z') })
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
        strtime::format(format, &zoned).map_err(|error| error.to_string().into())
    }

    /// Parses a time. `zone` applies if the text has no offset.
    pub(super) fn read(
        &self,
        text: &str,
        zone: Option<&TimeZone>,
    ) -> Result<(Timestamp, TimeZone), RunError> {
        let parsed = self.read.iter().find_map(|(format, offset)| {
            let (parts, abbreviation) = parse(format, text)?;
            Some((parts, abbreviation, *offset))
        });
        let (parts, abbreviation, offset) = parsed.ok_or_else(|| {
            format!("{text:.60?} does not match the time format", text = model::Truncated(&text))
        })?;
        let zone = match (offset.or(parts.offset()), zone) {
            (Some(offset), _) => TimeZone::fixed(offset),
            (None, Some(zone)) => zone.clone(),
            (None, None) if self.is_utc => TimeZone::UTC,
            (None, None) => TimeZone::system(),
        };
        let out_of_range = |_| RunError::from("time is out of range");
        let (month, day) = (parts.month().unwrap_or(1), parts.day().unwrap_or(1));
        let now = Timestamp::now().to_zoned(zone.clone()).datetime();
        let year = parts.year().unwrap_or_else(|| now.year());
        let mut date = Date::new(year, month, day).map_err(out_of_range)?;
        if parts.year().is_none() && date > now.date().saturating_add(Span::new().days(7)) {
            date = Date::new(year - 1, month, day).map_err(out_of_range)?; // a December log read in January
        }
        let (minute, second) = (parts.minute().unwrap_or(0), parts.second().unwrap_or(0));
        let nanos = parts.subsec_nanosecond().unwrap_or(0);
        let time = date.at(parts.hour().unwrap_or(0), minute, second, nanos);
        let zone = match abbreviation {
            Some(name) if offset.or(parts.offset()).is_none() => resolve_abbreviation(name, &zone, time)
                .or_else(|| resolve_abbreviation(name, &TimeZone::get(name).ok()?, time))
                .ok_or_else(|| {
                    format!("unknown time zone abbreviation {name:?}; pass a location that uses it")
                })?,
            _ => zone,
        };
        Ok((zone.to_timestamp(time).map_err(out_of_range)?, zone))
    }
}

/// Parses `text` and returns its fields and the zone abbreviation that matches `%Z`, if any. `jiff` cannot
/// parse `%Z`, so the first few uppercase words are each tried as a literal.
fn parse<'t>(format: &str, text: &'t str) -> Option<(BrokenDownTime, Option<&'t str>)> {
    if !format.contains("%Z") {
        return Some((BrokenDownTime::parse(format, text).ok()?, None));
    }
    text.split(|letter: char| !letter.is_ascii_uppercase())
        .filter(|word| (3..=5).contains(&word.len()))
        .take(8)
        .find_map(|name| Some((BrokenDownTime::parse(format.replace("%Z", name), text).ok()?, Some(name))))
}

/// Returns the zone that an abbreviation such as `CEST` denotes in `zone` around `time`. As in Go, the
/// abbreviation decides the offset even if it belongs to the other season.
fn resolve_abbreviation(name: &str, zone: &TimeZone, time: DateTime) -> Option<TimeZone> {
    let at = zone.to_timestamp(time).ok()?;
    for days in [0_i64, 1, -1, -91, -182, -273] {
        let info = zone.to_offset_info(at.checked_add(SignedDuration::from_hours(24 * days)).ok()?);
        if info.abbreviation() == name {
            return Some(if days == 0 { zone.clone() } else { TimeZone::fixed(info.offset()) });
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_comma_fractions_and_zone_abbreviations() {
        let paris = TimeZone::get("Europe/Paris").unwrap();
        for (format, text, expected) in [
            ("%F %T", "2025-06-01 14:00:00,250", Some("2025-06-01T12:00:00.25Z")),
            ("%F %T.%L", "2025-06-01 14:00:00,250", Some("2025-06-01T12:00:00.25Z")),
            ("%F %T,%L", "2025-06-01 14:00:00.250", Some("2025-06-01T12:00:00.25Z")),
            ("%F %T %Z", "2025-06-01 14:00:00 CEST", Some("2025-06-01T12:00:00Z")),
            ("%F %T %Z", "2025-06-01 14:00:00 CET", Some("2025-06-01T13:00:00Z")),
            ("%F %T %Z", "2025-06-01 14:00:00 UTC", Some("2025-06-01T14:00:00Z")),
            ("%F %T %z %Z", "2025-06-01 14:00:00 -0700 PDT", Some("2025-06-01T21:00:00Z")),
            ("%F %T %Z", "2025-06-01 14:00:00 XYZ", None),
        ] {
            let parsed = TimeFormat::new(format).unwrap().read(text, Some(&paris));
            assert_eq!(parsed.ok().map(|(time, _)| time.to_string()).as_deref(), expected, "{text}");
        }
    }
}
