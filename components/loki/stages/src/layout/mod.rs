//! Parses times with Go's reference-time layouts, such as `Mon Jan _2 15:04:05 MST 2006`
//! (<https://pkg.go.dev/time#Layout>).

mod time;

use jiff::SignedDuration;
use jiff::civil::{Date, DateTime};
use jiff::tz::TimeZone;

pub(super) use self::time::Time;

const NANOS: i64 = 1_000_000_000;
const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: [&str; 7] = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// A civil date and time, without a time zone.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CivilTime {
    pub year: i64,
    pub month: i64,
    pub day: i64,
    pub hour: i64,
    pub minute: i64,
    pub second: i64,
    pub nanos: i64,
}

/// Returns the number of days since the epoch, or `None` if the date or time is invalid.
pub(super) fn days(civil: &CivilTime) -> Option<i64> {
    let CivilTime { year, month, day, hour, minute, second, .. } = *civil;
    let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    let length = match month {
        2 => 28 + i64::from(is_leap),
        4 | 6 | 9 | 11 => 30,
        1..=12 => 31,
        _ => return None,
    };
    if !(1..=length).contains(&day) || hour > 23 || minute > 59 || second > 59 {
        return None;
    }
    // Starting the year in March puts the leap day at its end
    // (<https://howardhinnant.github.io/date_algorithms.html#days_from_civil>).
    let year = if month <= 2 { year - 1 } else { year };
    let (era, year_of_era) = (year.div_euclid(400), year.rem_euclid(400));
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    Some(era * 146_097 + year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year - 719_468)
}

/// An element of a layout.
#[derive(Clone, Debug, PartialEq)]
enum Element {
    Text(String),
    LongYear,
    Year,
    LongMonth,
    Month,
    /// In this and the other numeric variants, the flag means that two digits are required.
    MonthNumber(bool),
    LongWeekday,
    Weekday,
    Day(bool),
    /// `_2`
    SpacedDay,
    /// `002`, which requires three digits, or `__2`.
    DayOfYear(bool),
    Hour,
    Hour12(bool),
    Minute(bool),
    Second(bool),
    /// `.000`: exactly this many digits.
    Fraction(usize),
    /// `.999`: any number of digits, or none.
    AnyFraction,
    AmPm,
    Zone,
    Offset {
        allows_z: bool,
        colon: bool,
        length: usize,
    },
}

/// The layout elements. If one is a prefix of another, the longer one comes first.
const ELEMENTS: [(&str, Element); 33] = [
    ("January", Element::LongMonth),
    ("Jan", Element::Month),
    ("Monday", Element::LongWeekday),
    ("MST", Element::Zone),
    ("Mon", Element::Weekday),
    ("002", Element::DayOfYear(true)),
    ("01", Element::MonthNumber(true)),
    ("02", Element::Day(true)),
    ("03", Element::Hour12(true)),
    ("04", Element::Minute(true)),
    ("05", Element::Second(true)),
    ("06", Element::Year),
    ("15", Element::Hour),
    ("1", Element::MonthNumber(false)),
    ("2006", Element::LongYear),
    ("2", Element::Day(false)),
    ("__2", Element::DayOfYear(false)),
    ("_2", Element::SpacedDay),
    ("3", Element::Hour12(false)),
    ("4", Element::Minute(false)),
    ("5", Element::Second(false)),
    ("PM", Element::AmPm),
    ("pm", Element::AmPm),
    ("-07:00:00", Element::Offset { allows_z: false, colon: true, length: 3 }),
    ("-070000", Element::Offset { allows_z: false, colon: false, length: 3 }),
    ("-07:00", Element::Offset { allows_z: false, colon: true, length: 2 }),
    ("-0700", Element::Offset { allows_z: false, colon: false, length: 2 }),
    ("-07", Element::Offset { allows_z: false, colon: false, length: 1 }),
    ("Z07:00:00", Element::Offset { allows_z: true, colon: true, length: 3 }),
    ("Z070000", Element::Offset { allows_z: true, colon: false, length: 3 }),
    ("Z07:00", Element::Offset { allows_z: true, colon: true, length: 2 }),
    ("Z0700", Element::Offset { allows_z: true, colon: false, length: 2 }),
    ("Z07", Element::Offset { allows_z: true, colon: false, length: 1 }),
];

