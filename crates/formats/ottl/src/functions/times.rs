//! Functions on times and durations.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::ParameterType::{self, Int, Text};
use super::{Arguments, FunctionDef, converter, optional, required};
use crate::datum::Datum;
use crate::error::RunError;
use crate::path::EvalContext;

const TIME: super::Parameter = required("time", ParameterType::Time);
const DURATION: super::Parameter = required("duration", ParameterType::Duration);

pub(super) const FUNCTIONS: &[FunctionDef] = &[
    converter("Now", &[], |_, _| Ok(Datum::Time(Timestamp::now(), TimeZone::system()))),
    converter(
        "Time",
        &[
            required("time", Text),
            required("format", ParameterType::TimeLayout),
            optional("location", ParameterType::Zone),
            optional("locale", ParameterType::Locale),
        ],
        parse_time,
    ),
    converter(
        "FormatTime",
        &[TIME, required("format", ParameterType::TimeFormat)],
        |arguments, eval_context| {
            let (time, zone) = arguments.value(0, eval_context)?.into_time()?;
            Ok(arguments.time_format(1)?.write(time, &zone)?.into())
        },
    ),
    converter("TruncateTime", &[TIME, DURATION], truncate),
    converter(
        "Unix",
        &[required("seconds", Int), optional("nanoseconds", Int)],
        |arguments, eval_context| {
            let nanos = if arguments.is_given(1) { arguments.int(1, eval_context)? } else { 0 };
            let at = i128::from(arguments.int(0, eval_context)?) * 1_000_000_000 + i128::from(nanos);
            let time = Timestamp::from_nanosecond(at).map_err(|_| "the time is out of range")?;
            Ok(Datum::Time(time, TimeZone::system()))
        },
    ),
    converter("UnixNano", &[TIME], |arguments, eval_context| unix_time(arguments, eval_context, 1)),
    converter("UnixMicro", &[TIME], |arguments, eval_context| unix_time(arguments, eval_context, 1000)),
    converter("UnixMilli", &[TIME], |arguments, eval_context| unix_time(arguments, eval_context, 1_000_000)),
    converter("UnixSeconds", &[TIME], |arguments, eval_context| {
        unix_time(arguments, eval_context, 1_000_000_000)
    }),
    converter("Year", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.year().into())
    }),
    converter("Month", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.month().into())
    }),
    converter("Day", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.day().into())
    }),
    converter("Hour", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.hour().into())
    }),
    converter("Minute", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.minute().into())
    }),
    converter("Second", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.second().into())
    }),
    converter("Nanosecond", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.subsec_nanosecond().into())
    }),
    converter("Weekday", &[TIME], |arguments, eval_context| {
        time_component(arguments, eval_context, |time| time.weekday().to_sunday_zero_offset().into())
    }),
    converter("Duration", &[required("duration", Text)], |arguments, eval_context| {
        let text = arguments.text(0, eval_context)?;
        let duration = go_compat::duration::parse(&text).map_err(|_| {
            format!("{text:.40?} is not a duration such as \"1m30s\"", text = model::Truncated(&text))
        })?;
        Ok(Datum::Duration(duration))
    }),
    converter("Nanoseconds", &[DURATION], |arguments, eval_context| {
        duration_as_int(arguments, eval_context, 1)
    }),
    converter("Microseconds", &[DURATION], |arguments, eval_context| {
        duration_as_int(arguments, eval_context, 1000)
    }),
    converter("Milliseconds", &[DURATION], |arguments, eval_context| {
        duration_as_int(arguments, eval_context, 1_000_000)
    }),
    converter("Seconds", &[DURATION], |arguments, eval_context| {
        duration_as_double(arguments, eval_context, 1_000_000_000)
    }),
    converter("Minutes", &[DURATION], |arguments, eval_context| {
        duration_as_double(arguments, eval_context, 60_000_000_000)
    }),
    converter("Hours", &[DURATION], |arguments, eval_context| {
        duration_as_double(arguments, eval_context, 3_600_000_000_000)
    }),
];

fn parse_time<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    let text = arguments.text(0, eval_context)?;
    let (time, zone) = arguments.time_layout(1)?.read(&text, arguments.zone(2), arguments.locale(3))?;
    Ok(Datum::Time(time, zone))
}

/// Truncates relative to the year 1, as Go does, so that weeks start on Monday.
fn truncate<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    const SECONDS_BEFORE_1970: i128 = 62_135_596_800;
    let (time, zone) = arguments.value(0, eval_context)?.into_time()?;
    let interval = arguments.value(1, eval_context)?.into_duration()?;
    if interval <= 0 {
        return Ok(Datum::Time(time, zone));
    }
    let nanos = time.as_nanosecond();
    let remainder = (nanos + SECONDS_BEFORE_1970 * 1_000_000_000).rem_euclid(interval.into());
    let time = Timestamp::from_nanosecond(nanos - remainder).map_err(|_| "the time is out of range")?;
    Ok(Datum::Time(time, zone))
}

/// Returns the time since the epoch in units of `unit` nanoseconds.
fn unix_time<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
    unit: i128,
) -> Result<Datum<'v>, RunError> {
    let (time, _) = arguments.value(0, eval_context)?.into_time()?;
    Ok((time.as_nanosecond().div_euclid(unit) as i64).into())
}

fn time_component<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
    extract: fn(jiff::civil::DateTime) -> i64,
) -> Result<Datum<'v>, RunError> {
    let (time, zone) = arguments.value(0, eval_context)?.into_time()?;
    Ok(extract(zone.to_datetime(time)).into())
}

fn duration_as_int<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
    unit: i64,
) -> Result<Datum<'v>, RunError> {
    Ok((arguments.value(0, eval_context)?.into_duration()? / unit).into())
}

fn duration_as_double<'v>(
    arguments: &'v Arguments,
    eval_context: EvalContext<'_, 'v>,
    unit: i64,
) -> Result<Datum<'v>, RunError> {
    let nanos = arguments.value(0, eval_context)?.into_duration()?;
    // Converting the whole units separately rounds as Go does.
    Ok(Datum::double((nanos / unit) as f64 + (nanos % unit) as f64 / unit as f64))
}
