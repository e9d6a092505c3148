//! Times and durations: `now()`, `date()`, `duration()`, their operators and their methods.
//!
//! A log record cannot hold these types, so they have expressions of their own. Wherever another value is
//! expected, they become Go's text for them.

use std::cmp::Ordering;
use std::fmt;

use go_compat::time::{Layout, Time};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::Expression;
use super::operator::BinaryOp;
use super::scope::Scope;
use crate::entry::{Value, expect_text};

/// The layouts that `date()` tries if it gets none.
const DEFAULT_LAYOUTS: [&str; 7] = [
    "2006-01-02",
    "15:04:05",
    "2006-01-02 15:04:05",
    "2006-01-02T15:04:05Z07:00",
    "02 Jan 06 15:04 MST",
    "Monday, 02-Jan-06 15:04:05 MST",
    "Mon, 02 Jan 2006 15:04:05 MST",
];

/// The methods without arguments that return a number.
const ACCESSORS: [(&str, Accessor); 14] = [
    ("Day", Accessor::OfTime(|time| time.civil().day().into())),
    ("Hour", Accessor::OfTime(|time| time.civil().hour().into())),
    ("Hours", Accessor::OfDuration(|duration| Value::Double(duration.as_secs_f64() / 3600.0))),
    ("Milliseconds", Accessor::OfDuration(|duration| Value::Int(duration.as_millis() as i64))),
    ("Minute", Accessor::OfTime(|time| time.civil().minute().into())),
    ("Minutes", Accessor::OfDuration(|duration| Value::Double(duration.as_secs_f64() / 60.0))),
    ("Second", Accessor::OfTime(|time| time.civil().second().into())),
    ("Seconds", Accessor::OfDuration(|duration| Value::Double(duration.as_secs_f64()))),
    ("Unix", Accessor::OfTime(|time| since_epoch(time, 1_000_000_000))),
    ("UnixMicro", Accessor::OfTime(|time| since_epoch(time, 1000))),
    ("UnixMilli", Accessor::OfTime(|time| since_epoch(time, 1_000_000))),
    ("UnixNano", Accessor::OfTime(|time| since_epoch(time, 1))),
    ("Year", Accessor::OfTime(|time| time.civil().year().into())),
    ("YearDay", Accessor::OfTime(|time| time.civil().day_of_year().into())),
];

/// An expression whose result is a time or a duration.
#[derive(Clone, Debug)]
pub(crate) enum TimeExpression {
    Now,
    Date { text: Expression, layout: Option<Expression>, zone: Option<Expression> },
    Duration(Expression),
    Add(Box<Self>, Box<Self>),
    Subtract(Box<Self>, Box<Self>),
    InZone(Box<Self>, TimeZone),
}

/// An expression that derives another value from times or durations.
#[derive(Clone, Debug)]
pub(crate) enum TimeQuery {
    Compare { left: TimeExpression, right: TimeExpression, is_true: fn(Ordering) -> bool },
    Format { time: TimeExpression, layout: Expression },
    Access(TimeExpression, Accessor),
    SortKey(TimeExpression),
}

/// A method that returns a number.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Accessor {
    OfTime(fn(&Time) -> i64),
    OfDuration(fn(SignedDuration) -> Value<'static>),
}

/// The result of a [`TimeExpression`].
pub(super) enum TimeValue {
    /// A time, and the zone whose clock changes apply to it.
    Time(Time, TimeZone),
    Duration(SignedDuration),
}

impl From<TimeExpression> for Expression {
    fn from(expression: TimeExpression) -> Self {
        Self::Time(expression.into())
    }
}

impl From<TimeQuery> for Expression {
    fn from(query: TimeQuery) -> Self {
        Self::TimeQuery(query.into())
    }
}

/// The functions that return a time or a duration.
pub(super) const TIME_FUNCTIONS: [&str; 3] = ["date", "duration", "now"];

/// Compiles a call of one of [`TIME_FUNCTIONS`].
pub(super) fn compile_call(name: &str, arguments: Vec<Expression>) -> Result<Expression, String> {
    let count = arguments.len();
    let mut arguments = arguments.into_iter();

    let call = match (name, arguments.next(), count) {
        ("now", None, _) => TimeExpression::Now,
        ("duration", Some(text), 1) => TimeExpression::Duration(text),
        ("date", Some(text), ..=3) => {
            TimeExpression::Date { text, layout: arguments.next(), zone: arguments.next() }
        }
        _ => return Err(format!("{name}() with {count} arguments is not supported")),
    };
    Ok(call.into())
}