/// A compiled layout.
pub(super) struct Layout {
    parts: Vec<Element>,
    has_year: bool,
}

impl Layout {
    pub fn new(layout: &str) -> Self {
        let mut parts = Vec::new();
        let mut rest = layout;
        while let Some(first) = rest.chars().next() {
            let (part, length) = match next(rest) {
                Some(element) => element,
                None => (Element::Text(first.into()), first.len_utf8()),
            };
            match (parts.last_mut(), &part) {
                (Some(Element::Text(text)), Element::Text(extra)) => text.push_str(extra),
                _ => parts.push(part),
            }
            rest = &rest[length..];
        }
        Self { parts, has_year: layout.contains("06") }
    }

    /// Returns whether the layout contains only literal text.
    pub fn is_literal(&self) -> bool {
        self.parts.iter().all(|part| matches!(part, Element::Text(_)))
    }

    /// Parses `text` into nanoseconds since the epoch. If the layout has no year, it is inferred from `now`.
    pub fn parse(&self, text: &str, zone: &TimeZone, now: i64) -> Option<i64> {
        let mut parser = Parser {
            rest: text,
            civil: CivilTime { day: 1, month: 1, ..CivilTime::default() },
            ..Parser::default()
        };
        for (number, part) in self.parts.iter().enumerate() {
            parser.parse_element(part, self.parts.get(number + 1))?;
        }
        if !parser.rest.is_empty() {
            return None;
        }
        parser.finish(self.has_year, zone, now)
    }
}

/// Returns the element at the start of `layout`, and its length.
fn next(layout: &str) -> Option<(Element, usize)> {
    if let Some(digits) = layout.strip_prefix(['.', ',']) {
        let digit = digits.chars().next().filter(|digit| "09".contains(*digit))?;
        let length = digits.find(|char| char != digit).unwrap_or(digits.len());
        if digits[length..].starts_with(|char: char| char.is_ascii_digit()) {
            return None;
        }
        return Some((
            if digit == '0' { Element::Fraction(length) } else { Element::AnyFraction },
            length + 1,
        ));
    }
    if layout.starts_with("_2006") {
        return None; // an underscore followed by a year
    }
    let (text, part) = ELEMENTS.iter().find(|(text, _)| layout.starts_with(text))?;
    // The `Mon` in `Monitor` is not a weekday.
    let is_word = matches!(part, Element::Month | Element::Weekday)
        && layout[text.len()..].starts_with(|char: char| char.is_ascii_lowercase());
    (!is_word).then(|| (part.clone(), text.len()))
}

/// The parser state: the remaining input and the fields parsed so far.
#[derive(Default)]
struct Parser<'t> {
    rest: &'t str,
    civil: CivilTime,
    day_of_year: Option<i64>,
    has_month: bool,
    has_day: bool,
    is_afternoon: Option<bool>,
    /// The UTC offset in seconds.
    offset: Option<i64>,
    zone: &'t str,
}

