//! `otelcol.processor.redaction`: removes and masks sensitive attributes and log bodies.

mod arguments;

use std::borrow::Cow;

use component::{BuildError, Fanout, Setup, Transform};
use hashbrown::HashSet;
use md5::Md5;
use model::flow::Consume as _;
use otlp::{AttributesMut, Kind, Level, LogRecord, Otlp, Telemetry, Value, hex};
use regex::{Captures, Regex};
use ring::hmac;
use sha1::{Digest as _, Sha1};
use sha3::Sha3_256;
use syntax::Stability;

pub use self::arguments::{Arguments, DbSanitizer, QuerySanitizer, UrlSanitizer};
use super::select::pattern;
use crate::{Consumer, Exports};

/// The summary attributes of an earlier redaction processor, which are allowed so that they accumulate.
const SUMMARY_KEYS: [&str; 5] = [
    "redaction.redacted.keys",
    "redaction.redacted.count",
    "redaction.masked.keys",
    "redaction.masked.count",
    "redaction.ignored.count",
];

/// The maximum length of the path of a nested key in a summary. Every child repeats the path of its parent.
const MAX_PATH_CHARS: usize = 256;

/// The replacement for masked text.
enum Mask {
    Asterisks,
    Md5,
    Sha1,
    Sha3,
    Hmac(hmac::Key),
}

impl Mask {
    fn new(function: &str, key: &str) -> Result<Self, String> {
        let keyed = |algorithm: hmac::Algorithm, min_bytes: usize| {
            if key.len() < min_bytes {
                return Err(format!("hmac_key must be at least {min_bytes} bytes long for {function}"));
            }
            Ok(Self::Hmac(hmac::Key::new(algorithm, key.as_bytes())))
        };
        match function {
            "" => Ok(Self::Asterisks),
            "md5" => Ok(Self::Md5),
            "sha1" => Ok(Self::Sha1),
            "sha3" => Ok(Self::Sha3),
            "hmac-sha256" => keyed(hmac::HMAC_SHA256, 32),
            "hmac-sha512" => keyed(hmac::HMAC_SHA512, 64),
            _ => Err(format!(
                "hash_function {function:?} must be one of md5, sha1, sha3, hmac-sha256, hmac-sha512"
            )),
        }
    }

    fn apply(&self, text: &str) -> String {
        let bytes = text.as_bytes();
        match self {
            Self::Asterisks => "****".to_owned(),
            Self::Md5 => hex(&Md5::digest(bytes)),
            Self::Sha1 => hex(&Sha1::digest(bytes)),
            Self::Sha3 => hex(&Sha3_256::digest(bytes)),
            Self::Hmac(key) => hex(hmac::sign(key, bytes).as_ref()),
        }
    }
}

/// The keys that each rule applied to.
#[derive(Default)]
struct Outcome {
    redacted: Vec<String>,
    masked: Vec<String>,
    allowed: Vec<String>,
    ignored: Vec<String>,
}

impl Outcome {
    fn has_changes(&self) -> bool {
        !self.redacted.is_empty() || !self.masked.is_empty()
    }
}

/// The `otelcol.processor.redaction` component.
pub struct Redaction {
    /// `None` allows all keys.
    allowed_keys: Option<HashSet<String>>,
    ignored_keys: HashSet<String>,
    ignored_key_patterns: Vec<Regex>,
    blocked_key_patterns: Vec<Regex>,
    allowed_values: Vec<Regex>,
    blocked_values: Vec<Regex>,
    mask: Mask,
    redact_all_types: bool,
    reports_counts: bool,
    reports_keys: bool,
}

