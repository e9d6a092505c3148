//! Reads the fields of a time, element by element.

use jiff::tz::Offset;

use super::fields::Fields;
use super::layout::{Element, Layout, Names, OffsetStyle, Padding};

/// Finds one of the names at the start of a text, and returns its index in the list and its length in bytes.
pub type FindName<'a> = &'a dyn Fn(Names, &str) -> Option<(usize, usize)>;

/// `Z0700`, which `%z` of `strptime` expands to.
const ISO_OFFSET: OffsetStyle = OffsetStyle { has_z: true, separator: "", field_count: 2 };

impl Layout {
    /// Reads a time with the syntax of `time.Parse`. Unlike in Go, `PM` and `pm` match either case, and no
    /// number has a sign.
    #[must_use]
    pub fn parse<'t>(&self, text: &'t str) -> Option<Fields<'t>> {
        Parser::new(text, Syntax::Go, &find_english_name).parse(&self.elements)
    }

    /// Reads a time with the tolerance of `strptime`, and with the names of any locale. Padding and the
    /// separators of an offset are optional, a year may have two digits, and a fraction has any length.
    #[must_use]
    pub fn parse_lenient<'t>(&self, text: &'t str, find_name: FindName<'_>) -> Option<Fields<'t>> {
        Parser::new(text, Syntax::Lenient, find_name).parse(&self.elements)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    Go,
    Lenient,
}

/// The remaining input and the fields parsed so far.
struct Parser<'t, 'n> {
    rest: &'t str,
    fields: Fields<'t>,
    is_afternoon: Option<bool>,
    syntax: Syntax,
    find_name: FindName<'n>,
}

impl<'t, 'n> Parser<'t, 'n> {
    fn new(text: &'t str, syntax: Syntax, find_name: FindName<'n>) -> Self {
        Self { rest: text, fields: Fields::default(), is_afternoon: None, syntax, find_name }
    }

    fn parse(mut self, elements: &[Element]) -> Option<Fields<'t>> {
        for (index, element) in elements.iter().enumerate() {
            self.element(*element, elements.get(index + 1))?;
        }

