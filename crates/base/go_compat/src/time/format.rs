//! Formats times that keep their zone, like Go's `time.Time`.

use std::fmt;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};

use super::layout::{Element, Names, OffsetStyle, Padding, next_element};

/// An instant with its zone. It displays like `Time.String`: `2020-09-13 12:26:45.4 +0000 UTC`.
#[derive(Clone, Debug)]
pub struct Time {
    /// The instant.
    pub instant: Timestamp,
    /// The UTC offset of the zone at this instant.
    pub offset: Offset,
    /// The abbreviation of the zone. If it is empty, layouts show the offset instead.
    pub abbreviation: String,
}

impl Time {
    /// Returns an instant in a zone.
    #[must_use]
    pub fn new(instant: Timestamp, zone: &TimeZone) -> Self {
        let info = zone.to_offset_info(instant);
        Self { instant, offset: info.offset(), abbreviation: info.abbreviation().to_owned() }
    }

    /// Returns the local date and time.
    #[must_use]
    pub fn civil(&self) -> DateTime {
        self.offset.to_datetime(self.instant)
    }

    /// Formats like `Time.Format`.
    #[must_use]
    pub fn format(&self, mut layout: &str) -> String {
        let civil = self.civil();
        let mut output = String::new();
        while let Some((element, length)) = next_element(layout) {
            let (source, rest) = layout.split_at(length);
            match element {
                Element::Literal(character) => output.push(character),
                _ => output.push_str(&self.format_element(element, source, civil)),
            }
            layout = rest;
        }
        output
    }

    /// `source` is the element's text in the layout, which distinguishes variants that parse alike.
    fn format_element(&self, element: Element, source: &str, civil: DateTime) -> String {
        match element {
            Element::Literal(_) | Element::FractionDigits | Element::UnixSeconds => source.to_owned(),
            Element::LongYear => format!("{:04}", civil.year()),
            Element::ShortYear => format!("{:02}", civil.year() % 100),
            Element::Month(padding) => padded(civil.month(), padding),
            Element::Day(padding) => padded(civil.day(), padding),
            Element::DayOfYear(Padding::Zero) => format!("{:03}", civil.day_of_year()),
            Element::DayOfYear(_) => format!("{:3}", civil.day_of_year()),
            Element::Hour => padded(civil.hour(), Padding::Zero),
            Element::Hour12(padding) => padded((civil.hour() + 11) % 12 + 1, padding),
            Element::Minute(padding) => padded(civil.minute(), padding),
            Element::Second(padding) => padded(civil.second(), padding),
            Element::Fraction(_) => fraction(civil, source),
            Element::OptionalFraction => fraction(civil, source).trim_end_matches(['0', '.', ',']).to_owned(),
            Element::Name(names) if source == "pm" => name(names, civil).to_lowercase(),
            Element::Name(names) => name(names, civil).to_owned(),
            Element::Abbreviation if self.abbreviation.is_empty() => self.format("-0700"),
            Element::Abbreviation => self.abbreviation.clone(),
            Element::Offset(style) => format_offset(self.offset, style),
        }
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.format("2006-01-02 15:04:05.999999999 -0700 MST"))
    }
}

fn padded(number: i8, padding: Padding) -> String {
    match padding {
        Padding::None => number.to_string(),
        Padding::Zero => format!("{number:02}"),
        Padding::Space => format!("{number:2}"),
    }
}

/// Formats the fraction with the separator and the number of digits that `source` has.
fn fraction(civil: DateTime, source: &str) -> String {
    let mut text = format!("{}{:09}", &source[..1], civil.subsec_nanosecond());
    text.truncate(source.len());
    text
}

fn name(names: Names, civil: DateTime) -> &'static str {
    let index = match names {
        Names::ShortDays | Names::LongDays => civil.weekday().to_sunday_zero_offset(),
        Names::ShortMonths | Names::LongMonths => civil.month() - 1,
        Names::DayPeriods => civil.hour() / 12,
    };
    names.english().nth(index as usize).unwrap_or_default()
}

fn format_offset(offset: Offset, style: OffsetStyle) -> String {
    if style.has_z && offset == Offset::UTC {
        return "Z".to_owned();
    }

    let sign = if offset.is_negative() { '-' } else { '+' };
    let seconds = offset.seconds().abs();
    let fields = [seconds / 3600, seconds / 60 % 60, seconds % 60].map(|field| format!("{field:02}"));
    format!("{sign}{}", fields[..style.field_count].join(style.separator))
}
