//! Include and exclude filters for devices and fields.

use hashbrown::HashMap;
use model::re2;
use regex::Regex;

/// The maximum number of cached results, more than the names that a machine normally has.
const MAX_CACHED: usize = 4096;

/// Selects either the names that match an include pattern or those that do not match an exclude pattern.
/// Results are cached because the names rarely change between scrapes.
pub struct Filter {
    include: Option<Regex>,
    exclude: Option<Regex>,
    cache: HashMap<String, bool>,
}

impl Filter {
    /// Builds a filter from a block's include and exclude arguments, of which at most one may be set.
    pub fn new(block: &str, include: &str, exclude: &str) -> Result<Self, String> {
        let (include, exclude) = (pattern(block, include)?, pattern(block, exclude)?);
        if include.is_some() && exclude.is_some() {
            return Err(format!("{block}: the include and exclude patterns are mutually exclusive"));
        }
        Ok(Self { include, exclude, cache: HashMap::new() })
    }

    pub fn matches(&mut self, name: &str) -> bool {
        if let Some(cached) = self.cache.get(name) {
            return *cached;
        }
        let is_excluded = self.exclude.as_ref().is_some_and(|pattern| pattern.is_match(name));
        let is_match = !is_excluded && self.include.as_ref().is_none_or(|pattern| pattern.is_match(name));
        if self.cache.len() >= MAX_CACHED {
            self.cache.clear();
        }
        self.cache.insert(name.to_owned(), is_match);
        is_match
    }
}

/// Compiles a regular expression in Go syntax. Returns `None` for an empty string.
pub fn pattern(argument: &str, text: &str) -> Result<Option<Regex>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let compiled = re2::translate(text).and_then(|pattern| pattern.compile());
    compiled.map(Some).map_err(|error| format!("{argument}: {error}"))
}
