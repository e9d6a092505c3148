//! Decides whether a string is a file with queries, as opposed to a link, a script, prose or other settings.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::content::{CONTENT, Content, is_base64_field, without_bom};
use super::{entries, is_service_graph, items, keda_query, malformed, parse};
use crate::variables::pattern;

/// Parts of the names of files that may have queries. They matter if the content cannot be inspected.
const QUERY_FILE_NAMES: [&str; 3] = ["rule", "alerts", "dashboard"];
/// The names of files that can be Kubernetes objects.
const MANIFEST_EXTENSIONS: [&str; 3] = [".json", ".yaml", ".yml"];

static EXPR_KEY: LazyLock<Regex> = LazyLock::new(|| pattern(&field("expr", "")));
/// The key of a list in which `expr` is a query. Other configurations also have `expr`.
static LIST_KEY: LazyLock<Regex> = LazyLock::new(|| pattern(&field("rules|panels", "")));
/// The kind of an object that has or refers to queries without `expr`.
static QUERY_KIND: LazyLock<Regex> =
    LazyLock::new(|| pattern(&field(r"\bkind", r"(?:ScaledObject|ScaledJob|GrafanaDashboard)\b")));
/// A part of a JSON dashboard that has or refers to a query.
static DASHBOARD_PART: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#""(?:expr|templating|libraryPanel|QueryVariable)""#));
/// A field that may have or refer to a query, up to the end of its line.
static QUERY_FIELD: LazyLock<Regex> = LazyLock::new(|| {
    let query = field("expr|libraryPanel", "");
    let variable = field("type|kind", r"(?:query|QueryVariable)\b");

    pattern(&format!("(?:{query}|{variable}).*"))
});
/// A key of which every source has at least one, as does cloud-init with an encoded source. Most strings have
/// none, and need not be parsed.
static SOURCE_KEY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(&field("expr|query|libraryPanel|panels|templating|annotations|kind|content", ""))
});
/// A key that only the top level of a dashboard or of a library panel has.
static DASHBOARD_KEY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r#"(?m)^["']?(?:panels|templating|variables|elements|annotations|model)["']?:"#)
});
/// The start of a URL or an absolute path that has parameters.
static LINK: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(?:https?://|/\w)\S*\?"));

/// The names that a document has for a string.
#[derive(Clone, Copy)]
pub(super) struct FileName<'a> {
    /// The key of the field.
    pub(super) key: &'a str,
    /// The path to which cloud-init writes the text if that is a JSON or YAML file, and otherwise the key.
    pub(super) path: &'a str,
}

impl<'a> FileName<'a> {
    /// The name of a string in a list.
    const NONE: Self = Self { key: "", path: "" };

    /// Returns the name of a field of an object.
    pub(super) fn of_field(object: &'a Value, key: &'a str) -> Self {
        let path = object["path"].as_str().filter(|path| key == CONTENT && is_manifest(path));

        Self { key, path: path.unwrap_or(key) }
    }

    /// Whether it is the name of a JSON or YAML file.
    pub(super) fn is_manifest(self) -> bool {
        is_manifest(self.path)
    }

    fn is_json(self) -> bool {
        self.path.ends_with(".json")
    }
}

/// Whether a file with this name and content may have queries.
pub(super) fn may_have_queries(name: FileName<'_>, content: &Content<'_>) -> bool {
    match content {
        Content::Text(text) => is_query_file(name, text),
        Content::Compressed if name.key.contains(".json") => true,
        Content::InvalidBase64 if name.is_json() => true,
        Content::Compressed | Content::Opaque | Content::InvalidBase64 => {
            QUERY_FILE_NAMES.iter().any(|part| name.path.contains(part))
        }
    }
}

/// Whether the text of a field is a dashboard, a rule file or an autoscaler. The caller reports an error if
/// such a text is malformed, so a key that other texts also have is not sufficient.
fn is_query_file(name: FileName<'_>, text: &str) -> bool {
    let is_json = text.trim_start().starts_with('{');
    if is_json && DASHBOARD_PART.is_match(text) {
        return true;
    }

    // Descriptions can quote examples, and the queries in links are read separately.
    if name.key == "description" || LINK.is_match(text) {
        return false;
    }

    has_distinctive_keys(name.key, text) || has_source_structure(name, text)
}

/// Like [`is_query_file`], for a string in a list. Distinctive keys are not sufficient, because the arguments
/// of a container are often scripts.
pub(super) fn is_listed_query_file(text: &str) -> bool {
    has_source_structure(FileName::NONE, text)
}

