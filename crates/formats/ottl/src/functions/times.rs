//! Functions on times and durations.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::Takes::{self, Int, Text, Word};
use super::{Arguments, Row, may, need, yields};
use crate::datum::Datum;
use crate::error::RunError;
use crate::place::View;

const TIME: super::Parameter = need("time", Takes::Time);
const DURATION: super::Parameter = need("duration", Takes::Duration);

pub(super) const ROWS: &[Row] = &[
    yields("Now", &[], |_, _| Ok(Datum::Time(Timestamp::now(), TimeZone::system()))),
    yields(
        "Time",
        &[
            need("time", Text),
            need("format", Takes::Clock),
            may("location", Takes::Zone),
            may("locale", Word),
        ],
        read,
    )
    .checked(|arguments| match arguments.word(3) {
        None | Some("en" | "en-US" | "en-GB") => Ok(()),
        Some(locale) => Err(format!("unsupported locale {locale:?}: day and month names must be in English")),
    }),
    yields("FormatTime", &[TIME, need("format", Takes::Clock)], |arguments, view| {
        let (time, zone) = arguments.value(0, view)?.into_time()?;
        Ok(arguments.clock(1)?.write(time, &zone)?.into())
    }),
    yields("TruncateTime", &[TIME, DURATION], truncate),
    yields("Unix", &[need("seconds", Int), may("nanoseconds", Int)], |arguments, view| {
        let nanos = if arguments.is_given(1) { arguments.int(1, view)? } else { 0 };
        let at = i128::from(arguments.int(0, view)?) * 1_000_000_000 + i128::from(nanos);
        let time = Timestamp::from_nanosecond(at).map_err(|_| "the time is out of range")?;
        Ok(Datum::Time(time, TimeZone::system()))
    }),
    yields("UnixNano", &[TIME], |arguments, view| since(arguments, view, 1)),
    yields("UnixMicro", &[TIME], |arguments, view| since(arguments, view, 1000)),
    yields("UnixMilli", &[TIME], |arguments, view| since(arguments, view, 1_000_000)),
    yields("UnixSeconds", &[TIME], |arguments, view| since(arguments, view, 1_000_000_000)),
    yields("Year", &[TIME], |arguments, view| part(arguments, view, |time| time.year().into())),
    yields("Month", &[TIME], |arguments, view| part(arguments, view, |time| time.month().into())),
    yields("Day", &[TIME], |arguments, view| part(arguments, view, |time| time.day().into())),
    yields("Hour", &[TIME], |arguments, view| part(arguments, view, |time| time.hour().into())),
    yields("Minute", &[TIME], |arguments, view| part(arguments, view, |time| time.minute().into())),
    yields("Second", &[TIME], |arguments, view| part(arguments, view, |time| time.second().into())),
    yields("Nanosecond", &[TIME], |arguments, view| {
        part(arguments, view, |time| time.subsec_nanosecond().into())
    }),
    yields("Weekday", &[TIME], |arguments, view| {
        part(arguments, view, |time| time.weekday().to_sunday_zero_offset().into())
    }),
    yields("Duration", &[need("duration", Text)], |arguments, view| {
        let text = arguments.text(0, view)?;
        let duration = duration(&text).ok_or_else(|| {
            format!("{text:.40?} is not a duration such as \"1m30s\"", text = model::Short(&text))
        })?;
        Ok(Datum::Duration(duration))
    }),
    yields("Nanoseconds", &[DURATION], |arguments, view| whole(arguments, view, 1)),
    yields("Microseconds", &[DURATION], |arguments, view| whole(arguments, view, 1000)),
    yields("Milliseconds", &[DURATION], |arguments, view| whole(arguments, view, 1_000_000)),
    yields("Seconds", &[DURATION], |arguments, view| broken(arguments, view, 1e9)),
    yields("Minutes", &[DURATION], |arguments, view| broken(arguments, view, 60e9)),
    yields("Hours", &[DURATION], |arguments, view| broken(arguments, view, 3600e9)),
];

fn read<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let (time, zone) = arguments.clock(1)?.read(&arguments.text(0, view)?, arguments.zone(2))?;
    Ok(Datum::Time(time, zone))
}

/// Truncates relative to the year 1, as Go does, so that weeks start on Monday.
fn truncate<'v>(arguments: &'v Arguments, view: View<'_, 'v>) -> Result<Datum<'v>, RunError> {
    const SECONDS_BEFORE_1970: i128 = 62_135_596_800;
    let (time, zone) = arguments.value(0, view)?.into_time()?;
    let by = arguments.value(1, view)?.into_duration()?;
    if by <= 0 {
        return Ok(Datum::Time(time, zone));
    }
    let nanos = time.as_nanosecond();
    let over = (nanos + SECONDS_BEFORE_1970 * 1_000_000_000).rem_euclid(by.into());
    let time = Timestamp::from_nanosecond(nanos - over).map_err(|_| "the time is out of range")?;
    Ok(Datum::Time(time, zone))
}

/// Returns the time since the epoch in units of `unit` nanoseconds.
fn since<'v>(arguments: &'v Arguments, view: View<'_, 'v>, unit: i128) -> Result<Datum<'v>, RunError> {
    let (time, _) = arguments.value(0, view)?.into_time()?;
    Ok((time.as_nanosecond().div_euclid(unit) as i64).into())
}

fn part<'v>(
    arguments: &'v Arguments,
    view: View<'_, 'v>,
    of: fn(jiff::civil::DateTime) -> i64,
) -> Result<Datum<'v>, RunError> {
    let (time, zone) = arguments.value(0, view)?.into_time()?;
    Ok(of(zone.to_datetime(time)).into())
}

fn whole<'v>(arguments: &'v Arguments, view: View<'_, 'v>, unit: i64) -> Result<Datum<'v>, RunError> {
    Ok((arguments.value(0, view)?.into_duration()? / unit).into())
}

fn broken<'v>(arguments: &'v Arguments, view: View<'_, 'v>, unit: f64) -> Result<Datum<'v>, RunError> {
    Ok(Datum::double(arguments.value(0, view)?.into_duration()? as f64 / unit))
}

/// Parses a Go duration, which may be negative: `1h30m`, `-1.5s`.
fn duration(text: &str) -> Option<i64> {
    let (is_negative, rest) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let duration = syntax::parse_duration(rest).ok().filter(|_| !rest.starts_with(['-', '+']))?;
    let nanos = i64::try_from(duration.as_nanos()).ok()?;
    Some(if is_negative { -nanos } else { nanos })
}
