//! The `include` and `exclude` blocks, which select the spans, log records and data points that a processor
//! modifies. They follow `internal/coreinternal/processor/filter*` in the OpenTelemetry Collector.

use std::borrow::Cow;

use model::re2;
use otlp::{Attributes, Entry, Kind, LogRecord, Scope, Span, Value};
use regex::Regex;
use syntax::Block;

/// Properties that select items. All configured properties must match; within a list, one match is enough.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Properties::validate")]
pub struct Properties {
    /// How strings are compared: `strict` for equality, or `regexp` for unanchored regular expressions.
    #[syntax(required)]
    pub match_type: String,
    /// Has no effect: regular expressions are compiled once, and match results are not cached.
    #[syntax(block, ignored)]
    pub regexp: Option<RegexpConfig>,
    /// Values to match against the resource attribute `service.name`.
    pub services: Vec<String>,
    /// Values to match against the span name.
    pub span_names: Vec<String>,
    /// Values to match against the span kind, such as `SPAN_KIND_SERVER`.
    pub span_kinds: Vec<String>,
    /// Values to match against the log body.
    pub log_bodies: Vec<String>,
    /// Values to match against the severity text of a log record.
    pub log_severity_texts: Vec<String>,
    /// Matches log records by minimum severity.
    #[syntax(block)]
    pub log_severity: Option<Severity>,
    /// Values to match against the metric name.
    pub metric_names: Vec<String>,
    /// An attribute that the item must have. If the block is repeated, all must match.
    #[syntax(block)]
    pub attribute: Vec<Attribute>,
    /// An attribute that the resource must have. If the block is repeated, all must match.
    #[syntax(block)]
    pub resource: Vec<Attribute>,
    /// An instrumentation scope to match. If the block is repeated, one match is enough.
    #[syntax(block)]
    pub library: Vec<Library>,
}

/// Regular expression cache settings. They are accepted for compatibility and have no effect.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct RegexpConfig {
    /// Has no effect.
    pub cache_enabled: bool,
    /// Has no effect.
    pub cache_max_num_entries: u64,
}

/// An attribute to match.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Attribute {
    /// Key of the attribute.
    #[syntax(required)]
    pub key: String,
    /// Value to match. If unset, any value matches.
    pub value: syntax::Value,
}

/// An instrumentation scope to match.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Library {
    /// Name of the scope.
    #[syntax(required)]
    pub name: String,
    /// Version of the scope. If unset, any version matches.
    pub version: Option<String>,
}

/// Matches log records by minimum severity.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Severity::validate")]
pub struct Severity {
    /// Lowest severity that matches: `TRACE`, `DEBUG`, `INFO`, `WARN`, `ERROR` or `FATAL`, optionally
    /// followed by `2`, `3` or `4`.
    #[syntax(required)]
    pub min: String,
    /// Also match log records that have no severity number.
    #[syntax(required)]
    pub match_undefined: bool,
}

impl Severity {
    fn validate(&self) -> Result<(), String> {
        if self.number() != otlp::Severity::UNSPECIFIED {
            Ok(())
        } else {
            Err(format!("unrecognized severity level {:?}", self.min))
        }
    }

    fn number(&self) -> otlp::Severity {
        otlp::Severity::from_name(&self.min).unwrap_or_default()
    }
}

impl Properties {
    fn validate(&self) -> Result<(), String> {
        Matcher::new(self).map(drop)
    }
}

/// Compiles a regular expression in Go (RE2) syntax.
pub(crate) fn pattern(text: &str) -> Result<Regex, String> {
    re2::translate(text).and_then(|pattern| pattern.compile()).map_err(|error| format!("{text:?}: {error}"))
}

/// A regular expression whose named groups become attributes.
#[derive(Debug)]
pub(super) struct ExtractPattern {
    pub pattern: Regex,
    /// The names of the capture groups, starting with group 1.
    pub names: Vec<Box<str>>,
}

