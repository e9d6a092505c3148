//! The fields of a parsed time, and their conversion to an instant in a time zone.

use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use super::Time;

/// The fields that a layout has read. Their ranges are validated when they are converted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fields<'t> {
    /// The year.
    pub year: Option<i16>,
    /// The month, from 1.
    pub month: Option<i8>,
    /// The day of the month, from 1.
    pub day: Option<i8>,
    /// The day of the year, from 1.
    pub day_of_year: Option<i16>,
    pub(super) hour: i8,
    pub(super) minute: i8,
    pub(super) second: i8,
    /// The fraction of the second.
    pub nanosecond: i32,
    /// The value of [`super::Layout::push_unix_seconds`], which the methods of this type ignore.
    pub unix_seconds: Option<i64>,
    /// The UTC offset.
    pub offset: Option<Offset>,
    /// The abbreviation of the zone.
    pub abbreviation: Option<&'t str>,
}

impl Fields<'_> {
    /// Returns the local date and time in `year`. A day of the year overrides the month and the day.
    ///
    /// # Errors
    /// Fails if a field is out of range.
    pub fn datetime_in(&self, year: i16) -> Result<DateTime, jiff::Error> {
        let date = match self.day_of_year {
            Some(day) => Date::new(year, 1, 1)?.with().day_of_year(day).build()?,
            None => Date::new(year, self.month.unwrap_or(1), self.day.unwrap_or(1))?,
        };
        let time = jiff::civil::Time::new(self.hour, self.minute, self.second, self.nanosecond)?;
        Ok(date.to_datetime(time))
    }

    /// Returns the instant, like `time.ParseInLocation`. The default year is 0, and an abbreviation that
    /// `zone` does not use means UTC.
    #[must_use]
    pub fn instant(&self, zone: &TimeZone) -> Option<Timestamp> {
        let local = self.datetime_in(self.year.unwrap_or(0)).ok()?;

        // A day of the year must agree with the other fields.
        let is_same_month = self.month.is_none_or(|month| month == local.month());
        let is_same_day = self.day.is_none_or(|day| day == local.day());
        if !is_same_month || !is_same_day {
            return None;
        }

        let offset = match (self.offset, self.abbreviation) {
            (Some(offset), _) => offset,
            (None, Some(name)) => abbreviation_offset(name, zone, local).unwrap_or(Offset::UTC),
            (None, None) => local_offset(zone, local).ok()?,
        };
        offset.to_timestamp(local).ok()
    }

    /// Like [`Self::instant`], but keeps the zone in which the time was written.
    #[must_use]
    pub fn time(&self, zone: &TimeZone) -> Option<Time> {
        let local = Time::new(self.instant(zone)?, zone);

        let offset = match (self.offset, self.abbreviation) {
            (Some(offset), _) => offset,
            (None, Some(name)) if name != local.abbreviation => Offset::UTC,
            (None, _) => local.offset,
        };
        let abbreviation = match self.abbreviation {
            Some(name) => name.to_owned(),
            None if offset == local.offset => local.abbreviation,
            None if offset == Offset::UTC => "UTC".to_owned(),
            None => String::new(),
        };
        Some(Time { instant: local.instant, offset, abbreviation })
    }
}

/// Returns the offset of a local time. Go's `time.Date` estimates it by reading the time as UTC and corrects
/// it once, which determines the result for times that a clock change skips or repeats.
///
/// # Errors
/// Fails if the time is out of range.
pub fn local_offset(zone: &TimeZone, local: DateTime) -> Result<Offset, jiff::Error> {
    let estimate = zone.to_offset(Offset::UTC.to_timestamp(local)?);
    Ok(zone.to_offset(estimate.to_timestamp(local)?))
}

/// Returns the offset that an abbreviation such as `CEST` denotes in `zone`, even in the other season. Go
/// accepts every abbreviation in the zone's history; this searches the months around the local time.
#[must_use]
pub fn abbreviation_offset(name: &str, zone: &TimeZone, local: DateTime) -> Option<Offset> {
    let instant = zone.to_timestamp(local).ok()?;
    [0_i64, 1, -1, -91, 91, -182, 182, -273].into_iter().find_map(|days| {
        let nearby = instant.checked_add(SignedDuration::from_hours(24 * days)).ok()?;
        let info = zone.to_offset_info(nearby);
        (info.abbreviation() == name).then_some(info.offset())
    })
}