        match self.is_afternoon {
            Some(true) if self.fields.hour < 12 => self.fields.hour += 12,
            Some(false) if self.fields.hour == 12 => self.fields.hour = 0,
            _ => {}
        }
        self.rest.is_empty().then_some(self.fields)
    }

    fn element(&mut self, element: Element, next: Option<&Element>) -> Option<()> {
        let is_lenient = self.syntax == Syntax::Lenient;
        match element {
            Element::Literal(' ') => self.spaces()?,
            Element::Literal(character) => self.rest = self.rest.strip_prefix(character)?,
            Element::LongYear => self.fields.year = Some(self.year(if is_lenient { 2 } else { 4 }, 4)?),
            Element::ShortYear => self.fields.year = Some(self.year(2, 2)?),
            Element::Month(padding) => self.fields.month = Some(self.number(padding)?),
            Element::Day(padding) => self.fields.day = Some(self.number(padding)?),
            Element::DayOfYear(padding) => self.fields.day_of_year = Some(self.day_of_year(padding)?),
            Element::Hour => self.fields.hour = self.number(Padding::None)?,
            Element::Hour12(padding) => self.fields.hour = self.number(padding).filter(|hour| *hour <= 12)?,
            Element::Minute(padding) => self.fields.minute = self.number(padding)?,
            Element::Second(padding) => self.second(padding, next)?,
            Element::Fraction(count) if !is_lenient => {
                self.rest = self.rest.strip_prefix(['.', ','])?;
                self.fields.nanosecond = nanoseconds(self.digits(count, count)?);
            }
            Element::Fraction(_) | Element::OptionalFraction => self.optional_fraction(),
            Element::FractionDigits => self.fields.nanosecond = nanoseconds(self.digits(0, usize::MAX)?),
            Element::UnixSeconds => self.fields.unix_seconds = Some(self.digits(1, 12)?.parse().ok()?),
            Element::Name(names) => self.name(names)?,
            Element::Abbreviation if is_lenient => self.lenient_abbreviation()?,
            Element::Abbreviation => self.abbreviation()?,
            Element::Offset(style) if is_lenient => self.fields.offset = Some(self.lenient_offset(style)?),
            Element::Offset(style) => self.fields.offset = Some(self.offset(style)?),
        }
        Some(())
    }

    fn take(&mut self, length: usize) -> Option<&'t str> {
        let (consumed, rest) = self.rest.split_at_checked(length)?;
        self.rest = rest;
        Some(consumed)
    }

    /// Consumes `character` if it is next.
    fn skip(&mut self, character: char) {
        self.rest = self.rest.strip_prefix(character).unwrap_or(self.rest);
    }

    fn digits(&mut self, min: usize, max: usize) -> Option<&'t str> {
        let count = self.rest.bytes().take(max).take_while(u8::is_ascii_digit).count();
        if count < min { None } else { self.take(count) }
    }

    /// Consumes a run of spaces, which may be empty only at the end of the input.
    fn spaces(&mut self) -> Option<()> {
        let before = self.rest;
        self.rest = match self.syntax {
            Syntax::Go => before.trim_start_matches(' '),
            Syntax::Lenient => before.trim_start(),
        };
        (self.rest.len() < before.len() || before.is_empty()).then_some(())
    }

    fn year(&mut self, min_digits: usize, max_digits: usize) -> Option<i16> {
        let digits = self.digits(min_digits, max_digits)?;
        let year: i16 = digits.parse().ok()?;
        match digits.len() {
            4 => Some(year),
            2 if year >= 69 => Some(1900 + year),
            2 => Some(2000 + year),
            _ => None,
        }
    }

    /// Consumes a number of at most two digits.
    fn number(&mut self, padding: Padding) -> Option<i8> {
        let padding = if self.syntax == Syntax::Lenient { Padding::Space } else { padding };
        if padding == Padding::Space {
            self.skip(' ');
        }
        self.digits(if padding == Padding::Zero { 2 } else { 1 }, 2)?.parse().ok()
    }

    fn day_of_year(&mut self, padding: Padding) -> Option<i16> {
        match (self.syntax, padding) {
            (Syntax::Go, Padding::Zero) => return self.digits(3, 3)?.parse().ok(),
            (Syntax::Go, _) => (0..2).for_each(|_| self.skip(' ')),
            (Syntax::Lenient, _) => self.rest = self.rest.trim_start_matches(' '),
        }
        self.digits(1, 3)?.parse().ok()
    }

    fn second(&mut self, padding: Padding, next: Option<&Element>) -> Option<()> {
        self.fields.second = self.number(padding)?;

        // The input may have a fraction even if the layout does not.
        let is_separator_next = match self.syntax {
            Syntax::Go => matches!(next, Some(Element::Fraction(_) | Element::OptionalFraction)),
            Syntax::Lenient => matches!(next, Some(Element::Literal('.' | ','))),
        };
        if !is_separator_next {
            self.optional_fraction();
        }
        Some(())
    }

    fn optional_fraction(&mut self) {
        if let [b'.' | b',', b'0'..=b'9', ..] = self.rest.as_bytes() {
            self.rest = &self.rest[1..];
            self.fields.nanosecond = self.digits(1, usize::MAX).map_or(0, nanoseconds);
        }
    }

    fn name(&mut self, names: Names) -> Option<()> {
        let (index, length) = (self.find_name)(names, self.rest)?;
        self.take(length)?;

        match names {
            Names::ShortMonths | Names::LongMonths => self.fields.month = Some(index as i8 + 1),
            Names::DayPeriods => self.is_afternoon = Some(index == 1),
            Names::ShortDays | Names::LongDays => {}
        }
        Some(())
    }

    /// Consumes a zone abbreviation such as `CEST` or `GMT+3`, or `+03` for a zone without one.
    fn abbreviation(&mut self) -> Option<()> {
        let letters = self.rest.bytes().take_while(u8::is_ascii_uppercase).count();
        let length = match self.rest.as_bytes() {
            [b'+' | b'-', ..] => signed_hours(self.rest)?.0,
            [b'U', b'T', b'C', ..] | [b'G', b'M', b'T', ..] => 3,
            [b'C', b'h', b'S', b'T', ..] | [b'M', b'e', b'S', b'T', ..] => 4,
            _ if letters == 3 || &self.rest[..letters] == "WITA" => letters,
            bytes if (4..=5).contains(&letters) && bytes[letters - 1] == b'T' => letters,
            _ => return None,
        };
        let name = self.take(length)?;
        self.fields.abbreviation = Some(name);

        if name == "UTC" {
            self.fields.offset = Some(Offset::UTC);
        } else if name == "GMT" {
            // Go displays the time of `GMT+3` in that zone, but reads it as UTC. This applies the offset.
            let (length, hours) = signed_hours(self.rest).unwrap_or_default();
            self.take(length)?;
            self.fields.offset = self.fields.offset.or(Offset::from_hours(hours).ok());
        }
        Some(())
    }

    /// Like [`Self::abbreviation`], but accepts any three to five letters.
    fn lenient_abbreviation(&mut self) -> Option<()> {
        let name = self.take(self.rest.bytes().take_while(u8::is_ascii_alphabetic).count())?;
        let offset = match name {
            "" | "GMT" if self.rest.starts_with(['+', '-']) => {
                self.lenient_offset(OffsetStyle { field_count: 1, ..ISO_OFFSET })?
            }
            "UTC" | "GMT" => Offset::UTC,
            _ => {
                self.fields.abbreviation = Some(name);
                return (3..=5).contains(&name.len()).then_some(());
            }
        };

        // An explicit offset takes precedence.
        self.fields.offset.get_or_insert(offset);
        Some(())
    }

    fn offset(&mut self, style: OffsetStyle) -> Option<Offset> {
        let sign = match self.take(1)? {
            "Z" if style.has_z => return Some(Offset::UTC),
            "+" => 1,
            "-" => -1,
            _ => return None,
        };

        let mut seconds = 0;
        for (unit, max) in [(3600, 24), (60, 60), (1, 60)].into_iter().take(style.field_count) {
            if unit < 3600 {
                self.rest = self.rest.strip_prefix(style.separator)?;
            }
            seconds += self.digits(2, 2)?.parse::<i32>().ok().filter(|value| *value <= max)? * unit;
        }
        Offset::from_seconds(sign * seconds).ok()
    }

    fn lenient_offset(&mut self, style: OffsetStyle) -> Option<Offset> {
        // As in ISO 8601, the minutes of `%z` are optional.
        let has_minutes = matches!(self.rest.as_bytes().get("+01".len()), Some(b'0'..=b'9' | b':'));
        let field_count = if style == ISO_OFFSET && !has_minutes { 1 } else { style.field_count };

        let sign = match self.take(1)? {
            "Z" => return Some(Offset::UTC),
            "+" => 1,
            "-" => -1,
            _ => return None,
        };

        let mut seconds = 0;
        for unit in [3600, 60, 1].into_iter().take(field_count) {
            self.skip(':');
            seconds += self.digits(1, 2)?.parse::<i32>().ok()? * unit;
        }
        Offset::from_seconds(sign * seconds).ok()
    }
}

fn find_english_name(names: Names, text: &str) -> Option<(usize, usize)> {
    names.english().enumerate().find_map(|(index, name)| {
        text.get(..name.len())?.eq_ignore_ascii_case(name).then_some((index, name.len()))
    })
}

/// Converts the digits of a fraction. Digits beyond the ninth are ignored.
fn nanoseconds(digits: &str) -> i32 {
    let padded = digits.bytes().chain(std::iter::repeat(b'0')).take(9);
    padded.fold(0, |sum, digit| sum * 10 + i32::from(digit - b'0'))
}

/// Returns the length and the value of a signed number of hours, such as `+3`, at the start of `text`.
/// A larger number, as in `GMT+0200`, is not part of the zone name.
fn signed_hours(text: &str) -> Option<(usize, i8)> {
    let length = 1 + text.strip_prefix(['+', '-'])?.bytes().take_while(u8::is_ascii_digit).count();
    let hours: i8 = text[..length].parse().ok()?;
    (-23..=23).contains(&hours).then_some((length, hours))
}
