//! Localized names of weekdays, months and day periods.
//!
//! `locale.txt` holds data of Unicode CLDR 48 (<https://cldr.unicode.org>, Unicode-3.0, Copyright Unicode,
//! Inc.). Each line has language tags and the five lists of [`Names`], separated by tabs.

use go_compat::time::Names;

const LOCALES: &str = include_str!("locale.txt");

/// A line of the table.
#[derive(Clone, Copy, Debug)]
pub(super) struct Locale(&'static str);

impl Locale {
    pub(super) const ENGLISH: Self = Self(concat!(
        "en\tSun|Mon|Tue|Wed|Thu|Fri|Sat\tSunday|Monday|Tuesday|Wednesday|Thursday|Friday|Saturday\t",
        "Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec\t",
        "January|February|March|April|May|June|July|August|September|October|November|December\tAM|PM",
    ));

    pub(super) fn new(tag: &str) -> Result<Self, String> {
        let has_tag =
            |line: &&str| line.split('\t').next().unwrap_or_default().split(' ').any(|other| other == tag);
        let found = LOCALES.lines().find(has_tag).map(Self);
        found.ok_or_else(|| format!("unknown locale {tag:?}; use a BCP 47 language tag such as \"de-AT\""))
    }

    /// Returns the index and the length in bytes of the longest name at the start of `text`, ignoring case.
    pub(super) fn find(self, names: Names, text: &str) -> Option<(usize, usize)> {
        let is_prefix = |name: &str| {
            let is_same = |start: &str| {
                start.chars().flat_map(char::to_lowercase).eq(name.chars().flat_map(char::to_lowercase))
            };
            !name.is_empty() && text.get(..name.len()).is_some_and(is_same)
        };
        let column = match names {
            Names::ShortDays => 1,
            Names::LongDays => 2,
            Names::ShortMonths => 3,
            Names::LongMonths => 4,
            Names::DayPeriods => 5,
        };

        let list = self.0.split('\t').nth(column)?.split('|').enumerate();
        let matches = list.filter(|(_, name)| is_prefix(name)).map(|(at, name)| (at, name.len()));
        matches.min_by_key(|(_, len)| std::cmp::Reverse(*len))
    }
}
