//! Template functions: those of Promtail and of Sprig v3 (<https://masterminds.github.io/sprig/>).

mod case;
mod collections;
mod dates;
mod encodings;
mod formatting;
mod numbers;
mod paths;
mod patterns;
mod random;
mod rewrite;
mod strings;
#[cfg(test)]
mod tests;
mod urls;
mod values;
mod versions;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use gotmpl::{FuncMap, TemplateError, Value};

pub(super) use rewrite::rewrite;
use values::display;

type Outcome = gotmpl::Result<Value>;
type Dictionary = BTreeMap<Arc<str>, Value>;

/// A function's names, its parameters and its implementation. The last parameter repeats.
type Function = (&'static [&'static str], &'static [Parameter], fn(&Arguments<'_>) -> Outcome);

/// How Go declares a parameter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Parameter {
    /// A concrete type, for which Go fails on a missing value.
    Typed,
    /// A type that accepts a missing value.
    Any,
}

const TABLES: &[&[Function]] = &[
    case::FUNCTIONS,
    collections::FUNCTIONS,
    dates::FUNCTIONS,
    encodings::FUNCTIONS,
    formatting::FUNCTIONS,
    numbers::FUNCTIONS,
    paths::FUNCTIONS,
    patterns::FUNCTIONS,
    random::FUNCTIONS,
    rewrite::FUNCTIONS,
    strings::FUNCTIONS,
    urls::FUNCTIONS,
    values::FUNCTIONS,
    versions::FUNCTIONS,
];

/// The maximum size of a string that a function generates from a count.
const MAX_TEXT: usize = 1 << 20;

/// How a function treats a missing value for a parameter that Go declares as a string, integer or boolean.
#[derive(Clone, Copy)]
pub(super) enum MissingArgument {
    /// The template fails, as in Go.
    Fail,
    /// The value counts as empty.
    Empty,
}

static STRICT: LazyLock<FuncMap> = LazyLock::new(|| build_functions(MissingArgument::Fail));
static LENIENT: LazyLock<FuncMap> = LazyLock::new(|| build_functions(MissingArgument::Empty));

/// Returns all functions by name.
pub(super) fn functions(missing: MissingArgument) -> FuncMap {
    match missing {
        MissingArgument::Fail => STRICT.clone(),
        MissingArgument::Empty => LENIENT.clone(),
    }
}

/// Go's built-in functions that `gotmpl` provides (<https://pkg.go.dev/text/template#hdr-Functions>).
const BUILTINS: &[&str] = &["and", "call", "eq", "ge", "gt", "le", "len", "lt", "ne", "not", "or"];

/// Checks that a function exists. Go's parser rejects undefined functions, but `gotmpl` does not.
fn check_function(name: &str) -> Result<(), String> {
    if STRICT.contains_key(name) || BUILTINS.contains(&name) {
        return Ok(());
    }
    let alternative = match name {
        "getHostByName" => "map host names to addresses with dict and get",
        "encryptAES" | "decryptAES" => "mask the value with Sha2Hash, or process it outside the collector",
        "derivePassword"
        | "genPrivateKey"
        | "buildCustomCert"
        | "genCA"
        | "genCAWithKey"
        | "genSelfSignedCert"
        | "genSelfSignedCertWithKey"
        | "genSignedCert"
        | "genSignedCertWithKey" => "generate the key or certificate outside the collector",
        _ => return Err(format!("function {name:?} not defined; see the reference of loki.process")),
    };
    Err(format!("function {name:?} is not supported; {alternative}"))
}

fn build_functions(missing: MissingArgument) -> FuncMap {
    let is_strict = matches!(missing, MissingArgument::Fail);

    let mut by_name = FuncMap::new();
    for &(names, parameters, function) in TABLES.iter().copied().flatten() {
        for &name in names {
            let call = move |values: &[Value]| -> Outcome {
                if is_strict {
                    reject_missing(name, parameters, values)?;
                }
                function(&Arguments { values, is_strict })
            };
            by_name.insert(name.to_owned(), Arc::new(call));
        }
    }
    by_name
}

/// Fails if a typed parameter has a missing value, which Go does not convert to a zero value.
fn reject_missing(name: &str, parameters: &[Parameter], values: &[Value]) -> gotmpl::Result<()> {
    for (index, value) in values.iter().enumerate() {
        let parameter = parameters.get(index).or(parameters.last());
        if matches!(value, Value::Nil) && parameter == Some(&Parameter::Typed) {
            return Err(exec_error(format!("argument {} of {name} has no value", index + 1)));
        }
    }
    Ok(())
}

/// The arguments of a function call.
struct Arguments<'a> {
    values: &'a [Value],
    /// False in `stage.replace`, where a failed template would leave text unredacted.
    is_strict: bool,
}

impl Arguments<'_> {
    fn value(&self, index: usize) -> Value {
        self.values.get(index).cloned().unwrap_or(Value::Nil)
    }

    fn rest(&self, index: usize) -> &[Value] {
        self.values.get(index..).unwrap_or_default()
    }

    /// Returns an argument as a string, or an empty string if it is missing.
    fn text(&self, index: usize) -> String {
        match self.values.get(index) {
            None | Some(Value::Nil) => String::new(),
            Some(value) => display(value),
        }
    }

    fn number(&self, index: usize) -> i64 {
        numbers::integer(&self.value(index))
    }

    fn float(&self, index: usize) -> f64 {
        numbers::float(&self.value(index))
    }

    /// Returns a count argument as a limit. A negative count means no limit.
    fn limit(&self, index: usize) -> usize {
        usize::try_from(self.number(index)).unwrap_or(usize::MAX)
    }

    /// Returns a size argument, clamped to `minimum..=MAX_TEXT`.
    fn size(&self, index: usize, minimum: usize) -> usize {
        usize::try_from(self.number(index)).unwrap_or_default().clamp(minimum, MAX_TEXT)
    }

    fn list(&self, index: usize) -> gotmpl::Result<&[Value]> {
        match self.values.get(index) {
            Some(Value::List(items)) => Ok(&items[..]),
            _ if self.is_strict => Err(exec_error(format!("argument {} is not a list", index + 1))),
            _ => Ok(&[]),
        }
    }

    fn dictionary(&self, index: usize) -> gotmpl::Result<Arc<Dictionary>> {
        match self.value(index) {
            Value::Map(fields) => Ok(fields),
            other if self.is_strict && other != Value::Nil => {
                Err(exec_error(format!("argument {} is not a dictionary", index + 1)))
            }
            _ => Ok(Arc::default()),
        }
    }
}

fn exec_error(error: impl ToString) -> TemplateError {
    TemplateError::Exec(error.to_string())
}

fn string(text: impl AsRef<str>) -> Value {
    Value::String(Arc::from(text.as_ref()))
}

fn text(text: impl AsRef<str>) -> Outcome {
    Ok(string(text))
}

fn list(items: impl IntoIterator<Item = Value>) -> Outcome {
    Ok(Value::List(items.into_iter().collect()))
}

fn dictionary<K: AsRef<str>>(fields: impl IntoIterator<Item = (K, Value)>) -> Outcome {
    let fields: Dictionary =
        fields.into_iter().map(|(name, value)| (Arc::from(name.as_ref()), value)).collect();
    Ok(Value::Map(Arc::new(fields)))
}