impl<'t> Parser<'t> {
    fn parse_element(&mut self, part: &Element, next: Option<&Element>) -> Option<()> {
        self.has_month |= matches!(part, Element::LongMonth | Element::Month | Element::MonthNumber(_));
        self.has_day |= matches!(part, Element::Day(_) | Element::SpacedDay);
        match part {
            Element::Text(text) => self.literal(text)?,
            Element::LongYear => self.civil.year = self.digits(4, 4)?,
            Element::Year => {
                let year = self.digits(2, 2)?;
                self.civil.year = if year >= 69 { 1900 + year } else { 2000 + year };
            }
            Element::LongMonth => self.civil.month = self.word(&MONTHS, usize::MAX)? + 1,
            Element::Month => self.civil.month = self.word(&MONTHS, 3)? + 1,
            Element::LongWeekday => drop(self.word(&WEEKDAYS, usize::MAX)?),
            Element::Weekday => drop(self.word(&WEEKDAYS, 3)?),
            Element::MonthNumber(is_fixed) => self.civil.month = self.number(*is_fixed)?,
            Element::Day(is_fixed) => self.civil.day = self.number(*is_fixed)?,
            Element::SpacedDay => {
                self.rest = self.rest.strip_prefix(' ').unwrap_or(self.rest);
                self.civil.day = self.number(false)?;
            }
            Element::DayOfYear(true) => self.day_of_year = Some(self.digits(3, 3)?),
            Element::DayOfYear(false) => {
                let spaces = self.rest.len() - self.rest.trim_start_matches(' ').len();
                self.rest = &self.rest[spaces.min(2)..];
                self.day_of_year = Some(self.digits(1, 3)?);
            }
            Element::Hour => self.civil.hour = self.number(false)?,
            Element::Hour12(is_fixed) => {
                self.civil.hour = self.number(*is_fixed).filter(|hour| *hour <= 12)?
            }
            Element::Minute(is_fixed) => self.civil.minute = self.number(*is_fixed)?,
            Element::Second(is_fixed) => {
                self.civil.second = self.number(*is_fixed)?;
                // The input may have fractional seconds even if the layout does not.
                if !matches!(next, Some(Element::Fraction(_) | Element::AnyFraction)) {
                    self.fraction(None)?;
                }
            }
            Element::Fraction(length) => self.fraction(Some(*length))?,
            Element::AnyFraction => self.fraction(None)?,
            Element::AmPm => {
                let meridiem = self.take(2)?;
                let equals = |text: &str| meridiem.eq_ignore_ascii_case(text);
                self.is_afternoon = Some(if equals("pm") {
                    true
                } else if equals("am") {
                    false
                } else {
                    return None;
                });
            }
            Element::Zone => self.zone_name()?,
            Element::Offset { allows_z, colon, length } => self.offset(*allows_z, *colon, *length)?,
        }
        Some(())
    }

    /// Consumes literal text. A space matches a run of spaces.
    fn literal(&mut self, text: &str) -> Option<()> {
        let mut chars = text.chars().peekable();
        while let Some(char) = chars.next() {
            if char != ' ' {
                self.rest = self.rest.strip_prefix(char)?;
                continue;
            }
            while chars.next_if_eq(&' ').is_some() {}
            let rest = self.rest.trim_start_matches(' ');
            if rest.len() == self.rest.len() && !rest.is_empty() {
                return None;
            }
            self.rest = rest;
        }
        Some(())
    }

    fn take(&mut self, length: usize) -> Option<&'t str> {
        let (consumed, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(consumed)
    }

    fn digits(&mut self, min: usize, max: usize) -> Option<i64> {
        let count = self.rest.bytes().take(max).take_while(u8::is_ascii_digit).count();
        if count < min { None } else { self.take(count)?.parse().ok() }
    }

    fn number(&mut self, is_fixed: bool) -> Option<i64> {
        self.digits(if is_fixed { 2 } else { 1 }, 2)
    }

    /// Consumes one of `words` and returns its index. Only the first `length` letters are compared.
    fn word(&mut self, words: &[&str], length: usize) -> Option<i64> {
        let is_prefix = |word: &&str| {
            let word = &word[..word.len().min(length)];
            self.rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
        };
        let index = words.iter().position(is_prefix)?;
        self.take(words[index].len().min(length))?;
        Some(index as i64)
    }

