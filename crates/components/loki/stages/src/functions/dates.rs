//! Date and duration functions. A time is represented by the string that Go prints for it.

use std::sync::LazyLock;
use std::time::Duration;

use go_compat::duration::format_signed;
use go_compat::time::{Layout, Time};
use gotmpl::Value;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use super::Parameter::{Any, Typed};
use super::{Arguments, Function, Outcome, exec_error, text};

const ZERO_TIME: &str = "0001-01-01 00:00:00 +0000 UTC";

pub(super) const FUNCTIONS: &[Function] = &[
    (&["now"], &[Any], |_| to_value(&Time::new(Timestamp::now(), &TimeZone::system()))),
    (&["date"], &[Typed, Any], |a| {
        text(Time::new(instant(&a.value(1)), &TimeZone::system()).format(&a.text(0)))
    }),
    (&["dateInZone", "date_in_zone"], &[Typed, Any, Typed], |a| {
        text(Time::new(instant(&a.value(1)), &zone(&a.text(2))).format(&a.text(0)))
    }),
    (&["htmlDate"], &[Any], |a| {
        text(Time::new(instant(&a.value(0)), &TimeZone::system()).format("2006-01-02"))
    }),
    (&["htmlDateInZone"], &[Any, Typed], |a| {
        text(Time::new(instant(&a.value(0)), &zone(&a.text(1))).format("2006-01-02"))
    }),
    (&["toDate"], &[Typed], |a| to_date(a).or_else(|_| text(ZERO_TIME))),
    (&["mustToDate"], &[Typed], to_date),
    (&["<rfc3339>"], &[Typed], |a| text(time(a, 0)?.format("2006-01-02T15:04:05.999999999Z07:00"))),
    (&["unixEpoch"], &[Typed], |a| text(seconds(time(a, 0)?.instant).to_string())),
    (&["dateModify", "date_modify"], &[Typed], |a| {
        add(time(a, 1)?, parse_duration(&a.text(0)).unwrap_or_default())
    }),
    (&["mustDateModify", "must_date_modify"], &[Typed], |a| add(time(a, 1)?, parse_duration(&a.text(0))?)),
    (&["ago"], &[Any], |a| {
        text(format_seconds(
            Timestamp::now().duration_since(instant(&a.value(0))).as_secs_f64().round() as i64
        ))
    }),
    (&["duration"], &[Any], |a| text(format_seconds(a.text(0).parse().unwrap_or_default()))),
    (&["durationRound"], &[Any], |a| {
        let duration = match (a.value(0), time(a, 0)) {
            (Value::Int(nanos), _) => SignedDuration::from_nanos(nanos),
            (_, Ok(time)) => Timestamp::now().duration_since(time.instant),
            _ => parse_duration(&a.text(0)).unwrap_or_default(),
        };
        let length = duration.unsigned_abs();
        let units: [(u64, &str); 6] =
            [(31_536_000, "y"), (2_592_000, "mo"), (86_400, "d"), (3600, "h"), (60, "m"), (1, "s")];
        match units.into_iter().find(|(unit, _)| length > Duration::from_secs(*unit)) {
            Some((unit, name)) => text(format!("{}{name}", length.as_secs() / unit)),
            None => text("0s"),
        }
    }),
];

/// The functions that return a time.
pub(super) const TIME_FUNCTIONS: &[&str] =
    &["now", "toDate", "mustToDate", "dateModify", "date_modify", "mustDateModify", "must_date_modify"];

/// The supported methods of Go's `time.Time`.
pub(super) const METHODS: &[&str] = &[
    "Format",
    "String",
    "UTC",
    "Local",
    "Unix",
    "UnixMilli",
    "UnixMicro",
    "UnixNano",
    "Year",
    "Month",
    "Day",
    "YearDay",
    "Weekday",
    "Hour",
    "Minute",
    "Second",
    "Nanosecond",
    "IsZero",
    "Add",
    "AddDate",
    "Sub",
    "Before",
    "After",
    "Equal",
    "Compare",
];

