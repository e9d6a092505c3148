//! `stage.timestamp`: sets the timestamp of a line from an extracted value.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};

use go_compat::time::Layout;
use hashbrown::HashMap;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use parking_lot::Mutex;
use syntax::Block;

use super::formats::parse_time;
use super::row::Row;
use super::stage::Edit;
use crate::now;

/// The maximum number of streams whose last timestamp is tracked, as in Alloy.
const MAX_STREAMS: usize = 10_000;
const NANOS: i64 = 1_000_000_000;

syntax::text_enum! {
    /// The action for a line whose timestamp is missing or cannot be parsed.
    pub enum OnFailure {
        /// Uses the timestamp of the stream's previous line plus one nanosecond.
        Fudge = "fudge",
        /// Keeps the line's existing timestamp.
        Skip = "skip",
        /// An alias of `fudge`.
        Empty = "",
    }
}

syntax::text_enum! {
    /// The action for a line with the same timestamp as the previous line.
    pub enum OnDuplicate {
        /// Adds one nanosecond, so that Loki does not deduplicate identical lines.
        Fudge = "fudge",
        /// Keeps the duplicate timestamp.
        Keep = "keep",
        /// An alias of `fudge`.
        Empty = "",
    }
}

/// Sets the timestamp of the line from an extracted value.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Timestamp::check")]
pub struct Timestamp {
    /// Name of the extracted value that contains the timestamp.
    #[syntax(required)]
    pub source: String,
    /// Format of the timestamp: `ANSIC`, `UnixDate`, `RubyDate`, `RFC822`, `RFC822Z`, `RFC850`, `RFC1123`,
    /// `RFC1123Z`, `RFC3339`, `RFC3339Nano`, `Unix`, `UnixMs`, `UnixUs`, `UnixNs`, or a Go layout such as
    /// `2006-01-02 15:04:05`.
    #[syntax(required)]
    pub format: String,
    /// Formats to try in order if `format` does not match.
    pub fallback_formats: Vec<String>,
    /// IANA time zone for timestamps without an offset, such as `Europe/Berlin`, or `Local`. Applies only
    /// to custom Go layouts. Otherwise, a zone abbreviation such as `CET` is looked up in the host's time
    /// zone, and other timestamps are in UTC.
    pub location: Option<String>,
    /// Action if the timestamp is missing or cannot be parsed: `fudge` uses the previous line's timestamp
    /// plus one nanosecond, `skip` keeps the existing timestamp.
    #[syntax(default = OnFailure::Fudge)]
    pub action_on_failure: OnFailure,
    /// Action if the timestamp equals that of the previous line: `fudge` adds one nanosecond, `keep` leaves
    /// it unchanged.
    #[syntax(default = OnDuplicate::Fudge)]
    pub action_on_duplicate_timestamp: OnDuplicate,
}

impl Timestamp {
    fn check(&self) -> Result<(), String> {
        self.build().map(drop)
    }

    /// Returns a warning if a format contains no time elements and so cannot parse a timestamp.
    pub(super) fn lint(&self) -> Option<String> {
        let formats = std::iter::once(&self.format).chain(&self.fallback_formats);
        let suspicious = formats.into_iter().find(|format| match Format::new(format, None) {
            Format::Layout(layout, _) => layout.is_literal(),
            Format::Unix | Format::EpochUnits(_) | Format::Rfc3339 => false,
        })?;
        Some(format!(
            "stage.timestamp: format {suspicious:?} contains no time elements, so timestamps are not changed; \
             use a Go layout such as 2006-01-02 15:04:05"
        ))
    }

