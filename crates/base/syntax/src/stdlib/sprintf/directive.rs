//! Reads the directives of a format: `%[index]flags width.precision verb`.

use crate::value::{Number, Value};

/// The maximum width and precision. Go treats larger values as errors.
const MAX_SIZE: usize = 1_000_000;

/// A directive and its operand.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "Go's flags")]
pub(super) struct Directive {
    pub verb: char,
    pub operand: Operand,
    pub plus: bool,
    pub minus: bool,
    pub sharp: bool,
    pub space: bool,
    pub zero: bool,
    pub width: Option<usize>,
    pub precision: Option<usize>,
    pub bad_width: bool,
    pub bad_precision: bool,
}

/// The operand of a directive.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Operand {
    /// The format ends within the directive.
    NoVerb,
    /// `%%`
    Percent,
    /// The index in brackets is invalid.
    BadIndex,
    /// There are too few arguments.
    Missing,
    /// The argument at this index.
    Argument(usize),
}

impl Directive {
    /// Creates a directive without flags, width or precision.
    pub const fn plain(verb: char) -> Self {
        Self {
            verb,
            operand: Operand::NoVerb,
            plus: false,
            minus: false,
            sharp: false,
            space: false,
            zero: false,
            width: None,
            precision: None,
            bad_width: false,
            bad_precision: false,
        }
    }
}

/// A parser for a format string.
pub(super) struct DirectiveParser<'a> {
    rest: &'a str,
    arguments: &'a [Value],
    next: usize,
    /// Whether any directive has an explicit index, in which case unused arguments are not an error.
    reordered: bool,
    /// Whether the index of the current directive is valid.
    is_index_valid: bool,
    /// Whether the last parsed element was an index, which must not be followed by a width or a `.`.
    after_index: bool,
}

impl<'a> DirectiveParser<'a> {
    pub const fn new(format: &'a str, arguments: &'a [Value]) -> Self {
        Self { rest: format, arguments, next: 0, reordered: false, is_index_valid: true, after_index: false }
    }

    /// Returns the next literal text and the directive after it. Trailing text has no directive.
    pub fn next_directive(&mut self) -> Option<(&'a str, Option<Directive>)> {
        if self.rest.is_empty() {
            return None;
        }
        let Some((text, rest)) = self.rest.split_once('%') else {
            return Some((std::mem::take(&mut self.rest), None));
        };
        self.rest = rest;
        Some((text, Some(self.directive())))
    }

    /// Returns the arguments after the last used one, or none if any directive has an explicit index.
    pub fn extra_arguments(&self) -> &'a [Value] {
        if self.reordered { &[] } else { self.arguments.get(self.next..).unwrap_or_default() }
    }

    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn eat(&mut self, expected: char) -> bool {
        let found = self.rest.strip_prefix(expected);
        self.rest = found.unwrap_or(self.rest);
        found.is_some()
    }

    fn directive(&mut self) -> Directive {
        let mut directive = Directive::plain(' ');
        self.is_index_valid = true;
        self.after_index = false;
        self.flags(&mut directive);
        self.index();
        self.width(&mut directive);
        self.precision(&mut directive);
        if !self.after_index {
            self.index();
        }
        self.verb(&mut directive);
        directive
    }

    fn flags(&mut self, directive: &mut Directive) {
        loop {
            match self.peek() {
                Some('#') => directive.sharp = true,
                Some('0') => directive.zero = true,
                Some('+') => directive.plus = true,
                Some('-') => directive.minus = true,
                Some(' ') => directive.space = true,
                _ => return,
            }
            self.rest = self.rest.get(1..).unwrap_or_default();
        }
    }

    /// Parses a 1-based `[n]`.
    fn index(&mut self) {
        let Some(inner) = self.rest.strip_prefix('[') else { return };
        self.reordered = true;
        let Some((digits, rest)) = inner.split_once(']') else {
            self.is_index_valid = false;
            self.rest = inner;
            return;
        };
        self.rest = rest;
        let is_number = digits.bytes().all(|digit| digit.is_ascii_digit());
        let index = if is_number { digits.parse::<usize>().ok() } else { None };
        match index.and_then(|index| index.checked_sub(1)).filter(|index| *index < self.arguments.len()) {
            Some(index) => {
                self.next = index;
                self.after_index = true;
            }
            None => self.is_index_valid = false,
        }
    }

    fn width(&mut self, directive: &mut Directive) {
        if self.eat('*') {
            match self.size_argument() {
                Some(width) => {
                    directive.width = Some(width.unsigned_abs());
                    if width < 0 {
                        directive.minus = true;
                        directive.zero = false;
                    }
                }
                None => directive.bad_width = true,
            }
            self.after_index = false;
        } else if let Some(width) = self.number() {
            directive.width = Some(width);
            // An index before a width, as in "%[3]2d", is invalid.
            self.is_index_valid &= !self.after_index;
        }
    }

    fn precision(&mut self, directive: &mut Directive) {
        if !self.eat('.') {
            return;
        }
        self.is_index_valid &= !self.after_index;
        self.index();
        if self.eat('*') {
            match self.size_argument() {
                Some(precision) => directive.precision = usize::try_from(precision).ok(),
                None => directive.bad_precision = true,
            }
            directive.bad_precision |= directive.precision.is_none();
            self.after_index = false;
        } else {
            directive.precision = Some(self.number().unwrap_or(0));
        }
    }

    /// Consumes digits. Returns `None` if there are none or the number is too large.
    fn number(&mut self) -> Option<usize> {
        let end = self.rest.find(|character: char| !character.is_ascii_digit()).unwrap_or(self.rest.len());
        let (digits, rest) = self.rest.split_at(end);
        let number = digits.parse().ok();
        if number.is_some_and(|number| number > MAX_SIZE) || (number.is_none() && end > 0) {
            self.rest = rest;
            return None;
        }
        self.rest = rest;
        number
    }

    fn size_argument(&mut self) -> Option<isize> {
        let argument = self.arguments.get(self.next)?;
        self.next += 1;
        let Value::Number(Number::Int(size)) = argument else { return None };
        isize::try_from(*size).ok().filter(|size| size.unsigned_abs() <= MAX_SIZE)
    }

    fn verb(&mut self, directive: &mut Directive) {
        let Some(verb) = self.peek() else { return };
        self.rest = self.rest.get(verb.len_utf8()..).unwrap_or_default();
        directive.verb = verb;
        directive.operand = if verb == '%' {
            Operand::Percent
        } else if !self.is_index_valid {
            Operand::BadIndex
        } else if self.next >= self.arguments.len() {
            Operand::Missing
        } else {
            self.next += 1;
            Operand::Argument(self.next - 1)
        };
    }
}
