//! Pattern arguments: Go regular expressions and globs.

use std::borrow::Cow;

use model::re2;
use regex::{Captures, Regex};

/// The language in which a pattern is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PatternSyntax {
    Regex,
    Glob,
}

impl PatternSyntax {
    /// Compiles a pattern that is written in this language.
    pub(crate) fn compile(self, text: &str) -> Result<Pattern, String> {
        match self {
            Self::Regex => Pattern::new(text),
            Self::Glob => Pattern::glob(text),
        }
    }
}

/// A compiled pattern.
#[derive(Clone, Debug)]
pub struct Pattern {
    /// The compiled expression.
    pub regex: Regex,
    /// The names of the capture groups.
    pub names: Vec<Option<Box<str>>>,
}

impl Pattern {
    /// Compiles a Go regular expression.
    ///
    /// # Errors
    /// Returns an error if the pattern is invalid.
    pub fn new(text: &str) -> Result<Self, String> {
        let translation = re2::translate(text).map_err(|error| error.to_string())?;
        let regex = translation.compile().map_err(|error| error.to_string())?;
        Ok(Self { regex, names: translation.group_names })
    }

    fn glob(text: &str) -> Result<Self, String> {
        let regex = go_compat::glob::gobwas_regex(text).ok_or_else(|| {
            format!("{text:.60?} has an unclosed bracket or brace", text = model::Truncated(&text))
        })?;
        Ok(Self { regex, names: Vec::new() })
    }

    /// Appends `template` to `out`, substituting captures for `$1`, `$name` and `${name}`.
    pub fn expand(&self, template: &str, captures: &Captures<'_>, out: &mut String) {
        let mut rest = template;
        while let Some((before, after)) = rest.split_once('$') {
            out.push_str(before);
            rest = after;
            if let Some(after) = rest.strip_prefix('$') {
                out.push('$');
                rest = after;
                continue;
            }
            let (name, after) = match rest.strip_prefix('{') {
                Some(inner) => inner.split_once('}').unwrap_or(("", rest)),
                None => {
                    rest.split_at(rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len()))
                }
            };
            let is_name = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
            if !is_name {
                out.push('$');
                continue;
            }
            rest = after;
            let group = name
                .parse::<usize>()
                .ok()
                .filter(|_| name == "0" || !name.starts_with('0'))
                .or_else(|| self.names.iter().position(|other| other.as_deref() == Some(name)));
            out.push_str(group.and_then(|group| captures.get(group)).map_or("", |group| group.as_str()));
        }
        out.push_str(rest);
    }

    /// Replaces each match with the result of `replacement`. Returns `None` if there is no match.
    pub(super) fn replace<'t, E>(
        &self,
        text: &'t str,
        mut replacement: impl FnMut(&Captures<'t>) -> Result<Cow<'t, str>, E>,
    ) -> Result<Option<String>, E> {
        let mut matches = self.regex.captures_iter(text).peekable();
        if matches.peek().is_none() {
            return Ok(None);
        }
        let (mut out, mut end) = (String::with_capacity(text.len()), 0);
        for captures in matches {
            let Some(full_match) = captures.get(0) else { continue };
            out.push_str(&text[end..full_match.start()]);
            out.push_str(&replacement(&captures)?);
            end = full_match.end();
        }
        out.push_str(&text[end..]);
        Ok(Some(out))
    }
}