impl ExtractPattern {
    /// Compiles a pattern that has at least one group, and no group without a name.
    pub fn new(text: &str) -> Result<Self, String> {
        let compiled = Self::with_any_groups(text)?;
        if compiled.names.is_empty() || compiled.names.iter().any(|name| name.is_empty()) {
            return Err(format!(
                "{text:?}: at least one group is required, and every group must be named, such as \
                 (?P<id>.*)"
            ));
        }
        Ok(compiled)
    }

    /// Compiles a pattern. A group without a name gets an empty name.
    pub fn with_any_groups(text: &str) -> Result<Self, String> {
        let translated = re2::translate(text).map_err(|error| format!("{text:?}: {error}"))?;
        let names = translated.group_names.iter().skip(1).cloned().map(Option::unwrap_or_default).collect();
        Ok(Self { pattern: translated.compile().map_err(|error| format!("{text:?}: {error}"))?, names })
    }
}

/// Formats a string, boolean or number for span names and regular expressions. Returns `None` for other
/// types.
pub(super) fn scalar_text<'a>(value: &'a Value<'_>) -> Option<Cow<'a, str>> {
    match value {
        Value::List(_) | Value::Map(_) | Value::Bytes(_) | Value::Empty => None,
        // `to_text` would use JSON's exponent notation.
        Value::Double(number) => Some(Cow::Owned(go_compat::float::Decimal(*number).to_string())),
        _ => Some(value.to_text()),
    }
}

/// Selects the entries that match `include` and do not match `exclude`.
#[derive(Debug)]
pub(crate) struct Selector {
    include: Option<Matcher>,
    exclude: Option<Matcher>,
}

impl Selector {
    pub fn new(include: Option<&Properties>, exclude: Option<&Properties>) -> Result<Self, String> {
        Ok(Self {
            include: include.map(Matcher::new).transpose()?,
            exclude: exclude.map(Matcher::new).transpose()?,
        })
    }

    /// Returns whether the entry is selected.
    pub fn selects(&self, entry: &Entry<'_>) -> bool {
        self.include.as_ref().is_none_or(|include| include.matches(entry))
            && !self.exclude.as_ref().is_some_and(|exclude| exclude.matches(entry))
    }
}

#[derive(Debug)]
enum TextMatcher {
    Exact(String),
    Regex(Regex),
}

impl TextMatcher {
    fn matches(&self, text: &str) -> bool {
        match self {
            Self::Exact(expected) => expected == text,
            Self::Regex(pattern) => pattern.is_match(text),
        }
    }
}