impl Transform for Redaction {
    const NAME: &'static str = "otelcol.processor.redaction";
    const STABILITY: Stability = Stability::Experimental;
    const ACTIVITY: &'static str = "redacting";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Self::compile(arguments).map_err(BuildError::new)
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        // Separate passes visit each resource and scope exactly once, even if it has no items.
        let telemetry = telemetry.rewrite(Level::Resource, &mut |entry| {
            self.redact_attributes(entry.resource.attributes_mut());
            true
        });
        let telemetry = telemetry.rewrite(Level::Scope, &mut |entry| {
            self.redact_attributes(entry.scope.attributes_mut());
            true
        });
        next.consume(telemetry.rewrite(Level::Item, &mut |entry| {
            self.redact_attributes(entry.attributes_mut());
            match entry.kind {
                Kind::Traces => entry.retain_events(|entry, _| {
                    self.redact_attributes(entry.event.attributes_mut());
                    true
                }),
                Kind::Logs => self.redact_body(&mut entry.record),
                Kind::Metrics => {}
            }
            true
        }));
    }
}

impl Redaction {
    fn compile(arguments: &Arguments) -> Result<Self, String> {
        let patterns = |name: &str, texts: &[String]| -> Result<Vec<Regex>, String> {
            texts.iter().map(|text| pattern(text).map_err(|error| format!("{name}: {error}"))).collect()
        };
        let allowed_keys = arguments.allowed_keys.iter().cloned().chain(SUMMARY_KEYS.map(str::to_owned));
        Ok(Self {
            allowed_keys: if arguments.allow_all_keys { None } else { Some(allowed_keys.collect()) },
            ignored_keys: arguments.ignored_keys.iter().cloned().collect(),
            ignored_key_patterns: patterns("ignored_key_patterns", &arguments.ignored_key_patterns)?,
            blocked_key_patterns: patterns("blocked_key_patterns", &arguments.blocked_key_patterns)?,
            allowed_values: patterns("allowed_values", &arguments.allowed_values)?,
            blocked_values: patterns("blocked_values", &arguments.blocked_values)?,
            mask: Mask::new(&arguments.hash_function, arguments.hmac_key.expose())?,
            redact_all_types: arguments.redact_all_types,
            reports_counts: matches!(arguments.summary.as_str(), "info" | "debug"),
            reports_keys: arguments.summary == "debug",
        })
    }

    fn is_ignored(&self, key: &str) -> bool {
        self.ignored_keys.contains(key) || matches_any(&self.ignored_key_patterns, key)
    }

    fn is_allowed(&self, key: &str) -> bool {
        self.allowed_keys.as_ref().is_none_or(|keys| keys.contains(key))
    }

    /// Masks the blocked parts of `text`. Returns `None` if nothing changes.
    fn mask_blocked(&self, text: &str) -> Option<String> {
        let mut masked: Option<String> = None;
        for blocked in &self.blocked_values {
            let current = masked.as_deref().unwrap_or(text);
            if blocked.is_match(current) {
                let replace = |captures: &Captures<'_>| self.mask.apply(&captures[0]);
                let replaced = blocked.replace_all(current, replace).into_owned();
                masked = Some(replaced);
            }
        }
        masked.filter(|masked| masked != text)
    }

    fn redact_attributes(&self, mut attributes: AttributesMut<'_, '_>) {
        let mut pairs = attributes.to_vec();
        let mut outcome = Outcome::default();
        pairs.retain_mut(|(key, value)| self.redact_attribute(key, value, &mut outcome));
        if outcome.has_changes() {
            attributes.set_all(&pairs);
        }
        self.summarize(outcome, "redaction", attributes);
    }

    /// Masks the value of an attribute, and returns whether the attribute is kept.
    fn redact_attribute(&self, key: &str, value: &mut Value<'_>, outcome: &mut Outcome) -> bool {
        if self.is_ignored(key) {
            outcome.ignored.push(key.to_owned());
            return true;
        }
        if !self.is_allowed(key) {
            outcome.redacted.push(key.to_owned());
            return false;
        }
        let is_matchable = self.redact_all_types || value.as_text().is_some();
        let text = if is_matchable { value.to_text() } else { Cow::Borrowed("") };
        let masked = if matches_any(&self.allowed_values, &text) {
            outcome.allowed.push(key.to_owned());
            None
        } else if matches_any(&self.blocked_key_patterns, key) {
            Some(self.mask.apply(&text))
        } else {
            self.mask_blocked(&text)
        };
        drop(text);
        if let Some(masked) = masked {
            outcome.masked.push(key.to_owned());
            *value = Value::from(masked);
        }
        true
    }

