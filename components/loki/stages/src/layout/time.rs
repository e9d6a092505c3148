//! Formats and parses times that keep their zone, like Go's `time.Time`.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};

use super::{CivilTime, Element, Layout, MONTHS, NANOS, Parser, WEEKDAYS, next};

/// An instant with the UTC offset and the abbreviation of its zone.
pub(crate) struct Time {
    pub instant: Timestamp,
    pub offset: Offset,
    pub abbreviation: String,
}

impl Layout {
    /// Parses like `time.ParseInLocation`. Without a year in the layout, the year is 0.
    pub(crate) fn parse_time(&self, text: &str, zone: &TimeZone) -> Option<Time> {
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
        // The calendar repeats every 400 years, so any year can be shifted into the range of `finish`.
        let cycles = (parser.civil.year - 1850).div_euclid(400);
        parser.civil.year -= cycles * 400;
        let (offset, name) = (parser.offset, parser.zone);
        let shifted = i128::from(parser.finish(true, zone, 0)?);
        let local = Time::new(Timestamp::from_nanosecond(shifted).ok()?, zone);
        let shift = i128::from(cycles * 146_097 * 86_400) * i128::from(NANOS);
        let instant = Timestamp::from_nanosecond(shifted + shift).ok()?;
        let offset = match offset {
            Some(seconds) => Offset::from_seconds(i32::try_from(seconds).ok()?).ok()?,
            None if name.is_empty() || name == local.abbreviation => local.offset,
            None => Offset::UTC,
        };
        let abbreviation = match name {
            "" if offset == local.offset => local.abbreviation,
            "" if offset == Offset::UTC => "UTC".to_owned(),
            _ => name.to_owned(),
        };
        Some(Time { instant, offset, abbreviation })
    }
}

impl Time {
    pub(crate) fn new(instant: Timestamp, zone: &TimeZone) -> Self {
        let info = zone.to_offset_info(instant);
        Self { instant, offset: info.offset(), abbreviation: info.abbreviation().to_owned() }
    }

    pub(crate) fn civil(&self) -> DateTime {
        self.offset.to_datetime(self.instant)
    }

    pub(crate) fn format(&self, layout: &str) -> String {
        let mut output = String::new();
        let mut rest = layout;
        while let Some(first) = rest.chars().next() {
            let (element, length) =
                next(rest).unwrap_or_else(|| (Element::Text(first.into()), first.len_utf8()));
            output.push_str(&self.format_element(element, &rest[..length]));
            rest = &rest[length..];
        }
        output
    }

    /// `source` is the element's text in the layout, which distinguishes variants that parse alike.
    fn format_element(&self, element: Element, source: &str) -> String {
        let civil = self.civil();
        let number =
            |value: i8, is_fixed: bool| if is_fixed { format!("{value:02}") } else { value.to_string() };
        let month = MONTHS[civil.month() as usize - 1];
        let weekday = WEEKDAYS[civil.weekday().to_sunday_zero_offset() as usize];
        match element {
            Element::Text(text) => text,
            Element::LongYear => format!("{:04}", civil.year()),
            Element::Year => format!("{:02}", civil.year() % 100),
            Element::LongMonth => month.to_owned(),
            Element::Month => month[..3].to_owned(),
            Element::MonthNumber(is_fixed) => number(civil.month(), is_fixed),
            Element::LongWeekday => weekday.to_owned(),
            Element::Weekday => weekday[..3].to_owned(),
            Element::Day(is_fixed) => number(civil.day(), is_fixed),
            Element::SpacedDay => format!("{:2}", civil.day()),
            Element::DayOfYear(true) => format!("{:03}", civil.day_of_year()),
            Element::DayOfYear(false) => format!("{:3}", civil.day_of_year()),
            Element::Hour => number(civil.hour(), true),
            Element::Hour12(is_fixed) => number((civil.hour() + 11) % 12 + 1, is_fixed),
            Element::Minute(is_fixed) => number(civil.minute(), is_fixed),
            Element::Second(is_fixed) => number(civil.second(), is_fixed),
            Element::Fraction(_) | Element::AnyFraction => {
                let mut fraction = format!("{}{:09}", &source[..1], civil.subsec_nanosecond());
                fraction.truncate(source.len());
                if source.ends_with('9') {
                    fraction.trim_end_matches(['0', '.', ',']).to_owned()
                } else {
                    fraction
                }
            }
            Element::AmPm => {
                let meridiem = if civil.hour() < 12 { "AM" } else { "PM" };
                if source == "pm" { meridiem.to_lowercase() } else { meridiem.to_owned() }
            }
            Element::Zone if self.abbreviation.is_empty() => self.format("-0700"),
            Element::Zone => self.abbreviation.clone(),
            Element::Offset { allows_z: true, .. } if self.offset == Offset::UTC => "Z".to_owned(),
            Element::Offset { colon, length, .. } => {
                let seconds = self.offset.seconds().abs();
                let parts =
                    [seconds / 3600, seconds / 60 % 60, seconds % 60].map(|part| format!("{part:02}"));
                let sign = if self.offset.is_negative() { '-' } else { '+' };
                format!("{sign}{}", parts[..length].join(if colon { ":" } else { "" }))
            }
        }
    }
}