/// Whether the name and the keys identify a file with queries without parsing it.
fn has_distinctive_keys(name: &str, text: &str) -> bool {
    let has_query_list = EXPR_KEY.is_match(text) && LIST_KEY.is_match(text);
    if name == CONTENT {
        // Backticks can be a quotation in prose or part of a comment, which only parsing distinguishes.
        return has_query_list
            && text.lines().any(|line| line.starts_with("groups:"))
            && !text.contains("```");
    }

    // Scripts and patches have the remaining keys too.
    if !is_manifest(name) {
        return has_query_list;
    }

    let is_dashboard =
        name.contains("dashboard") && DASHBOARD_KEY.is_match(text) && QUERY_FIELD.is_match(text);

    has_query_list || is_dashboard || QUERY_KIND.is_match(text)
}

/// Whether a text has the structure of a source with queries, or is a malformed source.
fn has_source_structure(name: FileName<'_>, text: &str) -> bool {
    // A truncated dashboard may have no keys left.
    if name.is_json() && is_truncated_json(text) {
        return true;
    }

    if !SOURCE_KEY.is_match(text) {
        return false;
    }

    match parse("", text) {
        Ok(documents) => documents.iter().any(contains_queries),
        Err(_) => malformed::is_source(name, text) || parses_up_to_first_query(text),
    }
}

/// Whether a text is valid JSON except that it ends early. Templates and comments cause other errors.
fn is_truncated_json(text: &str) -> bool {
    let text = text.trim();

    text.starts_with(['{', '[']) && serde_json::from_str::<Value>(text).is_err_and(|error| error.is_eof())
}

/// Whether a malformed text has the structure of a source if it is cut after its first query.
fn parses_up_to_first_query(text: &str) -> bool {
    let Some(first_query) = QUERY_FIELD.find(text) else { return false };
    let Ok(documents) = parse("", &text[..first_query.end()]) else { return false };

    // The commands of a script parse as a string if its here-document starts with `---`.
    !documents.iter().any(Value::is_string) && documents.iter().any(contains_queries)
}

/// Whether a value has queries at any depth, including in the files of a manifest.
fn contains_queries(value: &Value) -> bool {
    let in_item = |item: &Value| {
        item.as_str().map(without_bom).map_or_else(|| contains_queries(item), is_listed_query_file)
    };
    let in_field = |(key, field): (&String, &Value)| match field.as_str().map(without_bom) {
        Some(text) if is_base64_field(value, key) => {
            may_have_queries(FileName::of_field(value, key), &Content::of_field(value, key, text))
        }
        Some(text) if is_manifest(key) => is_query_file(FileName::of_field(value, key), text),
        Some(text) => has_source_structure(FileName::of_field(value, key), text),
        None => contains_queries(field),
    };

    has_queries(value) || items(value).iter().any(in_item) || entries(value).any(in_field)
}

/// Whether an object has queries or references to them where sources have them.
fn has_queries(object: &Value) -> bool {
    let has_expr = |item: &Value| item["expr"].is_string();
    let uses_metrics = |target: &Value| has_expr(target) || is_service_graph(target);
    let has_targets = |panel: &Value| items(&panel["targets"]).iter().any(uses_metrics);
    let is_rule = |rule: &Value| has_expr(rule) && (rule["alert"].is_string() || rule["record"].is_string());

    // Schema version 2 identifies the parts of a dashboard by their kinds.
    matches!(object["kind"].as_str(), Some("QueryVariable" | "PanelQuery" | "AnnotationQuery"))
        || items(&object["templating"]["list"]).iter().any(|variable| variable["type"] == "query")
        || items(&object["annotations"]["list"]).iter().any(has_expr)
        || items(&object["panels"]).iter().any(has_targets)
        || items(&object["rules"]).iter().any(is_rule)
        || keda_query(object).is_some()
        || object["libraryPanel"]["uid"].is_string()
        // A library panel has a panel as its model, and an alert rule of Grafana has a query.
        || has_targets(&object["model"])
        || has_expr(&object["model"]) && object["refId"].is_string()
}

fn is_manifest(name: &str) -> bool {
    MANIFEST_EXTENSIONS.iter().any(|extension| name.ends_with(extension))
}

/// Returns the pattern of a field from those of its key and of the start of its value. It matches JSON, YAML
/// with or without quotes, and JSON inside a JSON string.
pub(super) fn field(key: &str, value: &str) -> String {
    format!(r#"(?:{key})[\\"']*\s*:\s*[\\"']*{value}"#)
}
