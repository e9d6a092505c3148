//! Template functions: those of Promtail, and Sprig's string, number and list functions
//! (<https://masterminds.github.io/sprig/>). Functions that access the environment, files or the network are
//! omitted.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use gotmpl::{FuncMap, TemplateError, Value};
use sha2::{Digest as _, Sha256};
use sha3::Sha3_256;

use super::regex::compile;
use super::words;

type Result = gotmpl::Result<Value>;

/// The maximum size of the output of `repeat`.
const MAX_TEXT: usize = 1 << 20;

/// How a function treats a missing value for a parameter that Go declares as a string, integer or boolean.
#[derive(Clone, Copy)]
pub(super) enum MissingArgument {
    /// The template fails, as in Go.
    Fail,
    /// The value counts as empty.
    Empty,
}

/// Returns all functions by name.
pub(super) fn functions(missing: MissingArgument) -> FuncMap {
    static STRICT: LazyLock<FuncMap> = LazyLock::new(|| build_functions(typed_parameters));
    static LENIENT: LazyLock<FuncMap> = LazyLock::new(|| build_functions(|_| Range::default()));
    match missing {
        MissingArgument::Fail => STRICT.clone(),
        MissingArgument::Empty => LENIENT.clone(),
    }
}

/// Go's built-in template functions (<https://pkg.go.dev/text/template#hdr-Functions>).
const BUILTINS: &str =
    " and call eq ge gt html index js le len lt ne not or print printf println slice urlquery ";

/// Returns whether a function with this name exists.
pub(super) fn is_function(name: &str) -> bool {
    BUILTINS.contains(&format!(" {name} "))
        || STRING_FUNCTIONS.iter().any(|(candidate, _)| *candidate == name)
        || OTHER_FUNCTIONS.iter().any(|(candidate, _)| *candidate == name)
}

/// `required` maps a function's name to the positions of the parameters that reject a missing value.
fn build_functions(required: fn(&str) -> Range<usize>) -> FuncMap {
    let mut by_name = FuncMap::new();
    for (name, function) in STRING_FUNCTIONS {
        let typed = required(name);
        by_name.insert(
            (*name).into(),
            Arc::new(move |arguments: &[Value]| {
                reject_missing(name, &typed, arguments).map(|()| function(&Arguments(arguments)).into_value())
            }),
        );
    }
    for (name, function) in OTHER_FUNCTIONS {
        let typed = required(name);
        by_name.insert(
            (*name).into(),
            Arc::new(move |arguments: &[Value]| {
                reject_missing(name, &typed, arguments).and_then(|()| function(&Arguments(arguments)))
            }),
        );
    }
    by_name
}

/// Returns the positions of the parameters that Go declares as a string, an integer or a boolean.
fn typed_parameters(name: &str) -> Range<usize> {
    const ALL: Range<usize> = 0..usize::MAX;
    match name {
        "quote" | "squote" | "cat" | "toString" => Range::default(),
        "join" => 0..1,
        "get" | "hasKey" | "round" => 1..2,
        "ternary" => 2..3,
        "contains" | "hasPrefix" | "hasSuffix" | "atoi" | "split" | "splitList" | "fromJson" => ALL,
        _ if name.starts_with("regex") || STRING_FUNCTIONS.iter().any(|(other, _)| *other == name) => ALL,
        _ => Range::default(),
    }
}

/// Fails if a typed parameter has a missing value, which Go does not convert to a zero value.
fn reject_missing(name: &str, typed: &Range<usize>, arguments: &[Value]) -> gotmpl::Result<()> {
    for (index, value) in arguments.iter().enumerate() {
        if matches!(value, Value::Nil) && typed.contains(&index) {
            return Err(exec_error(format!("argument {} of {name} has no value", index + 1)));
        }
    }
    Ok(())
}

trait IntoValue {
    fn into_value(self) -> Value;
}

