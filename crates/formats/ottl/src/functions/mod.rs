//! The table of OTTL functions. Each row has a name, typed parameters, the contexts in which the function is
//! available, and its implementation
//! (<https://github.com/open-telemetry/opentelemetry-collector-contrib/blob/main/pkg/ottl/ottlfuncs/README.md>).

mod arguments;
mod csv;
mod editors;
mod flatten;
mod grok;
mod hashes;
mod lists;
mod locale;
mod metrics;
mod parse;
pub mod parsing;
mod pattern;
mod replace;
mod spans;
mod strings;
mod time_format;
mod time_layout;
mod times;
mod types;
mod unsupported;
mod url;
mod user_agent;
mod xml;

use otlp::Entry;

pub(crate) use arguments::Arguments;

use crate::context::Context;
use crate::datum::Datum;
use crate::error::{RunError, with_suggestion};
use crate::path::EvalContext;
use crate::scratch::Scratch;

/// The definition of a function.
#[derive(Debug)]
pub(crate) struct FunctionDef {
    pub name: &'static str,
    parameters: &'static [Parameter],
    /// The contexts in which the function is available. Empty means all contexts.
    contexts: &'static [Context],
    pub implementation: Implementation,
    /// Validates the arguments beyond their types.
    check: fn(&Arguments) -> Result<(), String>,
}

/// A function that returns a value.
type Converter = for<'v> fn(&'v Arguments, EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError>;
/// A function that modifies the record.
type Editor = fn(&Arguments, &mut Entry<'_>, &mut Scratch) -> Result<(), RunError>;

/// The implementation of a function.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Implementation {
    Converter(Converter),
    Editor(Editor),
}

/// A function parameter.
#[derive(Clone, Copy, Debug)]
struct Parameter {
    name: &'static str,
    kind: ParameterType,
    is_optional: bool,
}

/// The type of a parameter. Constants are checked when the statement is parsed, other arguments at run time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ParameterType {
    Any,
    Text,
    Int,
    Bool,
    Double,
    Map,
    List,
    Time,
    Duration,
    /// The `…Like` types accept any value that can be converted.
    TextLike,
    IntLike,
    DoubleLike,
    BoolLike,
    BytesLike,
    /// List literals with elements of the corresponding type.
    AnyList,
    TextList,
    TextLikeList,
    /// A path to write to.
    Path,
    /// This and the next four types accept only literals.
    TextLiteral,
    TextLiteralList,
    IntLiteral,
    DoubleLiteral,
    BoolLiteral,
    /// A regular expression or a glob pattern, compiled once if it is constant.
    Pattern,
    Glob,
    /// A regular expression with `%{NAME}` references, compiled once if it is constant.
    Grok,
    /// The name of a function from string to string.
    Function,
    /// A format for writing times.
    TimeFormat,
    /// A format for parsing times.
    TimeLayout,
    /// A time zone name.
    Zone,
    /// A language tag.
    Locale,
    /// An XPath expression.
    XPath,
}

const fn required(name: &'static str, kind: ParameterType) -> Parameter {
    Parameter { name, kind, is_optional: false }
}

const fn optional(name: &'static str, kind: ParameterType) -> Parameter {
    Parameter { name, kind, is_optional: true }
}

const fn converter(name: &'static str, parameters: &'static [Parameter], function: Converter) -> FunctionDef {
    FunctionDef {
        name,
        parameters,
        contexts: &[],
        implementation: Implementation::Converter(function),
        check: |_| Ok(()),
    }
}

const fn editor(name: &'static str, parameters: &'static [Parameter], function: Editor) -> FunctionDef {
    FunctionDef {
        name,
        parameters,
        contexts: &[],
        implementation: Implementation::Editor(function),
        check: |_| Ok(()),
    }
}

impl FunctionDef {
    const fn only_in(self, contexts: &'static [Context]) -> Self {
        Self { contexts, ..self }
    }

    const fn with_check(self, check: fn(&Arguments) -> Result<(), String>) -> Self {
        Self { check, ..self }
    }

    fn is_available_in(&self, context: Context) -> bool {
        self.contexts.is_empty() || self.contexts.contains(&context)
    }
}

fn definitions() -> impl Iterator<Item = &'static FunctionDef> {
    [
        editors::FUNCTIONS,
        flatten::FUNCTIONS,
        replace::FUNCTIONS,
        spans::FUNCTIONS,
        metrics::FUNCTIONS,
        strings::FUNCTIONS,
        types::FUNCTIONS,
        lists::FUNCTIONS,
        times::FUNCTIONS,
        parse::FUNCTIONS,
        grok::FUNCTIONS,
        hashes::FUNCTIONS,
        url::FUNCTIONS,
        user_agent::FUNCTIONS,
        xml::FUNCTIONS,
    ]
    .into_iter()
    .flatten()
}

/// Returns the function with this name.
pub(crate) fn definition(name: &str) -> Option<&'static FunctionDef> {
    definitions().find(|definition| definition.name == name)
}

/// Returns whether a function is defined in a context, including unsupported functions of the reference
/// implementation.
pub(crate) fn is_defined(name: &str, context: Context) -> bool {
    definition(name)
        .map_or_else(|| unsupported::reason(name).is_some(), |definition| definition.is_available_in(context))
}

/// Looks up a function in a context.
pub(crate) fn find(name: &str, context: Context) -> Result<&'static FunctionDef, String> {
    match definition(name) {
        Some(definition) if definition.is_available_in(context) => Ok(definition),
        Some(definition) => {
            let names: Vec<String> =
                definition.contexts.iter().map(|other| format!("`{}`", other.name())).collect();
            Err(format!(
                "`{name}` is available only in the context {}, not in `{}`",
                names.join(" or "),
                context.name()
            ))
        }
        None => Err(match unsupported::reason(name) {
            Some(reason) => format!("`{name}` is not supported: {reason}"),
            None => {
                let names = definitions()
                    .filter(|definition| definition.is_available_in(context))
                    .map(|definition| definition.name);
                with_suggestion(format!("unknown function `{name}`"), name, names)
            }
        }),
    }
}

/// Formats a time in RFC 3339, as in JSON.
pub(crate) fn rfc3339(time: jiff::Timestamp, zone: &jiff::tz::TimeZone) -> String {
    let offset = zone.to_offset(time);
    if offset.seconds() == 0 { time.to_string() } else { time.display_with_offset(offset).to_string() }
}