    pub(super) fn build(&self) -> Result<TimestampStage, String> {
        if self.source.is_empty() || self.format.is_empty() {
            return Err("source and format must not be empty".to_owned());
        }
        let zone = match self.location.as_deref() {
            None => None,
            Some("" | "UTC") => Some(TimeZone::UTC),
            Some("Local") => Some(TimeZone::system()), // as in Go's `time.LoadLocation`
            Some(name) => Some(TimeZone::get(name).map_err(|_| {
                format!("unknown time zone {name:?} in location; expected a name such as Europe/Berlin")
            })?),
        };
        let formats = std::iter::once(&self.format).chain(&self.fallback_formats);
        Ok(TimestampStage {
            source: self.source.clone(),
            formats: formats.map(|format| Format::new(format, zone.as_ref())).collect(),
            on_failure: self.action_on_failure,
            on_duplicate: self.action_on_duplicate_timestamp,
            last_by_stream: Mutex::default(),
            format: self.format.clone(),
            has_warned: AtomicBool::new(false),
        })
    }
}

/// A timestamp format.
enum Format {
    /// Seconds since the epoch, with an optional fraction.
    Unix,
    /// An integer since the epoch, in units of this many nanoseconds.
    EpochUnits(i64),
    Rfc3339,
    Layout(Layout, Location),
}

/// The time zone of timestamps without an offset.
enum Location {
    /// The configured zone, as in Go's `time.ParseInLocation`.
    Configured(TimeZone),
    /// UTC, unless the timestamp has an abbreviation of this zone of the host, as in Go's `time.Parse`.
    Host(TimeZone),
}

impl Format {
    /// Accepts the layout names of Go's `time` package, Promtail's names for Unix times, or a custom layout.
    fn new(format: &str, zone: Option<&TimeZone>) -> Self {
        let host = || Location::Host(TimeZone::system());
        let builtin = match format {
            "Unix" => return Self::Unix,
            "UnixMs" => return Self::EpochUnits(1_000_000),
            "UnixUs" => return Self::EpochUnits(1_000),
            "UnixNs" => return Self::EpochUnits(1),
            "RFC3339" | "RFC3339Nano" => return Self::Rfc3339,
            "ANSIC" => "Mon Jan _2 15:04:05 2006",
            "UnixDate" => "Mon Jan _2 15:04:05 MST 2006",
            "RubyDate" => "Mon Jan 02 15:04:05 -0700 2006",
            "RFC822" => "02 Jan 06 15:04 MST",
            "RFC822Z" => "02 Jan 06 15:04 -0700",
            "RFC850" => "Monday, 02-Jan-06 15:04:05 MST",
            "RFC1123" => "Mon, 02 Jan 2006 15:04:05 MST",
            "RFC1123Z" => "Mon, 02 Jan 2006 15:04:05 -0700",
            custom => {
                return Self::Layout(
                    Layout::new(custom),
                    zone.cloned().map_or_else(host, Location::Configured),
                );
            }
        };
        Self::Layout(Layout::new(builtin), host())
    }

    fn parse(&self, text: &str) -> Option<i64> {
        match self {
            Self::Unix => parse_unix(text),
            Self::EpochUnits(nanos) => text.parse::<i64>().ok()?.checked_mul(*nanos),
            Self::Rfc3339 => parse_time(text),
            Self::Layout(layout, location) => parse_layout(layout, text, location, now),
        }
    }
}

/// Parses `text` into nanoseconds since the epoch. If the layout has no year, it is inferred from `now`.
fn parse_layout(layout: &Layout, text: &str, location: &Location, now: impl FnOnce() -> i64) -> Option<i64> {
    let mut fields = layout.parse(text)?;

    if fields.year.is_none() {
        let today = TimeZone::UTC.to_datetime(jiff::Timestamp::from_nanosecond(now().into()).ok()?);

        // Go parses such a time in the year 0, which is a leap year.
        let parsed = fields.datetime_in(0).ok()?;
        let is_december = fields.day_of_year.map_or(parsed.month() == 12, |day| day >= 335);
        let year = match today.month() {
            1 if is_december => today.year() - 1,
            12 if parsed.month() == 1 => today.year() + 1,
            _ => today.year(),
        };
        fields.year = Some(year);

        // Go normalizes February 29 of a common year. A February date is always in the current year.
        if fields.month == Some(2) && fields.day == Some(29) && !today.in_leap_year() {
            fields.month = Some(3);
            fields.day = Some(1);
        }
    }

    let zone = match location {
        Location::Host(_) if fields.abbreviation.is_none() => &TimeZone::UTC,
        Location::Host(zone) | Location::Configured(zone) => zone,
    };
    fields.instant(zone)?.as_nanosecond().try_into().ok()
}

