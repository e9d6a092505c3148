//! The table of OTTL functions. Each row has a name, typed parameters, the contexts in which the function is
//! available, and its implementation
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/pkg/ottl/ottlfuncs/README.md>).

mod absent;
mod arguments;
mod clock;
mod editors;
mod flatten;
mod grok;
mod hashes;
mod lists;
mod metrics;
mod parse;
mod pattern;
mod replace;
mod spans;
mod texts;
mod times;
mod types;
mod url;
mod xml;

use otlp::Entry;

pub(crate) use arguments::Arguments;

use crate::context::Context;
use crate::datum::Datum;
use crate::error::{RunError, suggesting};
use crate::place::View;
use crate::scratch::Scratch;

/// The definition of a function.
#[derive(Debug)]
pub(crate) struct Row {
    pub name: &'static str,
    parameters: &'static [Parameter],
    /// The contexts in which the function is available. Empty means all contexts.
    contexts: &'static [Context],
    pub does: Does,
    /// Validates the arguments beyond their types.
    check: fn(&Arguments) -> Result<(), String>,
}

/// A function that returns a value.
type Converter = for<'v> fn(&'v Arguments, View<'_, 'v>) -> Result<Datum<'v>, RunError>;
/// A function that modifies the record.
type Editor = fn(&Arguments, &mut Entry<'_>, &mut Scratch) -> Result<(), RunError>;

/// The implementation of a function.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Does {
    Yield(Converter),
    Edit(Editor),
}

/// A function parameter.
#[derive(Clone, Copy, Debug)]
struct Parameter {
    name: &'static str,
    takes: Takes,
    is_optional: bool,
}

/// The type of a parameter. Constants are checked when the statement is parsed, other arguments at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Takes {
    Any,
    Text,
    Int,
    Flag,
    Double,
    Map,
    List,
    Time,
    Duration,
    /// The `…Like` types accept any value that can be converted.
    TextLike,
    IntLike,
    DoubleLike,
    FlagLike,
    BytesLike,
    /// List literals with elements of the corresponding type.
    Anys,
    Texts,
    TextLikes,
    /// A path to write to.
    Place,
    /// This and the next four types accept only literals.
    Word,
    Words,
    Whole,
    Number,
    Switch,
    /// A regular expression or a glob pattern, compiled once if it is constant.
    Pattern,
    Glob,
    /// A regular expression with `%{NAME}` references, compiled once if it is constant.
    Grok,
    /// The name of a function from string to string.
    Function,
    /// A time format. `Zone` is a time zone name.
    Clock,
    Zone,
}

const fn need(name: &'static str, takes: Takes) -> Parameter {
    Parameter { name, takes, is_optional: false }
}

const fn may(name: &'static str, takes: Takes) -> Parameter {
    Parameter { name, takes, is_optional: true }
}

const fn yields(name: &'static str, parameters: &'static [Parameter], function: Converter) -> Row {
    Row { name, parameters, contexts: &[], does: Does::Yield(function), check: |_| Ok(()) }
}

const fn edits(name: &'static str, parameters: &'static [Parameter], function: Editor) -> Row {
    Row { name, parameters, contexts: &[], does: Does::Edit(function), check: |_| Ok(()) }
}

impl Row {
    const fn only(self, contexts: &'static [Context]) -> Self {
        Self { contexts, ..self }
    }

    const fn checked(self, check: fn(&Arguments) -> Result<(), String>) -> Self {
        Self { check, ..self }
    }

    fn is_in(&self, context: Context) -> bool {
        self.contexts.is_empty() || self.contexts.contains(&context)
    }
}

fn rows() -> impl Iterator<Item = &'static Row> {
    [
        editors::ROWS,
        flatten::ROWS,
        replace::ROWS,
        spans::ROWS,
        metrics::ROWS,
        texts::ROWS,
        types::ROWS,
        lists::ROWS,
        times::ROWS,
        parse::ROWS,
        grok::ROWS,
        hashes::ROWS,
        url::ROWS,
        xml::ROWS,
    ]
    .into_iter()
    .flatten()
}

/// Returns the function with this name.
pub(crate) fn row(name: &str) -> Option<&'static Row> {
    rows().find(|row| row.name == name)
}

/// Returns whether a function is defined in a context, including unsupported functions of the reference
/// implementation.
pub(crate) fn is_known(name: &str, context: Context) -> bool {
    row(name).map_or_else(|| absent::reason(name).is_some(), |row| row.is_in(context))
}

/// Looks up a function in a context.
pub(crate) fn find(name: &str, context: Context) -> Result<&'static Row, String> {
    match row(name) {
        Some(row) if row.is_in(context) => Ok(row),
        Some(row) => {
            let known: Vec<String> = row.contexts.iter().map(|other| format!("`{}`", other.name())).collect();
            Err(format!(
                "`{name}` is available only in the context {}, not in `{}`",
                known.join(" or "),
                context.name()
            ))
        }
        None => Err(match absent::reason(name) {
            Some(reason) => format!("`{name}` is not supported: {reason}"),
            None => {
                let known = rows().filter(|row| row.is_in(context)).map(|row| row.name);
                suggesting(format!("unknown function `{name}`"), name, known)
            }
        }),
    }
}

/// Formats a time in RFC 3339, as in JSON.
pub(crate) fn rfc3339(time: jiff::Timestamp, zone: &jiff::tz::TimeZone) -> String {
    let offset = zone.to_offset(time);
    if offset.seconds() == 0 { time.to_string() } else { time.display_with_offset(offset).to_string() }
}