impl IntoValue for String {
    fn into_value(self) -> Value {
        Value::String(self.into())
    }
}

/// The arguments of a function call.
struct Arguments<'a>(&'a [Value]);

impl Arguments<'_> {
    fn value(&self, index: usize) -> Value {
        self.0.get(index).cloned().unwrap_or(Value::Nil)
    }

    /// Returns an argument as a string, or an empty string if it is missing.
    fn text(&self, index: usize) -> String {
        match self.0.get(index) {
            None | Some(Value::Nil) => String::new(),
            Some(value) => value.to_string(),
        }
    }

    /// Returns the arguments that are not missing, as strings.
    fn texts(&self) -> Vec<String> {
        self.0.iter().filter(|value| !matches!(value, Value::Nil)).map(ToString::to_string).collect()
    }

    fn last(&self) -> Value {
        self.0.last().cloned().unwrap_or(Value::Nil)
    }

    fn number(&self, index: usize) -> i64 {
        number(&self.value(index))
    }

    fn numbers(&self) -> impl Iterator<Item = i64> {
        self.0.iter().map(number)
    }
}

/// Converts a value like Sprig's `int64`. Non-numeric values become 0.
fn number(value: &Value) -> i64 {
    match value {
        Value::Int(number) => *number,
        Value::Uint(number) => i64::try_from(*number).unwrap_or(i64::MAX),
        Value::Float(number) => *number as i64,
        Value::Bool(is_true) => i64::from(*is_true),
        Value::String(text) => text.trim().parse().unwrap_or_else(|_| float(value) as i64),
        _ => 0,
    }
}

fn float(value: &Value) -> f64 {
    match value {
        Value::Float(number) => *number,
        Value::String(text) => text.trim().parse().unwrap_or_default(),
        other => number(other) as f64,
    }
}

fn exec_error(error: impl ToString) -> TemplateError {
    TemplateError::Exec(error.to_string())
}

fn trim_chars(text: &str, characters: &str) -> String {
    text.trim_matches(|char| characters.contains(char)).to_owned()
}

fn to_hex(digest: &[u8]) -> String {
    digest.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}"); // writing to a `String` cannot fail
        text
    })
}

/// Returns the characters in `from..to`. A negative `to` means the end of the string.
fn substring(text: &str, from: i64, to: i64) -> String {
    let from = from.max(0) as usize;
    let length = if to < 0 { usize::MAX } else { (to as usize).saturating_sub(from) };
    text.chars().skip(from).take(length).collect()
}

fn truncate(text: &str, length: i64) -> String {
    let count = text.chars().count() as i64;
    if length >= 0 { substring(text, 0, length) } else { substring(text, (count + length).max(0), -1) }
}

fn indent(text: &str, spaces: i64) -> String {
    let space = " ".repeat(spaces.clamp(0, 1000) as usize);
    text.split('\n').map(|line| format!("{space}{line}")).collect::<Vec<_>>().join("\n")
}

fn title_case(text: &str) -> String {
    let mut is_start = true;
    let capitalize = |char: char| {
        let upper = if is_start { char.to_uppercase().to_string() } else { char.to_string() };
        is_start = !char.is_alphanumeric() && char != '_';
        upper
    };
    text.chars().map(capitalize).collect()
}

fn replace_n(text: &str, old: &str, new: &str, count: i64) -> String {
    if count < 0 { text.replace(old, new) } else { text.replacen(old, new, count as usize) }
}