fn parse_unix(text: &str) -> Option<i64> {
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_digits = fraction.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits {
        return None;
    }
    let nanos = format!("{fraction:0<9.9}").parse::<i64>().ok()?;
    seconds.parse::<i64>().ok()?.checked_mul(NANOS)?.checked_add(nanos)
}

thread_local! {
    /// The most recently parsed date and time with its seconds since the epoch. Consecutive lines usually
    /// share it.
    static LAST_PARSED: Cell<Option<([u8; 19], i64)>> = const { Cell::new(None) };
}

fn number(digits: &[u8]) -> Option<i64> {
    digits.iter().try_fold(0, |sum, byte| Some(sum * 10 + i64::from(char::from(*byte).to_digit(10)?)))
}

/// Parses `2026-01-02T03:04:05` into seconds since the epoch.
fn whole_seconds(text: &[u8; 19]) -> Option<i64> {
    if let Some((_, seconds)) = LAST_PARSED.get().filter(|(last, _)| last == text) {
        return Some(seconds);
    }
    let [_, _, _, _, b'-', _, _, b'-', _, _, b'T' | b't' | b' ', _, _, b':', _, _, b':', _, _] = text else {
        return None;
    };

    let civil = DateTime::new(
        number(&text[0..4])? as i16,
        number(&text[5..7])? as i8,
        number(&text[8..10])? as i8,
        number(&text[11..13])? as i8,
        number(&text[14..16])? as i8,
        number(&text[17..19])? as i8,
        0,
    );
    let seconds = civil.ok()?.duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0)).as_secs();

    LAST_PARSED.set(Some((*text, seconds)));
    Some(seconds)
}

/// Parses an RFC 3339 timestamp, as written by container runtimes, into nanoseconds since the epoch.
pub fn rfc3339(text: &str) -> Option<i64> {
    let bytes = text.as_bytes();
    let seconds = whole_seconds(bytes.first_chunk()?)?;
    let mut position = 19;
    let mut nanos = 0;
    if matches!(bytes.get(position), Some(b'.' | b',')) {
        let digits;
        (nanos, digits) = fraction(&bytes[position + 1..])?;
        position += 1 + digits;
    }
    let offset = match (bytes.get(position), bytes.len() - position.min(bytes.len())) {
        (Some(b'Z' | b'z'), 1) => 0,
        (Some(sign @ (b'+' | b'-')), 6) if bytes[position + 3] == b':' => {
            let hours = number(&bytes[position + 1..position + 3]).filter(|hours| *hours <= 24)?;
            let minutes = number(&bytes[position + 4..position + 6]).filter(|minutes| *minutes <= 60)?;
            let seconds = hours * 3600 + minutes * 60;
            if *sign == b'-' { -seconds } else { seconds }
        }
        _ => return None,
    };
    (seconds - offset).checked_mul(NANOS)?.checked_add(nanos)
}

/// Parses the digits after a decimal point. Returns the nanoseconds and the number of digits.
fn fraction(bytes: &[u8]) -> Option<(i64, usize)> {
    // Digits after the ninth are ignored.
    const WEIGHTS: [i64; 9] = [100_000_000, 10_000_000, 1_000_000, 100_000, 10_000, 1000, 100, 10, 1];
    let nanos = |digits: &[u8]| {
        digits.iter().zip(WEIGHTS).map(|(digit, weight)| i64::from(digit - b'0') * weight).sum()
    };

    // Container runtimes write nine digits, for which the loops are unrolled.
    if let Some([digits @ .., b'Z']) = bytes.first_chunk::<10>()
        && digits.iter().fold(true, |all, byte| all & byte.is_ascii_digit())
    {
        return Some((nanos(digits), digits.len()));
    }

    let len = bytes.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (len > 0).then(|| (nanos(&bytes[..len]), len))
}