    /// Consumes fractional seconds. `length` is the required number of digits; `None` allows any number.
    fn fraction(&mut self, length: Option<usize>) -> Option<()> {
        let digits = self.rest.strip_prefix(['.', ',']).unwrap_or_default();
        let count = digits.bytes().take_while(u8::is_ascii_digit).count();
        match length {
            None if count == 0 => return Some(()),
            Some(length) if count < length => return None,
            _ => {}
        }
        let count = length.unwrap_or(count);
        self.civil.nanos = format!("{:0<9.9}", &digits[..count]).parse().ok()?;
        self.rest = &digits[count..];
        Some(())
    }

    /// Consumes a zone abbreviation such as `CEST` or `GMT+3`, or `+03` for a zone without one.
    fn zone_name(&mut self) -> Option<()> {
        if let Some((length, _)) = signed_hours(self.rest) {
            self.zone = self.take(length)?;
            return Some(());
        }
        let letters = self.rest.bytes().take_while(u8::is_ascii_uppercase).count();
        let length = match self.rest.as_bytes() {
            [b'U', b'T', b'C', ..] | [b'G', b'M', b'T', ..] => 3,
            [b'C', b'h', b'S', b'T', ..] | [b'M', b'e', b'S', b'T', ..] => 4,
            _ if letters == 3 || &self.rest[..letters] == "WITA" => letters,
            bytes if (4..=5).contains(&letters) && bytes[letters - 1] == b'T' => letters,
            _ => return None,
        };
        self.zone = self.take(length)?;
        if self.zone == "UTC" {
            self.offset = Some(0);
        } else if self.zone == "GMT" {
            let (length, hours) = signed_hours(self.rest).unwrap_or_default();
            self.take(length)?;
            self.offset = self.offset.or(Some(hours * 3600));
        }
        Some(())
    }

    fn offset(&mut self, allows_z: bool, colon: bool, length: usize) -> Option<()> {
        if allows_z && let Some(rest) = self.rest.strip_prefix('Z') {
            self.rest = rest;
            self.offset = Some(0);
            return Some(());
        }
        let sign = match self.take(1)? {
            "+" => 1,
            "-" => -1,
            _ => return None,
        };
        let mut seconds = 0;
        for (number, (unit, max)) in [(3600, 24), (60, 60), (1, 60)].into_iter().take(length).enumerate() {
            if number > 0 && colon {
                self.rest = self.rest.strip_prefix(':')?;
            }
            seconds += self.digits(2, 2).filter(|value| *value <= max)? * unit;
        }
        self.offset = Some(sign * seconds);
        Some(())
    }

    fn finish(mut self, has_year: bool, zone: &TimeZone, now: i64) -> Option<i64> {
        let civil = &mut self.civil;
        match self.is_afternoon {
            Some(true) if civil.hour < 12 => civil.hour += 12,
            Some(false) if civil.hour == 12 => civil.hour = 0,
            _ => {}
        }
        if !has_year {
            // The inferred year depends only on whether the month is January or December.
            let month = match self.day_of_year {
                None => civil.month,
                Some(..=31) => 1,
                Some(335..) => 12,
                Some(_) => 6,
            };
            civil.year = infer_year(now, month)?;
            if (civil.month, civil.day) == (2, 29) && days(civil).is_none() {
                (civil.month, civil.day) = (3, 1); // matches Go's date normalization
            }
        }
        if let Some(day) = self.day_of_year {
            let new_year = Date::new(civil.year.try_into().ok()?, 1, 1).ok()?;
            let date = new_year.with().day_of_year(day.try_into().ok()?).build().ok()?;
            let (month, day) = (i64::from(date.month()), i64::from(date.day()));
            if (self.has_month && month != civil.month) || (self.has_day && day != civil.day) {
                return None;
            }
            (civil.month, civil.day) = (month, day);
        }
        let seconds = days(civil)?.checked_mul(86_400)? + seconds_of_day(civil);
        let offset = self.offset.or_else(|| offset_in(zone, civil, self.zone))?;
        seconds.checked_sub(offset)?.checked_mul(NANOS)?.checked_add(civil.nanos)
    }
}