/// Calls a method. Argument 1 is the receiver.
pub(super) fn method(name: &str, a: &Arguments<'_>) -> Outcome {
    let receiver = time(a, 1)?;
    let (at, civil) = (receiver.instant, receiver.civil());
    Ok(match name {
        "Format" => return text(receiver.format(&a.text(2))),
        "Month" => return text(receiver.format("January")),
        "Weekday" => return text(receiver.format("Monday")),
        "UTC" => return to_value(&Time::new(at, &TimeZone::UTC)),
        "Local" => return to_value(&Time::new(at, &TimeZone::system())),
        "Add" => return add(receiver, SignedDuration::from_nanos(a.number(2))),
        "AddDate" => {
            // As in Go, a day beyond the end of the month carries over.
            let months = a.number(2).saturating_mul(12).saturating_add(a.number(3));
            let months = jiff::Span::new().try_months(months).map_err(exec_error)?;
            let days = a.number(4).saturating_add(i64::from(civil.day()) - 1);
            let days = jiff::Span::new().try_days(days).map_err(exec_error)?;
            let moved = civil.first_of_month().checked_add(months).and_then(|date| date.checked_add(days));
            return add(receiver, moved.map_err(exec_error)?.duration_since(civil));
        }
        "Sub" => return text(format_signed(at.duration_since(time(a, 2)?.instant))),
        "String" => a.value(1),
        "Unix" => Value::Int(seconds(at)),
        "UnixMilli" => Value::Int(at.as_millisecond()),
        "UnixMicro" => Value::Int(at.as_microsecond()),
        "UnixNano" => Value::Int(at.as_nanosecond() as i64),
        "Year" => Value::Int(civil.year().into()),
        "Day" => Value::Int(civil.day().into()),
        "YearDay" => Value::Int(civil.day_of_year().into()),
        "Hour" => Value::Int(civil.hour().into()),
        "Minute" => Value::Int(civil.minute().into()),
        "Second" => Value::Int(civil.second().into()),
        "Nanosecond" => Value::Int(civil.subsec_nanosecond().into()),
        "IsZero" => Value::Bool(a.text(1) == ZERO_TIME),
        "Before" => Value::Bool(at < time(a, 2)?.instant),
        "After" => Value::Bool(at > time(a, 2)?.instant),
        "Equal" => Value::Bool(at == time(a, 2)?.instant),
        "Compare" => Value::Int(at.cmp(&time(a, 2)?.instant) as i64),
        _ => return Err(exec_error(format!("a time has no method {name}"))),
    })
}

fn to_value(time: &Time) -> Outcome {
    text(time.to_string())
}

fn from_value(value: &Value) -> Option<Time> {
    static LAYOUT: LazyLock<Layout> = LazyLock::new(|| Layout::new("2006-01-02 15:04:05.999999999 -0700"));
    let (numbers, abbreviation) = value.as_str()?.rsplit_once(' ')?;
    Some(Time { abbreviation: abbreviation.to_owned(), ..LAYOUT.parse(numbers)?.time(&TimeZone::UTC)? })
}

fn time(a: &Arguments<'_>, index: usize) -> gotmpl::Result<Time> {
    from_value(&a.value(index)).ok_or_else(|| exec_error("the value is not a time; convert it with toDate"))
}

/// Converts a time or a number of seconds. Sprig treats any other value as the current time.
fn instant(value: &Value) -> Timestamp {
    let instant = match value {
        Value::Int(seconds) => Timestamp::from_second(*seconds).ok(),
        other => from_value(other).map(|time| time.instant),
    };
    instant.unwrap_or_else(Timestamp::now)
}

fn seconds(instant: Timestamp) -> i64 {
    instant.as_nanosecond().div_euclid(1_000_000_000) as i64
}

fn zone(name: &str) -> TimeZone {
    if name == "Local" { TimeZone::system() } else { TimeZone::get(name).unwrap_or(TimeZone::UTC) }
}

fn to_date(a: &Arguments<'_>) -> Outcome {
    let parsed =
        Layout::new(&a.text(0)).parse(&a.text(1)).and_then(|fields| fields.time(&TimeZone::system()));
    to_value(&parsed.ok_or_else(|| exec_error("the time does not match the layout"))?)
}

fn add(time: Time, duration: SignedDuration) -> Outcome {
    let instant = time.instant.checked_add(duration).map_err(exec_error)?;
    to_value(&Time { instant, ..time })
}

fn parse_duration(input: &str) -> gotmpl::Result<SignedDuration> {
    let nanos = go_compat::duration::parse(input)
        .map_err(|error| exec_error(format!("{error}; expected a duration such as 10s or 1m30s")))?;
    Ok(SignedDuration::from_nanos(nanos))
}

fn format_seconds(seconds: i64) -> String {
    format_signed(SignedDuration::from_secs(seconds))
}