/// Compiles a call of a method other than `In`.
pub(super) fn compile_method(
    receiver: TimeExpression,
    name: &str,
    mut arguments: Vec<Expression>,
) -> Result<Expression, String> {
    let accessor = ACCESSORS.iter().find(|accessor| accessor.0 == name).map(|accessor| accessor.1);

    match (name, arguments.pop(), accessor) {
        ("Format", Some(layout), _) if arguments.is_empty() => {
            Ok(TimeQuery::Format { time: receiver, layout }.into())
        }
        ("UTC", None, _) => Ok(TimeExpression::InZone(receiver.into(), TimeZone::UTC).into()),
        (_, None, Some(accessor)) => Ok(TimeQuery::Access(receiver, accessor).into()),
        _ => {
            let accessors = ACCESSORS.map(|accessor| accessor.0).join("(), ");
            Err(format!(
                "this call of {name}() is not supported; use Format(layout), In(zone), UTC(), {accessors}()"
            ))
        }
    }
}

/// Compiles an operator of which at least one operand is a time or a duration.
pub(super) fn compile_binary(
    operator: BinaryOp,
    left: Expression,
    right: Expression,
) -> Result<Expression, String> {
    let (Expression::Time(left), Expression::Time(right)) = (left, right) else {
        return Err(format!(
            "`{operator}` needs a time or a duration on both sides; use date() or duration()"
        ));
    };

    let is_true = match operator {
        BinaryOp::Add => return Ok(TimeExpression::Add(left, right).into()),
        BinaryOp::Subtract => return Ok(TimeExpression::Subtract(left, right).into()),
        BinaryOp::Equal => Ordering::is_eq,
        BinaryOp::NotEqual => Ordering::is_ne,
        BinaryOp::Less => Ordering::is_lt,
        BinaryOp::LessOrEqual => Ordering::is_le,
        BinaryOp::Greater => Ordering::is_gt,
        BinaryOp::GreaterOrEqual => Ordering::is_ge,
        _ => return Err(format!("`{operator}` does not apply to times and durations")),
    };
    Ok(TimeQuery::Compare { left: *left, right: *right, is_true }.into())
}

/// Returns the zone with an IANA name, like Go's `time.LoadLocation`.
pub(super) fn load_zone(name: &str) -> Result<TimeZone, String> {
    match name {
        "" => Ok(TimeZone::UTC),
        "Local" => Ok(TimeZone::system()),
        _ => TimeZone::get(name).map_err(|_| format!("unknown time zone {name:?}")),
    }
}

impl TimeExpression {
    pub(super) fn evaluate(&self, scope: Scope<'_, '_>) -> Result<TimeValue, String> {
        Ok(match self {
            Self::Now => TimeValue::in_zone(Timestamp::now(), TimeZone::system()),
            Self::Date { text, layout, zone } => {
                let layout = layout.as_ref().map(|layout| evaluate_text(layout, scope)).transpose()?;
                let zone = match zone {
                    Some(zone) => load_zone(&evaluate_text(zone, scope)?)?,
                    None => TimeZone::UTC,
                };
                let time = parse_date(&evaluate_text(text, scope)?, layout.as_deref(), &zone)?;

                // An offset in the text that differs from the zone's replaces the zone.
                let is_in_zone = zone.to_offset(time.instant) == time.offset;
                let zone = if is_in_zone { zone } else { TimeZone::fixed(time.offset) };
                TimeValue::Time(time, zone)
            }
            Self::Duration(text) => {
                let nanos = go_compat::duration::parse(&evaluate_text(text, scope)?);
                TimeValue::Duration(SignedDuration::from_nanos(nanos.map_err(|_| "invalid duration")?))
            }
            Self::Add(left, right) => left.evaluate(scope)?.add(right.evaluate(scope)?)?,
            Self::Subtract(left, right) => left.evaluate(scope)?.subtract(right.evaluate(scope)?)?,
            Self::InZone(time, zone) => {
                TimeValue::in_zone(time.evaluate(scope)?.into_time()?.instant, zone.clone())
            }
        })
    }
}