/// Returns the length and the value of a signed number of hours, such as `+3`, at the start of `text`.
/// A larger number, as in `GMT+0200`, is not part of the zone name.
fn signed_hours(text: &str) -> Option<(usize, i64)> {
    let length = 1 + text.strip_prefix(['+', '-'])?.bytes().take_while(u8::is_ascii_digit).count();
    let hours: i64 = text[..length].parse().ok()?;
    (-23..=23).contains(&hours).then_some((length, hours))
}

fn seconds_of_day(civil: &CivilTime) -> i64 {
    civil.hour * 3600 + civil.minute * 60 + civil.second
}

/// Infers the year of a time that has none: the current year, adjusted around the turn of the year.
fn infer_year(now: i64, month: i64) -> Option<i64> {
    let now = jiff::Timestamp::from_nanosecond(now.into()).ok()?.to_zoned(TimeZone::UTC);
    let year = i64::from(now.year());
    Some(match (month, now.month()) {
        (12, 1) => year - 1,
        (1, 12) => year + 1,
        _ => year,
    })
}

/// Returns the UTC offset of `zone` at this time. As in Go, an abbreviation that the zone does not use means
/// UTC.
fn offset_in(zone: &TimeZone, civil: &CivilTime, name: &str) -> Option<i64> {
    if name.is_empty() {
        // Go's `time.Date` estimates the offset by reading the local time as UTC, then corrects it once. This
        // determines the result for times that a clock change skips or repeats.
        let offset_at = |seconds: i64| {
            jiff::Timestamp::from_second(seconds).ok().map(|time| i64::from(zone.to_offset(time).seconds()))
        };
        let local = days(civil)? * 86_400 + seconds_of_day(civil);
        return offset_at(local - offset_at(local)?);
    }
    let date = DateTime::new(
        civil.year.try_into().ok()?,
        civil.month.try_into().ok()?,
        civil.day.try_into().ok()?,
        civil.hour.try_into().ok()?,
        civil.minute.try_into().ok()?,
        civil.second.try_into().ok()?,
        0,
    );
    let timestamp = zone.to_ambiguous_timestamp(date.ok()?).compatible().ok()?;
    // The abbreviation may belong to another season, for example in the repeated hour when daylight saving
    // time ends. Go accepts any abbreviation of the zone (`Location.lookupName`).
    let offset_seconds = [0, 1, -91, 91, -182, 182].into_iter().find_map(|days: i64| {
        let nearby_time = timestamp.checked_add(SignedDuration::from_hours(days * 24)).ok()?;
        let info = zone.to_offset_info(nearby_time);
        (info.abbreviation() == name).then_some(info.offset().seconds())
    });
    Some(offset_seconds.map_or(0, i64::from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// 2026-12-22T00:00:00Z
    const NOW: i64 = 1_797_897_600 * NANOS;

    fn read(layout: &str, text: &str) -> Option<String> {
        let time = Layout::new(layout).parse(text, &TimeZone::UTC, NOW)?;
        Some(jiff::Timestamp::from_nanosecond(time.into()).unwrap().to_string())
    }

    #[test]
    fn layouts_parse_as_in_go() {
        for (layout, text, expected) in [
            ("Mon Jan _2 15:04:05 2006", "Thu Feb  4 21:00:57 2010", "2010-02-04T21:00:57Z"),
            ("Mon Jan 02 15:04:05 -0700 2006", "Thu Feb 04 21:00:57 -0800 2010", "2010-02-05T05:00:57Z"),
            ("Monday, 02-Jan-06 15:04:05 MST", "Thursday, 04-Feb-10 21:00:57 PST", "2010-02-04T21:00:57Z"),
            (
                "2006-01-02T15:04:05Z07:00",
                "2010-02-04T21:00:57.012345678+01:00",
                "2010-02-04T20:00:57.012345678Z",
            ),
            ("2006-01-02 15:04:05.000", "2010-02-04 21:00:57.123", "2010-02-04T21:00:57.123Z"),
            ("02/Jan/2006:15:04:05 -0700", "04/Feb/2010:21:00:57 +0000", "2010-02-04T21:00:57Z"),
            ("1/2/06 3:4:5 PM", "2/4/10 9:0:57 pm", "2010-02-04T21:00:57Z"),
            ("Jan 2 15:04:05", "Jan 4 21:00:57", "2027-01-04T21:00:57Z"),
            ("Jan 2 15:04:05", "Dec 4 21:00:57", "2026-12-04T21:00:57Z"),
            ("002 15:04", "338 21:00", "2026-12-04T21:00:00Z"),
            ("002 15:04", "004 21:00", "2027-01-04T21:00:00Z"),
            ("2006 002 15", "2010 035 21", "2010-02-04T21:00:00Z"),
            ("2006 002 15 -0700", "2010 035 21 +0200", "2010-02-04T19:00:00Z"),
            ("20060102150405", "20100204210057", "2010-02-04T21:00:57Z"),
            ("2006-01-02 15:04:05 MST", "2010-02-04 21:00:57 GMT+3", "2010-02-04T18:00:57Z"),
            ("2006-01-02 15:04:05 -0700 MST", "2010-02-04 21:00:57 +0300 +03", "2010-02-04T18:00:57Z"),
        ] {
            assert_eq!(read(layout, text).as_deref(), Some(expected), "{layout}: {text}");
        }
        for (layout, text) in [
            ("2006-01-02", "2010-02-30"),
            ("2006 002", "2010 366"),
            ("2006-01-02", "2010-2-3"),
            ("2006-01-02", "2010-02-03 "),
            ("15:04 2006", "24:00 2010"),
            ("2006-01-02 15:04:05.000", "2010-02-04 21:00:57.12"),
        ] {
            assert_eq!(read(layout, text), None, "{layout}: {text}");
        }
    }

    #[test]
    fn zone_abbreviation_is_accepted_in_any_season() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        for (text, expected) in [
            ("2026-10-25 02:30 CEST", "2026-10-25T00:30:00Z"),
            ("2026-10-25 02:30 CET", "2026-10-25T01:30:00Z"),
            ("2026-07-01 12:00 CET", "2026-07-01T11:00:00Z"),
            ("2026-07-01 12:00 PST", "2026-07-01T12:00:00Z"),
        ] {
            let time = Layout::new("2006-01-02 15:04 MST").parse(text, &zone, NOW).unwrap();
            assert_eq!(
                jiff::Timestamp::from_nanosecond(time.into()).unwrap().to_string(),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn local_times_during_a_clock_change_resolve_as_in_go() {
        let (east, west) = ("CET-1CEST,M3.5.0,M10.5.0/3", "EST5EDT,M3.2.0,M11.1.0");
        for (zone, text, expected) in [
            (east, "2026-03-29 02:30", "2026-03-29T01:30:00Z"),
            (east, "2026-10-25 02:30", "2026-10-25T01:30:00Z"),
            (west, "2026-03-08 02:30", "2026-03-08T06:30:00Z"),
            (west, "2026-11-01 01:30", "2026-11-01T05:30:00Z"),
        ] {
            let zone = TimeZone::posix(zone).unwrap();
            let time = Layout::new("2006-01-02 15:04").parse(text, &zone, NOW).unwrap();
            assert_eq!(jiff::Timestamp::from_nanosecond(time.into()).unwrap().to_string(), expected);
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(layout in "[0-9JanMonSTZ:.,_ -]{0,20}", text in "[0-9A-Za-z:.,_ +-]{0,20}|.*") {
            let _ = Layout::new(&layout).parse(&text, &TimeZone::UTC, NOW);
        }
    }
}