pub(super) struct TimestampStage {
    source: String,
    formats: Vec<Format>,
    on_failure: OnFailure,
    on_duplicate: OnDuplicate,
    /// The last parsed timestamp and the last assigned timestamp, keyed by the hash of the labels.
    last_by_stream: Mutex<HashMap<u64, (i64, i64)>>,
    /// The first format, as it was configured.
    format: String,
    has_warned: AtomicBool,
}

impl TimestampStage {
    /// Parses a timestamp and logs the first failure, which would otherwise go unnoticed. The log omits the
    /// text, because it may be any part of a line.
    fn parse(&self, text: &str) -> Option<i64> {
        let time = self.formats.iter().find_map(|format| format.parse(text));
        if time.is_none() && !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                source = self.source.as_str(),
                format = self.format.as_str(),
                "stage.timestamp failed to parse a timestamp; action_on_failure applies to such lines"
            );
        }
        time
    }
}

impl Edit for TimestampStage {
    fn edit<'a>(&'a self, row: &mut Row<'a>) -> bool {
        let text = row.text(&self.source);
        let parsed = text.and_then(|text| self.parse(&text));
        let tracks_streams = self.on_failure != OnFailure::Skip || self.on_duplicate != OnDuplicate::Keep;
        if !tracks_streams {
            row.time = parsed.unwrap_or(row.time);
            return true;
        }
        let key = row.labels.stream_key();
        let mut streams = self.last_by_stream.lock();
        let last_by_stream = streams.get(&key).copied();
        let entry = match (parsed, last_by_stream) {
            (Some(time), Some((last_by_stream, assigned)))
                if time == last_by_stream && self.on_duplicate != OnDuplicate::Keep =>
            {
                (time, assigned + 1)
            }
            (Some(time), _) => (time, time),
            (None, Some((last_by_stream, assigned))) if self.on_failure != OnFailure::Skip => {
                (last_by_stream, assigned + 1)
            }
            (None, _) => return true,
        };
        if streams.len() >= MAX_STREAMS && last_by_stream.is_none() {
            streams.clear();
        }
        streams.insert(key, entry);
        row.time = entry.1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{config_error, run};
    use proptest::prelude::*;

    fn times(block: &str, lines: &[&str]) -> Vec<i64> {
        let stages = format!(
            "stage.regex {{ expression = \"^(?P<t>.*)$\" }}\nstage.timestamp {{\nsource = \"t\"\n{block}\n}}"
        );
        run(&stages, lines).times()
    }

    #[test]
    fn missing_year_is_inferred_from_the_current_date() {
        let nanos = |time: &str| rfc3339(&format!("{time}T00:00:00Z")).unwrap();
        for (today, layout, text, expected) in [
            ("2026-12-22", "Jan 2", "Jan 4", "2027-01-04"),
            ("2026-12-22", "Jan 2", "Dec 4", "2026-12-04"),
            ("2026-12-22", "002", "338", "2026-12-04"),
            ("2026-12-22", "002", "004", "2027-01-04"),
            ("2027-01-02", "Jan 2", "Dec 31", "2026-12-31"),
            ("2027-03-01", "Jan 2", "Feb 29", "2027-03-01"),
            ("2028-03-01", "Jan 2", "Feb 29", "2028-02-29"),
        ] {
            let parsed =
                parse_layout(&Layout::new(layout), text, &Location::Host(TimeZone::UTC), || nanos(today));
            assert_eq!(parsed, Some(nanos(expected)), "{text} on {today}");
        }
    }

