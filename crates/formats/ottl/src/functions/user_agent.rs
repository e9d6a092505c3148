//! `UserAgent`: identifies the browser and the operating system in a `User-Agent` header.
//!
//! `user_agent.json` holds the browser and OS patterns of uap-core (<https://github.com/ua-parser/uap-core>,
//! Apache-2.0, Copyright 2009 Google Inc.), in the revision that the reference implementation uses.

use std::sync::LazyLock;

use otlp::Value;
use ua_parser::{Extractor, Regexes};

use super::ParameterType::Text;
use super::{Arguments, FunctionDef, converter, required};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::path::EvalContext;

pub(super) const FUNCTIONS: &[FunctionDef] =
    &[converter("UserAgent", &[required("user_agent", Text)], parse)];

/// The family of an unrecognized browser or operating system.
const UNKNOWN: &str = "Other";

/// Compiled on first use, because several hundred patterns take time and memory.
static EXTRACTOR: LazyLock<Result<Extractor<'static>, String>> = LazyLock::new(|| {
    let patterns: Regexes<'static> =
        serde_json::from_str(include_str!("user_agent.json")).map_err(|error| error.to_string())?;
    Extractor::try_from(patterns).map_err(|error| error.to_string())
});

fn parse<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let text = arguments.text(0, eval_context)?;
    let extractor = EXTRACTOR.as_ref().map_err(|error| format!("invalid user agent patterns: {error}"))?;
    let (name, version) = match extractor.ua.extract(&text) {
        Some(agent) => (agent.family.to_string(), join_version(&[agent.major, agent.minor, agent.patch])),
        None => (UNKNOWN.to_owned(), String::new()),
    };
    let (os_name, os_version) = match extractor.os.extract(&text) {
        Some(os) => {
            let parts = [&os.major, &os.minor, &os.patch, &os.patch_minor].map(|part| part.as_deref());
            (os.os.to_string(), join_version(&parts))
        }
        None => (UNKNOWN.to_owned(), String::new()),
    };
    let mut pairs: Pairs<'v> = vec![
        ("user_agent.name".into(), name.into()),
        ("user_agent.original".into(), Value::Text(text)),
        ("user_agent.version".into(), version.into()),
        ("os.name".into(), os_name.into()),
    ];
    if !os_version.is_empty() {
        pairs.push(("os.version".into(), os_version.into()));
    }
    Ok(Datum::Plain(Value::Map(pairs)))
}

fn join_version(parts: &[Option<&str>]) -> String {
    parts.iter().flatten().copied().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(".")
}