/// An attribute key and the value that it must match. `None` matches any value.
type AttributeMatcher = (String, Option<Result<Value<'static>, TextMatcher>>);

#[derive(Debug)]
struct Matcher {
    services: Vec<TextMatcher>,
    names: [Vec<TextMatcher>; 3],
    span_kinds: Vec<TextMatcher>,
    bodies: Vec<TextMatcher>,
    severity_texts: Vec<TextMatcher>,
    severity: Option<(otlp::Severity, bool)>,
    attributes: Vec<AttributeMatcher>,
    resource: Vec<AttributeMatcher>,
    libraries: Vec<(TextMatcher, Option<TextMatcher>)>,
}

impl Matcher {
    fn new(properties: &Properties) -> Result<Self, String> {
        let is_pattern = match &*properties.match_type {
            "strict" => false,
            "regexp" => true,
            other => return Err(format!("match_type {other:?} must be \"strict\" or \"regexp\"")),
        };
        let text = |text: &str| match is_pattern {
            true => pattern(text).map(TextMatcher::Regex),
            false => Ok(TextMatcher::Exact(text.to_owned())),
        };
        let texts = |items: &[String]| {
            items.iter().map(|item| text(item)).collect::<Result<Vec<TextMatcher>, String>>()
        };
        let attribute_matchers = |items: &[Attribute]| {
            let attribute_matcher = |Attribute { key, value }: &Attribute| {
                let value = match value {
                    syntax::Value::Null => None,
                    value if is_pattern => Some(Err(text(&super::value(value)?.to_text())?)),
                    value => Some(Ok(super::value(value)?)),
                };
                Ok((key.clone(), value))
            };
            items.iter().map(attribute_matcher).collect::<Result<Vec<AttributeMatcher>, String>>()
        };
        let library =
            |library: &Library| Ok((text(&library.name)?, library.version.as_deref().map(text).transpose()?));
        Ok(Self {
            services: texts(&properties.services)?,
            names: [texts(&properties.span_names)?, texts(&properties.metric_names)?, Vec::new()],
            span_kinds: texts(&properties.span_kinds)?,
            bodies: texts(&properties.log_bodies)?,
            severity_texts: texts(&properties.log_severity_texts)?,
            severity: properties
                .log_severity
                .as_ref()
                .map(|severity| (severity.number(), severity.match_undefined)),
            attributes: attribute_matchers(&properties.attribute)?,
            resource: attribute_matchers(&properties.resource)?,
            libraries: properties.library.iter().map(library).collect::<Result<_, String>>()?,
        })
    }

    fn matches(&self, entry: &Entry<'_>) -> bool {
        let any_matches = |texts: &[TextMatcher], text: &dyn Fn() -> String| {
            if texts.is_empty() {
                return true;
            }
            let text = text();
            texts.iter().any(|matcher| matcher.matches(&text))
        };
        let service = || match entry.resource.attributes().get("service.name") {
            Some(name) => name.to_text().into_owned(),
            // Alloy matches against this placeholder, so `.+` includes resources without a service.
            None => "<nil-service-name>".to_owned(),
        };
        let name = || match entry.kind {
            Kind::Traces => entry.span.name().into_owned(),
            Kind::Metrics => entry.metric.name().into_owned(),
            Kind::Logs => String::new(),
        };
        any_matches(&self.services, &service)
            && any_matches(&self.names[entry.kind as usize], &name)
            && (entry.kind != Kind::Traces || any_matches(&self.span_kinds, &|| kind_of(&entry.span)))
            && (entry.kind != Kind::Logs || self.matches_log(&entry.record))
            && all_attributes_match(&self.attributes, entry.attributes())
            && all_attributes_match(&self.resource, entry.resource.attributes())
            && (self.libraries.is_empty()
                || self.libraries.iter().any(|library| matches_scope(library, &entry.scope)))
    }

    fn matches_log(&self, record: &LogRecord<'_>) -> bool {
        let any_matches = |texts: &[TextMatcher], text: Cow<'_, str>| {
            texts.is_empty() || texts.iter().any(|matcher| matcher.matches(&text))
        };
        let body = record.body().unwrap_or_default();
        let severity = record.severity();
        any_matches(&self.bodies, body.to_text())
            && any_matches(&self.severity_texts, record.severity_text())
            && self.severity.is_none_or(|(min, match_undefined)| {
                if severity == otlp::Severity::UNSPECIFIED { match_undefined } else { severity >= min }
            })
    }
}

/// Returns a span's kind as it is written in the configuration.
fn kind_of(span: &Span<'_>) -> String {
    format!("SPAN_KIND_{}", span.kind().name().unwrap_or("UNSPECIFIED"))
}

fn all_attributes_match(matchers: &[AttributeMatcher], attributes: Attributes<'_, '_>) -> bool {
    matchers.iter().all(|(key, value)| {
        let Some(found) = attributes.get(key) else { return false };
        match value {
            None => true,
            Some(Ok(expected)) => *expected == found,
            Some(Err(matcher)) => scalar_text(&found).is_some_and(|text| matcher.matches(&text)),
        }
    })
}

fn matches_scope((name, version): &(TextMatcher, Option<TextMatcher>), scope: &Scope<'_>) -> bool {
    name.matches(&scope.name()) && version.as_ref().is_none_or(|version| version.matches(&scope.version()))
}