    #[test]
    fn host_zone_applies_only_to_its_abbreviations() {
        const POSTGRES: &str = "2006-01-02 15:04:05.000 MST";
        let berlin = Location::Host(TimeZone::get("Europe/Berlin").unwrap());
        let now = rfc3339("2026-08-01T00:00:00Z").unwrap();

        for (layout, text, expected) in [
            (POSTGRES, "2026-12-01 10:00:00.000 CET", "2026-12-01T09:00:00Z"),
            (POSTGRES, "2026-07-01 10:00:00.000 CEST", "2026-07-01T08:00:00Z"),
            (POSTGRES, "2026-10-25 02:30:00.000 CEST", "2026-10-25T00:30:00Z"),
            (POSTGRES, "2026-10-25 02:30:00.000 CET", "2026-10-25T01:30:00Z"),
            (POSTGRES, "2026-07-01 10:00:00.000 UTC", "2026-07-01T10:00:00Z"),
            (POSTGRES, "2026-07-01 10:00:00.000 PDT", "2026-07-01T10:00:00Z"),
            ("Jan 2 15:04 MST", "Jul 1 10:00 CEST", "2026-07-01T08:00:00Z"),
            ("2006-01-02 15:04 -0700 MST", "2026-07-01 10:00 +0500 CEST", "2026-07-01T05:00:00Z"),
            ("2006-01-02 15:04", "2026-07-01 10:00", "2026-07-01T10:00:00Z"),
        ] {
            assert_eq!(
                parse_layout(&Layout::new(layout), text, &berlin, || now),
                rfc3339(expected),
                "{text}"
            );
        }
    }

    #[test]
    fn timestamps_are_parsed_in_each_format() {
        for (format, text, expected) in [
            ("RFC3339", "2012-11-01T22:08:41-04:00", 1_351_822_121_000_000_000),
            ("RFC3339Nano", "2012-11-01T22:08:41.5Z", 1_351_807_721_500_000_000),
            ("Unix", "1562708916.000000123", 1_562_708_916_000_000_123),
            ("UnixMs", "1562708916919", 1_562_708_916_919_000_000),
            ("RFC1123", "Thu, 01 Nov 2012 22:08:41 UTC", 1_351_807_721_000_000_000),
            ("2006-01-02 15:04:05,000", "2012-11-01 22:08:41,250", 1_351_807_721_250_000_000),
        ] {
            assert_eq!(times(&format!("format = \"{format}\""), &[text]), [expected], "{format}");
        }
        let berlin =
            "format = \"2006-01-02 15:04:05\"\nlocation = \"Europe/Berlin\"\nfallback_formats = [\"Unix\"]";
        assert_eq!(times(berlin, &["2026-07-01 12:00:00", "7"]), [1_782_900_000_000_000_000, 7_000_000_000]);
        assert!(
            config_error("stage.timestamp {\nsource = \"t\"\nformat = \"Unix\"\nlocation = \"Nowhere\"\n}")
                .contains("unknown time zone")
        );
    }

    #[test]
    fn duplicate_and_invalid_timestamps_gain_a_nanosecond() {
        let lines = ["7", "7", "x", "8"];
        assert_eq!(times("format = \"UnixNs\"", &lines), [7, 8, 9, 8]);
        let custom = times(
            "format = \"UnixNs\"\naction_on_failure = \"skip\"\naction_on_duplicate_timestamp = \"keep\"",
            &lines,
        );
        assert_eq!((custom[0], custom[1], custom[3]), (7, 7, 8));
        assert!(custom[2] > 1_000_000);
    }

    proptest! {
        #[test]
        fn rfc3339_parser_agrees_with_jiff(nanos in 0_i64..4_000_000_000_000_000_000) {
            let text = jiff::Timestamp::from_nanosecond(nanos.into()).unwrap().to_string();
            prop_assert_eq!(rfc3339(&text), Some(nanos));
        }

        #[test]
        fn rfc3339_format_agrees_with_its_layout(
            text in "(1[6-9]|2[0-2])[0-9]{2}-(0[0-9]|1[0-3])-[0-3][0-9][TTTTt ][0-2]?[0-9]:[0-6][0-9]:[0-6][0-9]\
                     ([.,][0-9]{0,11})?(Z|Z|z|[+-][0-2][0-9]:?[0-6][0-9])? ?",
        ) {
            let parse = |format| Format::new(format, None).parse(&text);
            prop_assert_eq!(parse("RFC3339"), parse("2006-01-02T15:04:05Z07:00"));
        }

        #[test]
        fn arbitrary_text_does_not_panic(text in "[0-9TZ:.+-]{0,36}|.*") {
            let _ = (rfc3339(&text), parse_unix(&text));
        }
    }
}
