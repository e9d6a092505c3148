//! Finds the files to read, and applies `ordering_criteria`.

use std::collections::{BTreeMap, BTreeSet};

use component::ClassifiedError;
use ottl::parsing::{Pattern, TimeParser};
use tail::FileSearch;

use super::arguments::{Arguments, OrderingCriteria, SortBy};

pub(super) struct Search {
    patterns: Vec<FileSearch>,
    ordering: Option<Ordering>,
}

impl Search {
    pub fn new(arguments: &Arguments) -> Result<Self, String> {
        if arguments.include.is_empty() {
            return Err("include must contain at least one pattern".to_owned());
        }
        let mut patterns = Vec::new();
        for pattern in &arguments.include {
            patterns.push(FileSearch::with_excludes(
                pattern,
                &arguments.exclude,
                arguments.exclude_older_than,
            )?);
        }
        let ordering = arguments.ordering_criteria.as_ref().map(Ordering::new).transpose();
        Ok(Self { patterns, ordering: ordering.map_err(|error| format!("ordering_criteria: {error}"))? })
    }

    /// Visits the files that may be selected later, whatever their current age and order.
    pub fn for_each_candidate(&self, visit: &mut dyn FnMut(&str)) {
        for pattern in &self.patterns {
            // `find` reports the same errors.
            pattern.for_each_of_any_age(&mut |path| path.to_str().into_iter().for_each(&mut *visit));
        }
    }

    /// Returns the paths of the files, and the errors of unreadable directories.
    pub fn find(&self) -> (Vec<String>, Vec<ClassifiedError>) {
        let (mut paths, mut errors) = (BTreeSet::<String>::new(), Vec::<ClassifiedError>::new());
        for pattern in &self.patterns {
            errors.extend(pattern.for_each(&mut |path| paths.extend(path.to_str().map(str::to_owned))));
        }
        let paths: Vec<String> = paths.into_iter().collect();
        match &self.ordering {
            Some(ordering) => (ordering.select(paths), errors),
            None => (paths, errors),
        }
    }
}

struct Ordering {
    regex: Pattern,
    group_by: Option<Pattern>,
    top_n: usize,
    /// Each order, and whether it is ascending.
    orders: Vec<(Order, bool)>,
}

/// A sort order, with the index of the capture group that contains its key.
enum Order {
    Numeric(usize),
    Lexicographic(usize),
    Timestamp(usize, TimeParser),
    Modified,
}

impl Order {
    fn new(sort: &SortBy, regex: &Pattern) -> Result<Self, String> {
        let group = regex.names.iter().position(|name| name.as_deref() == Some(sort.regex_key.as_str()));
        let group =
            group.ok_or_else(|| format!("regex has no group named {:?}; set regex_key", sort.regex_key));
        let location = if sort.location.is_empty() { "UTC" } else { sort.location.as_str() };
        Ok(match sort.sort_type.as_str() {
            "numeric" => Self::Numeric(group?),
            "alphabetical" | "lexicographic" => Self::Lexicographic(group?),
            "timestamp" => Self::Timestamp(group?, TimeParser::new(&sort.layout, location)?),
            "mtime" => Self::Modified,
            _ => return Err("sort_type must be numeric, alphabetical, timestamp or mtime".to_owned()),
        })
    }

    /// Returns `None` if the path has no valid key.
    fn key(&self, path: &str, regex: &Pattern) -> Option<(i128, String)> {
        let group = |index: usize| Some(regex.regex.captures(path)?.get(index)?.as_str());
        let number: i128 = match self {
            Self::Numeric(index) => group(*index)?.parse().ok()?,
            Self::Lexicographic(index) => return Some((0, group(*index)?.to_owned())),
            Self::Timestamp(index, parser) => parser.parse(group(*index)?).ok()?,
            Self::Modified => {
                let modified = std::fs::metadata(path).ok()?.modified().ok()?;
                jiff::Timestamp::try_from(modified).ok()?.as_nanosecond()
            }
        };
        Some((number, String::new()))
    }
}

impl Ordering {
    fn new(criteria: &OrderingCriteria) -> Result<Self, String> {
        let regex = Pattern::new(&criteria.regex)?;
        let group_by = (!criteria.group_by.is_empty()).then(|| Pattern::new(&criteria.group_by));
        let mut orders = Vec::new();
        for sort in &criteria.sort_by {
            orders.push((Order::new(sort, &regex)?, sort.ascending));
        }
        Ok(Self { regex, group_by: group_by.transpose()?, top_n: criteria.top_n.max(1), orders })
    }

    fn select(&self, mut paths: Vec<String>) -> Vec<String> {
        for (order, is_ascending) in &self.orders {
            let mut keyed: Vec<_> =
                paths.into_iter().filter_map(|path| Some((order.key(&path, &self.regex)?, path))).collect();
            keyed.sort_by(|a, b| if *is_ascending { a.0.cmp(&b.0) } else { b.0.cmp(&a.0) });
            paths = keyed.into_iter().map(|(_, path)| path).collect();
        }
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        paths.retain(|path| {
            let group = match &self.group_by {
                Some(pattern) => {
                    pattern.regex.captures(path).and_then(|groups| groups.get(1)).map(|group| group.as_str())
                }
                None => Some(""),
            };
            let Some(group) = group else { return false };
            let count = counts.entry(group.to_owned()).or_default();
            *count += 1;
            *count <= self.top_n
        });
        paths
    }
}
