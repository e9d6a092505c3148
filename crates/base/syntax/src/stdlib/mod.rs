//! The standard library: namespaces of functions, constants, and the deprecated names
//! at top level.

mod arguments;
mod arrays;
mod conversions;
mod encoding;
mod json;
mod json_path;
mod sprintf;
mod stability;
mod strings;
mod system;
mod timestamp;
mod yaml;

pub use stability::Stability;
pub(crate) use system::variable as environment_variable;

use crate::references::Reference;
use crate::scope::Scope;
use crate::value::{CallError, Function, Object, Value};
use arguments::Arguments;
use {json_path::json_path, yaml::from_yaml};

/// Options for the standard library.
#[derive(Clone, Debug, Default)]
pub struct StdlibOptions {
    /// The minimum stability level. Calls to less stable functions are rejected.
    pub stability: Stability,
    /// `constants.version`, with or without the leading `v`; empty becomes `v0.0.0`.
    pub version: String,
}

type Body = fn(Arguments<'_>) -> Result<Value, CallError>;

/// Functions by full name. Those without a dot are at top level.
const FUNCTIONS: [(&str, Body); 27] = [
    ("array.combine_maps", arrays::combine_maps),
    ("array.concat", arrays::concat),
    ("array.group_by", arrays::group_by),
    ("coalesce", conversions::coalesce),
    ("convert.nonsensitive", conversions::nonsensitive),
    ("encoding.from_URLbase64", encoding::from_url_base64),
    ("encoding.from_base64", encoding::from_base64),
    ("encoding.from_json", json::from_json),
    ("encoding.from_yaml", from_yaml),
    ("encoding.to_URLbase64", encoding::to_url_base64),
    ("encoding.to_base64", encoding::to_base64),
    ("encoding.to_json", json::to_json),
    ("encoding.url_decode", encoding::url_decode),
    ("encoding.url_encode", encoding::url_encode),
    ("file.path_join", system::path_join),
    ("json_path", json_path),
    ("string.format", strings::format),
    ("string.join", strings::join),
    ("string.replace", strings::replace),
    ("string.split", strings::split),
    ("string.to_lower", strings::to_lower),
    ("string.to_upper", strings::to_upper),
    ("string.trim", strings::trim),
    ("string.trim_prefix", strings::trim_prefix),
    ("string.trim_space", strings::trim_space),
    ("string.trim_suffix", strings::trim_suffix),
    ("sys.env", system::env),
];

/// The experimental functions.
const EXPERIMENTAL: [&str; 2] = ["array.combine_maps", "array.group_by"];

/// The deprecated top-level names that predate namespaces, with their replacements.
const DEPRECATED: [(&str, &str); 16] = [
    ("base64_decode", "encoding.from_base64"),
    ("concat", "array.concat"),
    ("env", "sys.env"),
    ("format", "string.format"),
    ("join", "string.join"),
    ("json_decode", "encoding.from_json"),
    ("nonsensitive", "convert.nonsensitive"),
    ("replace", "string.replace"),
    ("split", "string.split"),
    ("to_lower", "string.to_lower"),
    ("to_upper", "string.to_upper"),
    ("trim", "string.trim"),
    ("trim_prefix", "string.trim_prefix"),
    ("trim_space", "string.trim_space"),
    ("trim_suffix", "string.trim_suffix"),
    ("yaml_decode", "encoding.from_yaml"),
];

/// Creates the scope that holds the standard library. Using a deprecated name adds a warning to the scope's
/// [`crate::Warnings`].
#[must_use]
pub fn root(options: &StdlibOptions) -> Scope {
    let mut scope = Scope::new().with("constants", Value::object(system::constants(&options.version)));
    for (name, body) in FUNCTIONS {
        let path: Vec<&str> = name.split('.').collect();
        let function = Value::Function(function(name, body, options.stability));
        if let Some((alias, _)) = DEPRECATED.iter().find(|(_, replacement)| *replacement == name) {
            scope.insert_deprecated(alias, function.clone(), name);
        }
        scope.insert_path(&path, function);
    }
    scope
}

fn function(name: &'static str, body: Body, minimum: Stability) -> Function {
    match function_stability_error(name, minimum) {
        Some(message) => Function::new(name, move |_| Err(CallError::Other(message.clone()))),
        None => Function::new(name, move |arguments| body(Arguments(arguments))),
    }
}

/// Returns the error message if a function, such as `array.group_by`, is below the `minimum` stability level.
fn function_stability_error(name: &str, minimum: Stability) -> Option<String> {
    let level =
        if EXPERIMENTAL.contains(&name) { Stability::Experimental } else { Stability::GenerallyAvailable };
    level.gate(&format!("function {name:?}"), minimum)
}

/// Iterates over the full names of the functions, without the deprecated ones.
pub fn function_names() -> impl Iterator<Item = &'static str> {
    FUNCTIONS.iter().map(|(name, _)| *name)
}

/// Iterates over the deprecated top-level names of functions.
pub fn deprecated_names() -> impl Iterator<Item = &'static str> {
    DEPRECATED.iter().map(|(alias, _)| *alias)
}

/// Returns whether `name` is a top-level name of the standard library, including deprecated names.
#[must_use]
pub fn is_name(name: &str) -> bool {
    name == "constants"
        || FUNCTIONS.iter().any(|(full, _)| full.split('.').next() == Some(name))
        || replacement(name).is_some()
}

/// Returns the replacement for a deprecated top-level name.
#[must_use]
pub fn replacement(name: &str) -> Option<&'static str> {
    DEPRECATED.iter().find(|(alias, _)| *alias == name).map(|(_, replacement)| *replacement)
}

/// Returns the error message if a reference names a function below the `minimum` stability level. This allows
/// reporting it at load time, before evaluation.
#[must_use]
pub fn stability_error(reference: &Reference, minimum: Stability) -> Option<String> {
    let [(namespace, _), (name, _), ..] = reference.path.as_slice() else { return None };
    function_stability_error(&format!("{namespace}.{name}"), minimum)
}

/// Builds an object value from fields.
fn object_from(fields: impl IntoIterator<Item = (String, Value)>) -> Value {
    Value::object(fields.into_iter().collect::<Object>())
}
