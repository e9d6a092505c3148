//! Splits a layout into its elements.

/// A list of names that an element selects from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Names {
    /// `Sun` to `Sat`.
    ShortDays,
    /// `Sunday` to `Saturday`.
    LongDays,
    /// `Jan` to `Dec`.
    ShortMonths,
    /// `January` to `December`.
    LongMonths,
    /// `AM` and `PM`.
    DayPeriods,
}

impl Names {
    /// Returns the English names in order.
    pub(super) fn english(self) -> impl Iterator<Item = &'static str> {
        let names: &'static [&'static str] = match self {
            Self::ShortDays => &["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"],
            Self::LongDays => &["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"],
            Self::ShortMonths => {
                &["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
            }
            Self::LongMonths => &[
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
            ],
            Self::DayPeriods => &["AM", "PM"],
        };

        names.iter().copied()
    }
}

/// What fills a number to its full width.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Padding {
    None,
    Zero,
    Space,
}

/// The notation of a UTC offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OffsetStyle {
    /// Whether UTC is written as `Z`.
    pub has_z: bool,
    pub separator: &'static str,
    /// How many of the hours, minutes and seconds are written.
    pub field_count: usize,
}

/// An element of a layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Element {
    Literal(char),
    LongYear,
    ShortYear,
    Month(Padding),
    Day(Padding),
    DayOfYear(Padding),
    Hour,
    Hour12(Padding),
    Minute(Padding),
    Second(Padding),
    /// `.000`: exactly this many digits.
    Fraction(usize),
    /// `.999`: any number of digits, or none.
    OptionalFraction,
    Name(Names),
    Abbreviation,
    Offset(OffsetStyle),
    /// Fractional digits without a separator, which no Go layout can express.
    FractionDigits,
    /// Seconds since the epoch, which no Go layout can express.
    UnixSeconds,
}

/// The elements with a fixed spelling. If one is a prefix of another, the longer one comes first.
const ELEMENTS: &[(&str, Element)] = &[
    ("January", Element::Name(Names::LongMonths)),
    ("Jan", Element::Name(Names::ShortMonths)),
    ("Monday", Element::Name(Names::LongDays)),
    ("Mon", Element::Name(Names::ShortDays)),
    ("PM", Element::Name(Names::DayPeriods)),
    ("pm", Element::Name(Names::DayPeriods)),
    ("MST", Element::Abbreviation),
    ("002", Element::DayOfYear(Padding::Zero)),
    ("01", Element::Month(Padding::Zero)),
    ("02", Element::Day(Padding::Zero)),
    ("03", Element::Hour12(Padding::Zero)),
    ("04", Element::Minute(Padding::Zero)),
    ("05", Element::Second(Padding::Zero)),
    ("06", Element::ShortYear),
    ("15", Element::Hour),
    ("1", Element::Month(Padding::None)),
    ("2006", Element::LongYear),
    ("2", Element::Day(Padding::None)),
    ("__2", Element::DayOfYear(Padding::Space)),
    ("_2", Element::Day(Padding::Space)),
    ("3", Element::Hour12(Padding::None)),
    ("4", Element::Minute(Padding::None)),
    ("5", Element::Second(Padding::None)),
];

/// The spellings of an offset after its `-` or `Z`, with their separators and numbers of fields.
const OFFSETS: [(&str, &str, usize); 5] =
    [("07:00:00", ":", 3), ("070000", "", 3), ("07:00", ":", 2), ("0700", "", 2), ("07", "", 1)];

/// A compiled layout.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    pub(super) elements: Vec<Element>,
}

impl Layout {
    /// Compiles a layout. Text that is not an element matches itself.
    #[must_use]
    pub fn new(layout: &str) -> Self {
        let mut compiled = Self::default();
        compiled.push(layout);
        compiled
    }

    /// Appends a layout. Its start never forms an element with the end of the previous one.
    pub fn push(&mut self, mut layout: &str) {
        while let Some((element, length)) = next_element(layout) {
            // One space matches a run of spaces.
            if element != Element::Literal(' ') || self.elements.last() != Some(&element) {
                self.elements.push(element);
            }
            layout = &layout[length..];
        }
    }

    /// Appends an element for fractional seconds without a separator, like `%f` of `strptime`.
    pub fn push_fraction_digits(&mut self) {
        self.elements.push(Element::FractionDigits);
    }

    /// Appends an element for seconds since the epoch, like `%s` of `strptime`.
    pub fn push_unix_seconds(&mut self) {
        self.elements.push(Element::UnixSeconds);
    }

    /// Returns whether the layout contains only literal text.
    #[must_use]
    pub fn is_literal(&self) -> bool {
        self.elements.iter().all(|element| matches!(element, Element::Literal(_)))
    }
}

/// Returns the element at the start of `layout` and its length, or `None` at the end.
pub(super) fn next_element(layout: &str) -> Option<(Element, usize)> {
    let first = layout.chars().next()?;
    let element = match first {
        '.' | ',' => fraction(&layout[1..]),
        '-' | 'Z' => offset(layout),
        _ => fixed_element(layout),
    };
    Some(element.unwrap_or((Element::Literal(first), first.len_utf8())))
}

fn fraction(digits: &str) -> Option<(Element, usize)> {
    let digit = digits.chars().next().filter(|digit| matches!(digit, '0' | '9'))?;
    let rest = digits.trim_start_matches(digit);
    if rest.starts_with(|next: char| next.is_ascii_digit()) {
        return None;
    }

    let count = digits.len() - rest.len();
    let element = if digit == '0' { Element::Fraction(count) } else { Element::OptionalFraction };
    Some((element, 1 + count))
}

fn offset(layout: &str) -> Option<(Element, usize)> {
    let (text, separator, field_count) =
        OFFSETS.into_iter().find(|(text, ..)| layout[1..].starts_with(text))?;
    let style = OffsetStyle { has_z: layout.starts_with('Z'), separator, field_count };
    Some((Element::Offset(style), 1 + text.len()))
}

fn fixed_element(layout: &str) -> Option<(Element, usize)> {
    let &(text, element) = ELEMENTS.iter().find(|(text, _)| layout.starts_with(text))?;

    // The `Mon` in `Monitor` is not a weekday, and `_2006` is an underscore followed by a year.
    let is_word =
        matches!(text, "Jan" | "Mon") && layout[3..].starts_with(|next: char| next.is_ascii_lowercase());
    (!is_word && !layout.starts_with("_2006")).then_some((element, text.len()))
}
