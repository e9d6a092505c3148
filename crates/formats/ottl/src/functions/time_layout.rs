//! Parses times for `Time`. As in the reference implementation, the `%` directives expand to a Go layout
//! (<https://pkg.go.dev/time#Layout>), so a format can also contain layout elements such as `2006`.

use go_compat::time::{Fields, Layout, abbreviation_offset, local_offset};
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use super::locale::Locale;
use crate::error::RunError;

const DIRECTIVES: &[(&str, &str)] = &[
    ("Y", "2006"),
    ("y", "06"),
    ("m", "01"),
    ("oq", "1"),
    ("bh", "Jan"),
    ("B", "January"),
    ("d", "02"),
    ("e", "_2"),
    ("g", "2"),
    ("a", "Mon"),
    ("A", "Monday"),
    ("H", "15"),
    ("l", "3"),
    ("I", "03"),
    ("pP", "PM"),
    ("M", "04"),
    ("S", "05"),
    ("Lfs", "999"),
    ("Z", "MST"),
    ("z", "Z0700"),
    ("w", "-070000"),
    ("i", "-07"),
    ("j", "-07:00"),
    ("k", "-07:00:00"),
    ("Dx", "01/02/2006"),
    ("F", "2006-01-02"),
    ("TX", "15:04:05"),
    ("r", "03:04:05 PM"),
    ("R", "15:04"),
    ("n", "\n"),
    ("t", "\t"),
    ("%", "%"),
    ("c", "Mon Jan 02 15:04:05 2006"),
];

/// A compiled format.
#[derive(Debug)]
pub(super) struct TimeLayout {
    layout: Layout,
    /// Whether times without a zone are in UTC instead of the system time zone.
    is_utc: bool,
    /// The zones of abbreviations, which take precedence over the zone of [`TimeLayout::read`].
    pub(super) abbreviations: Vec<(String, TimeZone)>,
}

impl TimeLayout {
    pub(super) fn new(format: &str) -> Result<Self, String> {
        if format.is_empty() {
            return Err("expected a format, such as \"%Y-%m-%dT%H:%M:%SZ\"".to_owned());
        }

        let mut layout = Layout::default();
        let mut expanded = String::new();
        let mut characters = format.chars();
        while let Some(character) = characters.next() {
            if character != '%' {
                expanded.push(character);
                continue;
            }

            let letter = characters.next().unwrap_or('%');
            let Some((_, expansion)) = DIRECTIVES.iter().find(|(letters, _)| letters.contains(letter)) else {
                return Err(format!("unknown time format directive `%{letter}`"));
            };

            if "Lfs".contains(letter) && !expanded.ends_with(['.', ',']) {
                layout.push(&std::mem::take(&mut expanded));
                if letter == 's' {
                    layout.push_unix_seconds();
                } else {
                    layout.push_fraction_digits();
                }
            } else if expanded.ends_with('_') && matches!(letter, 'g' | 'Y' | 'F') {
                // The underscore is literal text, not the start of `_2`.
                layout.push(&std::mem::replace(&mut expanded, (*expansion).to_owned()));
            } else {
                expanded.push_str(expansion);
            }
        }

        layout.push(&expanded);
        Ok(Self { layout, is_utc: format.ends_with('Z'), abbreviations: Vec::new() })
    }

    /// Parses a time. `zone` applies if the text has no offset.
    pub(super) fn read(
        &self,
        text: &str,
        zone: Option<&TimeZone>,
        locale: Locale,
    ) -> Result<(Timestamp, TimeZone), RunError> {
        let fields = self.layout.parse_lenient(text, &|names, rest| locale.find(names, rest));
        let Some(mut fields) = fields.filter(|_| !text.is_empty()) else {
            let text = model::Truncated(&text);
            return Err(format!("{text:.60?} does not match the time format").into());
        };

        let mapped = self.abbreviations.iter().find(|(name, _)| fields.abbreviation == Some(name.as_str()));
        if let Some((name, zone)) = mapped {
            // The zone database may not know the abbreviation. The time is then the zone's local time.
            let is_known =
                datetime(&fields, zone).is_ok_and(|time| abbreviation_offset(name, zone, time).is_some());
            fields.abbreviation = fields.abbreviation.filter(|_| is_known);
            return resolve(&fields, zone.clone());
        }

        let zone = match zone {
            Some(zone) => zone.clone(),
            None if self.is_utc => TimeZone::UTC,
            None => TimeZone::system(),
        };
        resolve(&fields, zone)
    }
}

/// Returns the instant and the zone of a parsed time.
fn resolve(fields: &Fields<'_>, zone: TimeZone) -> Result<(Timestamp, TimeZone), RunError> {
    let out_of_range = |_: jiff::Error| RunError::from("time is out of range");
    if let Some(seconds) = fields.unix_seconds {
        return Ok((Timestamp::new(seconds, fields.nanosecond).map_err(out_of_range)?, zone));
    }

    let time = datetime(fields, &zone).map_err(out_of_range)?;
    let offset = match (fields.offset, fields.abbreviation) {
        (Some(offset), _) => offset,
        (None, Some(name)) => abbreviation_offset(name, &zone, time)
            .or_else(|| {
                let named = TimeZone::get(name).ok()?;
                abbreviation_offset(name, &named, time).or_else(|| local_offset(&named, time).ok())
            })
            .ok_or_else(|| {
                format!("unknown time zone abbreviation {name:?}; pass a location that uses it")
            })?,
        (None, None) => {
            let offset = local_offset(&zone, time).map_err(out_of_range)?;
            return Ok((offset.to_timestamp(time).map_err(out_of_range)?, zone));
        }
    };

    let timestamp = offset.to_timestamp(time).map_err(out_of_range)?;
    Ok((timestamp, if zone.to_offset(timestamp) == offset { zone } else { TimeZone::fixed(offset) }))
}

/// Returns the local time. Without a year, it is the most recent one with that date.
fn datetime(fields: &Fields<'_>, zone: &TimeZone) -> Result<DateTime, jiff::Error> {
    if let Some(year) = fields.year {
        return fields.datetime_in(year);
    }

    let today = zone.to_datetime(Timestamp::now()).date();
    let this_year = fields.datetime_in(today.year())?;

    // A December log that is read in January belongs to the previous year.
    if this_year.date() > today.saturating_add(Span::new().days(7)) {
        return fields.datetime_in(today.year() - 1);
    }
    Ok(this_year)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_directives_layouts_and_zones() {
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
            ("%F %T", "2025-10-26 02:30:00", Some("2025-10-26T01:30:00Z")),
            ("%F %T", "2025-06-01 25:00:00", None),
            (
                "2006-01-02T15:04:05.000Z07:00",
                "2025-06-01T14:00:00.250-01:00",
                Some("2025-06-01T15:00:00.25Z"),
            ),
            ("Jan _2 2006 3:04PM", "Jun  1 2025 2:00PM", Some("2025-06-01T12:00:00Z")),
            ("%s", "1748779200", Some("2025-06-01T12:00:00Z")),
        ] {
            let parsed = TimeLayout::new(format).unwrap().read(text, Some(&paris), Locale::ENGLISH);
            assert_eq!(parsed.ok().map(|(time, _)| time.to_string()).as_deref(), expected, "{text}");
        }
    }
}