type TextFunction = fn(&Arguments<'_>) -> String;

/// Infallible functions that return a string.
const STRING_FUNCTIONS: &[(&str, TextFunction)] = &[
    // Promtail's functions take the string as the first argument.
    ("ToLower", |a| a.text(0).to_lowercase()),
    ("ToUpper", |a| a.text(0).to_uppercase()),
    ("Replace", |a| replace_n(&a.text(0), &a.text(1), &a.text(2), a.number(3))),
    ("Trim", |a| trim_chars(&a.text(0), &a.text(1))),
    ("TrimLeft", |a| a.text(0).trim_start_matches(|char| a.text(1).contains(char)).to_owned()),
    ("TrimRight", |a| a.text(0).trim_end_matches(|char| a.text(1).contains(char)).to_owned()),
    ("TrimPrefix", |a| a.text(0).strip_prefix(&*a.text(1)).map_or_else(|| a.text(0), str::to_owned)),
    ("TrimSuffix", |a| a.text(0).strip_suffix(&*a.text(1)).map_or_else(|| a.text(0), str::to_owned)),
    ("TrimSpace", |a| a.text(0).trim().to_owned()),
    ("Hash", |a| to_hex(&Sha3_256::digest(a.text(0) + &a.text(1)))),
    ("Sha2Hash", |a| to_hex(&Sha256::digest(a.text(0) + &a.text(1)))),
    // Sprig's functions take the string as the last argument.
    ("lower", |a| a.text(0).to_lowercase()),
    ("upper", |a| a.text(0).to_uppercase()),
    ("title", |a| title_case(&a.text(0))),
    ("trim", |a| a.text(0).trim().to_owned()),
    ("trimAll", |a| trim_chars(&a.text(1), &a.text(0))),
    ("trimPrefix", |a| a.text(1).strip_prefix(&*a.text(0)).map_or_else(|| a.text(1), str::to_owned)),
    ("trimSuffix", |a| a.text(1).strip_suffix(&*a.text(0)).map_or_else(|| a.text(1), str::to_owned)),
    ("replace", |a| a.text(2).replace(&*a.text(0), &a.text(1))),
    ("nospace", |a| a.text(0).split_whitespace().collect()),
    ("substr", |a| substring(&a.text(2), a.number(0), a.number(1))),
    ("trunc", |a| truncate(&a.text(1), a.number(0))),
    ("repeat", |a| {
        let text = a.text(1);
        let count_limit = (MAX_TEXT / text.len().max(1)) as i64;
        text.repeat(a.number(0).clamp(0, count_limit) as usize)
    }),
    ("indent", |a| indent(&a.text(1), a.number(0))),
    ("nindent", |a| format!("\n{}", indent(&a.text(1), a.number(0)))),
    ("quote", |a| a.texts().into_iter().map(|text| syntax::quoted(&text)).collect::<Vec<_>>().join(" ")),
    ("squote", |a| a.texts().iter().map(|text| format!("'{text}'")).collect::<Vec<_>>().join(" ")),
    ("cat", |a| a.texts().join(" ")),
    ("snakecase", |a| words::join_lowercase(&a.text(0), "_")),
    ("kebabcase", |a| words::join_lowercase(&a.text(0), "-")),
    ("camelcase", |a| words::camel_case(&a.text(0))),
    ("swapcase", |a| words::swap_case(&a.text(0))),
    ("initials", |a| words::initials(&a.text(0))),
    ("abbrev", |a| words::abbreviate(&a.text(1), a.number(0))),
    ("toString", |a| a.text(0)),
    ("sha256sum", |a| to_hex(&Sha256::digest(a.text(0)))),
    ("b64enc", |a| base64::Engine::encode(&base64::engine::general_purpose::STANDARD, a.text(0))),
    ("b64dec", |a| {
        let decoded = base64::Engine::decode(&base64::engine::general_purpose::STANDARD, a.text(0));
        decoded.map_or_else(|error| error.to_string(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
    }),
    ("join", |a| match a.value(1) {
        Value::List(items) => items.iter().map(ToString::to_string).collect::<Vec<_>>().join(&a.text(0)),
        other => other.to_string(),
    }),
];

type Function = fn(&Arguments<'_>) -> Result;

/// The remaining functions.
const OTHER_FUNCTIONS: &[(&str, Function)] = &[
    ("regexReplaceAll", |a| {
        let regex = compile(&a.text(0)).map_err(exec_error)?;
        Ok(regex.replace_all(&a.text(1), &*a.text(2)).into_owned().into_value())
    }),
    ("regexReplaceAllLiteral", |a| {
        let regex = compile(&a.text(0)).map_err(exec_error)?;
        Ok(regex.replace_all(&a.text(1), ::regex::NoExpand(&a.text(2))).into_owned().into_value())
    }),
    ("regexMatch", |a| Ok(Value::Bool(compile(&a.text(0)).map_err(exec_error)?.is_match(&a.text(1))))),
    ("regexFind", |a| {
        let regex = compile(&a.text(0)).map_err(exec_error)?;
        Ok(regex.find(&a.text(1)).map_or(String::new(), |matched| matched.as_str().to_owned()).into_value())
    }),
    ("regexFindAll", |a| {
        let regex = compile(&a.text(0)).map_err(exec_error)?;
        let text = a.text(1);
        let matched = regex.find_iter(&text).map(|matched| matched.as_str().to_owned().into_value());
        Ok(Value::List(matched.take(count_limit(a.number(2))).collect()))
    }),
    ("regexSplit", |a| {
        let regex = compile(&a.text(0)).map_err(exec_error)?;
        let text = a.text(1);
        let parts =
            regex.splitn(&text, count_limit(a.number(2))).map(|substring| substring.to_owned().into_value());
        Ok(Value::List(parts.collect()))
    }),
    ("contains", |a| Ok(Value::Bool(a.text(1).contains(&*a.text(0))))),
    ("hasPrefix", |a| Ok(Value::Bool(a.text(1).starts_with(&*a.text(0))))),
    ("hasSuffix", |a| Ok(Value::Bool(a.text(1).ends_with(&*a.text(0))))),
    ("default", |a| Ok(if gotmpl::is_true(&a.value(1)) { a.value(1) } else { a.value(0) })),
    ("empty", |a| Ok(Value::Bool(!gotmpl::is_true(&a.value(0))))),
    ("coalesce", |a| Ok(a.0.iter().find(|value| gotmpl::is_true(value)).cloned().unwrap_or(Value::Nil))),
    ("ternary", |a| Ok(if gotmpl::is_true(&a.value(2)) { a.value(0) } else { a.value(1) })),
    ("int", |a| Ok(Value::Int(a.number(0)))),
    ("int64", |a| Ok(Value::Int(a.number(0)))),
    ("atoi", |a| Ok(Value::Int(a.text(0).parse().unwrap_or_default()))),
    ("float64", |a| Ok(Value::Float(float(&a.value(0))))),
    ("add", |a| Ok(Value::Int(a.numbers().fold(0, i64::wrapping_add)))),
    ("add1", |a| Ok(Value::Int(a.number(0).wrapping_add(1)))),
    ("sub", |a| Ok(Value::Int(a.number(0).wrapping_sub(a.number(1))))),
    ("mul", |a| Ok(Value::Int(a.numbers().fold(1, i64::wrapping_mul)))),
    ("div", |a| {
        a.number(0).checked_div(a.number(1)).map(Value::Int).ok_or_else(|| exec_error("division by zero"))
    }),
    ("mod", |a| {
        a.number(0).checked_rem(a.number(1)).map(Value::Int).ok_or_else(|| exec_error("division by zero"))
    }),
    ("max", |a| Ok(Value::Int(a.numbers().max().unwrap_or_default()))),
    ("min", |a| Ok(Value::Int(a.numbers().min().unwrap_or_default()))),
    ("round", |a| {
        let unit = 10_f64.powi(a.number(1).clamp(0, 15) as i32);
        Ok(Value::Float((float(&a.value(0)) * unit).round() / unit))
    }),
    ("ceil", |a| Ok(Value::Float(float(&a.value(0)).ceil()))),
    ("floor", |a| Ok(Value::Float(float(&a.value(0)).floor()))),
    ("sortAlpha", |a| {
        let mut texts: Vec<String> = items(&a.value(0)).iter().map(ToString::to_string).collect();
        texts.sort_unstable();
        Ok(Value::List(texts.into_iter().map(String::into_value).collect()))
    }),
    ("keys", |a| match a.value(0) {
        Value::Map(fields) => {
            Ok(Value::List(fields.keys().map(|name| name.to_string().into_value()).collect()))
        }
        _ => Ok(Value::List(Arc::new([]))),
    }),
    ("list", |a| Ok(Value::List(a.0.into()))),
    ("first", |a| Ok(items(&a.last()).first().cloned().unwrap_or(Value::Nil))),
    ("last", |a| Ok(items(&a.last()).last().cloned().unwrap_or(Value::Nil))),
    ("has", |a| Ok(Value::Bool(items(&a.value(1)).iter().any(|item| item.to_string() == a.text(0))))),
    ("splitList", |a| {
        Ok(Value::List(
            a.text(1).split(&*a.text(0)).map(|substring| substring.to_owned().into_value()).collect(),
        ))
    }),
    ("split", |a| {
        let parts = a.text(1).split(&*a.text(0)).map(str::to_owned).collect::<Vec<_>>();
        let parts = parts.into_iter().enumerate();
        Ok(Value::Map(Arc::new(
            parts.map(|(index, substring)| (format!("_{index}").into(), substring.into_value())).collect(),
        )))
    }),
    ("dict", |a| {
        let pairs = a.0.chunks(2).map(|pair| {
            (
                Arc::from(pair[0].to_string()),
                pair.get(1).cloned().unwrap_or_else(|| String::new().into_value()),
            )
        });
        Ok(Value::Map(Arc::new(pairs.collect())))
    }),
    ("get", |a| Ok(a.value(0).field(&a.text(1)).cloned().unwrap_or_else(|| String::new().into_value()))),
    ("hasKey", |a| Ok(Value::Bool(a.value(0).field(&a.text(1)).is_some()))),
    ("fromJson", |a| Ok(serde_json::from_str(&a.text(0)).map_or(Value::Nil, |json| from_json(&json)))),
    ("toJson", |a| Ok(to_json(&a.value(0)).to_string().into_value())),
];

/// Converts a count argument to a limit. A negative count means no limit.
fn count_limit(number: i64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

fn items(value: &Value) -> Arc<[Value]> {
    match value {
        Value::List(items) => items.clone(),
        _ => Arc::new([]),
    }
}

fn from_json(json: &serde_json::Value) -> Value {
    match json {
        serde_json::Value::Null => Value::Nil,
        serde_json::Value::Bool(is_true) => Value::Bool(*is_true),
        serde_json::Value::Number(number) => Value::Float(number.as_f64().unwrap_or_default()),
        serde_json::Value::String(text) => Value::String(text.as_str().into()),
        serde_json::Value::Array(items) => Value::List(items.iter().map(from_json).collect()),
        serde_json::Value::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| (Arc::from(name.as_str()), from_json(value)));
            Value::Map(Arc::new(fields.collect::<BTreeMap<_, _>>()))
        }
    }
}

fn to_json(value: &Value) -> serde_json::Value {
    match value {
        Value::Nil => serde_json::Value::Null,
        Value::Bool(is_true) => (*is_true).into(),
        Value::Int(number) => (*number).into(),
        Value::Uint(number) => (*number).into(),
        // Go formats integral floats without a fraction.
        Value::Float(number) => match number.to_string().parse::<i64>() {
            Ok(whole) => whole.into(),
            Err(_) => (*number).into(),
        },
        Value::List(items) => items.iter().map(to_json).collect(),
        Value::Map(fields) => serde_json::Value::Object(
            fields.iter().map(|(name, value)| (name.to_string(), to_json(value))).collect(),
        ),
        other => other.to_string().into(),
    }
}