impl TimeQuery {
    pub(super) fn evaluate(&self, scope: Scope<'_, '_>) -> Result<Value<'static>, String> {
        Ok(match self {
            Self::Compare { left, right, is_true } => {
                Value::Bool(is_true(left.evaluate(scope)?.compare(&right.evaluate(scope)?)?))
            }
            Self::Format { time, layout } => {
                Value::from(time.evaluate(scope)?.into_time()?.format(&evaluate_text(layout, scope)?))
            }
            Self::Access(time, Accessor::OfTime(read)) => {
                Value::Int(read(&time.evaluate(scope)?.into_time()?))
            }
            Self::Access(duration, Accessor::OfDuration(read)) => {
                read(duration.evaluate(scope)?.into_duration()?)
            }
            Self::SortKey(time) => Value::from(time.evaluate(scope)?.sort_key()),
        })
    }
}

impl TimeValue {
    fn in_zone(instant: Timestamp, zone: TimeZone) -> Self {
        Self::Time(Time::new(instant, &zone), zone)
    }

    fn into_time(self) -> Result<Time, String> {
        match self {
            Self::Time(time, _) => Ok(time),
            Self::Duration(_) => Err("expected a time, but found a duration".to_owned()),
        }
    }

    fn into_duration(self) -> Result<SignedDuration, String> {
        match self {
            Self::Duration(duration) => Ok(duration),
            Self::Time(..) => Err("expected a duration, but found a time".to_owned()),
        }
    }

    fn add(self, other: Self) -> Result<Self, String> {
        match (self, other) {
            (Self::Duration(left), Self::Duration(right)) => Ok(Self::Duration(left.saturating_add(right))),
            (Self::Time(time, zone), other) | (other, Self::Time(time, zone)) => {
                let instant = time.instant.checked_add(other.into_duration()?);
                Ok(Self::in_zone(instant.map_err(|_| "the time is out of range")?, zone))
            }
        }
    }

    fn subtract(self, other: Self) -> Result<Self, String> {
        match other {
            Self::Time(time, _) => Ok(Self::Duration(self.into_time()?.instant.duration_since(time.instant))),
            Self::Duration(duration) => {
                self.add(Self::Duration(SignedDuration::ZERO.saturating_sub(duration)))
            }
        }
    }

    /// Returns text that sorts chronologically, which Go's text does not.
    fn sort_key(&self) -> String {
        let nanos = match self {
            Self::Time(time, _) => time.instant.as_nanosecond(),
            Self::Duration(duration) => duration.as_nanos(),
        };

        // An integer value is too small for the year 0, which a layout without a year yields.
        format!("{:032x}", nanos.abs_diff(i128::MIN))
    }

    fn compare(&self, other: &Self) -> Result<Ordering, String> {
        match (self, other) {
            (Self::Time(left, _), Self::Time(right, _)) => Ok(left.instant.cmp(&right.instant)),
            (Self::Duration(left), Self::Duration(right)) => Ok(left.cmp(right)),
            _ => Err("cannot compare a time with a duration".to_owned()),
        }
    }
}

impl fmt::Display for TimeValue {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Time(time, _) => time.fmt(formatter),
            Self::Duration(duration) => formatter.write_str(&go_compat::duration::format_signed(*duration)),
        }
    }
}

fn evaluate_text(expression: &Expression, scope: Scope<'_, '_>) -> Result<String, String> {
    Ok(expect_text(&*expression.evaluate_in(scope)?)?.to_owned())
}

/// The error does not quote the text, which may come from a log record.
fn parse_date(text: &str, layout: Option<&str>, zone: &TimeZone) -> Result<Time, String> {
    let parse = |layout: &str| Layout::new(layout).parse(text)?.time(zone);

    let time = match layout {
        Some(layout) => parse(layout),
        None => DEFAULT_LAYOUTS.into_iter().find_map(parse),
    };
    time.ok_or_else(|| "the text of date() does not match its layout".to_owned())
}

/// Returns the whole units of `unit_nanos` since the epoch, rounded down as in Go.
fn since_epoch(time: &Time, unit_nanos: i128) -> i64 {
    time.instant.as_nanosecond().div_euclid(unit_nanos) as i64
}