    fn redact_body(&self, record: &mut LogRecord<'_>) {
        let Some(mut body) = record.body() else { return };
        let mut outcome = Outcome::default();
        self.redact_value(None, &mut body, &mut outcome);
        if outcome.has_changes() {
            record.set_body(&body);
        }
        self.summarize(outcome, "redaction.body", record.attributes_mut());
    }

    /// Redacts the part of a log body at `path`. Validation of the request limits the depth of the recursion.
    fn redact_value(&self, path: Option<&str>, value: &mut Value<'_>, outcome: &mut Outcome) {
        match value {
            Value::Map(pairs) => pairs.retain_mut(|(key, value)| {
                let path = self.child_path(path, key);
                if self.is_ignored(key) {
                    outcome.ignored.push(path);
                } else if !self.is_allowed(key) {
                    outcome.redacted.push(path);
                    return false;
                } else if matches_any(&self.blocked_key_patterns, key) {
                    let masked = self.mask.apply(value.as_text().unwrap_or_default());
                    *value = Value::from(masked);
                    outcome.masked.push(path);
                } else {
                    self.redact_value(Some(&path), value, outcome);
                }
                true
            }),
            Value::List(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    self.redact_value(Some(&self.child_path(path, &format!("[{index}]"))), item, outcome);
                }
            }
            _ => {
                if matches_any(&self.allowed_values, &value.to_text()) {
                    outcome.allowed.push(path.unwrap_or("body").to_owned());
                    return;
                }
                let masked = self.mask_blocked(&value.to_text());
                if let Some(masked) = masked {
                    outcome.masked.push(path.unwrap_or("body").to_owned());
                    *value = Value::from(masked);
                }
            }
        }
    }

    /// Returns the name of a nested key for the summary, or an empty string if keys are not reported.
    fn child_path(&self, parent: Option<&str>, key: &str) -> String {
        match parent {
            _ if !self.reports_keys => String::new(),
            Some(parent) => parent.chars().chain(['.']).chain(key.chars()).take(MAX_PATH_CHARS).collect(),
            None => key.to_owned(),
        }
    }

    /// Adds the summary attributes, merged with those of an earlier redaction processor.
    fn summarize(&self, outcome: Outcome, prefix: &str, mut attributes: AttributesMut<'_, '_>) {
        if !self.reports_counts {
            return;
        }
        let Outcome { redacted, masked, allowed, ignored } = outcome;
        let rules = [("redacted", redacted), ("masked", masked), ("allowed", allowed), ("ignored", ignored)];
        for (rule, mut keys) in rules.into_iter().filter(|(_, keys)| !keys.is_empty()) {
            let mut count = keys.len() as i64;
            if self.reports_keys && rule != "ignored" {
                let name = format!("{prefix}.{rule}.keys");
                if let Some(Value::Text(existing)) = attributes.get(&name) {
                    keys.extend(existing.split_terminator(',').map(str::to_owned));
                }
                keys.sort();
                attributes.set(&name, &Value::from(keys.join(",")));
            }
            let name = format!("{prefix}.{rule}.count");
            if let Some(Value::Int(existing)) = attributes.get(&name) {
                count = count.saturating_add(existing);
            }
            attributes.set(&name, &Value::Int(count));
        }
    }
}

fn matches_any(patterns: &[Regex], text: &str) -> bool {
    patterns.iter().any(|pattern| pattern.is_match(text))
}
