//! `URL`: splits a URL into parts named after the OpenTelemetry semantic conventions
//! (<https://opentelemetry.io/docs/specs/semconv/registry/attributes/url/>).

use go_compat::url::{Url, UrlError, query_unescape};
use model::key_index::KeyIndex;
use otlp::Value;

use super::ParameterType::Text;
use super::parse::insert;
use super::{Arguments, FunctionDef, converter, required};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::path::EvalContext;

pub(super) const FUNCTIONS: &[FunctionDef] = &[converter("URL", &[required("uri", Text)], url)];

fn url<'v>(arguments: &'v Arguments, eval_context: EvalContext<'_, 'v>) -> Result<Datum<'v>, RunError> {
    let text = arguments.text(0, eval_context)?;
    let pairs = match text.strip_prefix('?') {
        _ if text.is_empty() => return Err("the URL is empty".into()),
        Some(query) => vec![("query".into(), parameters(query)?)],
        None => parts(&text)?,
    };
    Ok(Datum::Plain(Value::Map(pairs)))
}

/// Parses an absolute URI, an absolute path or a query string into the keys of the `uri_parser` operator.
pub(super) fn request_uri(text: &str) -> Result<Value<'static>, RunError> {
    if let Some(query) = text.strip_prefix('?') {
        return Ok(Value::Map(vec![("query".into(), parameters(query)?)]));
    }
    let url = Url::parse_request(text)?;
    let query = url.query.unwrap_or_default();

    let mut pairs: Pairs<'static> = Vec::new();
    insert_unless_empty(&mut pairs, "scheme", &url.scheme);
    insert_unless_empty(&mut pairs, "user", url.user.as_ref().map_or("", |user| &user.name));
    insert_unless_empty(&mut pairs, "host", url.hostname());
    insert_unless_empty(&mut pairs, "port", url.port());
    insert_unless_empty(&mut pairs, "path", url.path.as_str());

    // A malformed query does not invalidate the other parts.
    if let Ok(parameters) = parameters(query)
        && !query.is_empty()
    {
        insert(&mut pairs, "query", parameters);
    }
    Ok(Value::Map(pairs))
}

/// Parses a query string into a list of values per parameter.
fn parameters(query: &str) -> Result<Value<'static>, RunError> {
    let decode = |text| query_unescape(text).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());

    let mut parameters: Pairs<'static> = Vec::new();
    let mut index = KeyIndex::default();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let (key, value) = (decode(key)?, decode(value)?);
        let position = index.position(parameters.as_slice(), &key);
        match position.and_then(|at| parameters.get_mut(at)) {
            Some((_, Value::List(values))) => values.push(value.into()),
            _ => parameters.push((key.into(), Value::List(vec![value.into()]))),
        }
    }
    Ok(Value::Map(parameters))
}

fn parts(text: &str) -> Result<Pairs<'static>, RunError> {
    let url = Url::parse(text)?;
    let path = url.path.decode();

    let mut pairs: Pairs<'static> = Vec::new();
    // The reference implementation formats the parsed URL again.
    insert(&mut pairs, "url.original", url.to_string().into());
    insert(&mut pairs, "url.domain", url.hostname().to_owned().into());
    insert(&mut pairs, "url.scheme", url.scheme.to_string().into());
    if !url.port().is_empty() {
        let port: i64 = url.port().parse().map_err(|_| UrlError::Port)?;
        insert(&mut pairs, "url.port", port.into());
    }
    insert_unless_empty(&mut pairs, "url.fragment", &url.fragment.decode());
    insert_unless_empty(&mut pairs, "url.query", url.query.unwrap_or_default());

    if let Some(user) = &url.user {
        insert_unless_empty(&mut pairs, "url.user_info", &user.to_string());
        insert_unless_empty(&mut pairs, "url.username", &user.name);
        if let Some(password) = &user.password {
            insert(&mut pairs, "url.password", password.to_string().into());
        }
    }

    insert_unless_empty(
        &mut pairs,
        "url.extension",
        path.rsplit_once('.').map_or("", |(_, extension)| extension),
    );
    insert(&mut pairs, "url.path", path.into_owned().into());
    Ok(pairs)
}

fn insert_unless_empty(pairs: &mut Pairs<'static>, key: &str, value: &str) {
    if !value.is_empty() {
        insert(pairs, key, value.to_owned().into());
    }
}

impl From<UrlError> for RunError {
    fn from(error: UrlError) -> Self {
        error.to_string().into()
    }
}
