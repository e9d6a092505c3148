//! The arguments of `otelcol.processor.redaction`.

use syntax::{Block, Secret};

use super::Redaction;
use crate::Output;
use crate::output::DebugMetrics;

/// Removes attributes whose keys are not allowed, and masks values that match blocked patterns. The same
/// rules apply to log bodies.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Keep all keys instead of only `allowed_keys`. Values are still masked.
    pub allow_all_keys: bool,
    /// Keys to keep. All other keys are removed, unless they are ignored or `allow_all_keys` is set.
    pub allowed_keys: Vec<String>,
    /// Keys that are never removed or masked.
    pub ignored_keys: Vec<String>,
    /// Regular expressions for keys that are never removed or masked.
    pub ignored_key_patterns: Vec<String>,
    /// Regular expressions for keys whose whole value is masked.
    pub blocked_key_patterns: Vec<String>,
    /// Regular expressions for values that are not masked. A match of any part exempts the whole value.
    pub allowed_values: Vec<String>,
    /// Regular expressions for the parts of values to mask.
    pub blocked_values: Vec<String>,
    /// Replace masked text with its hash instead of `****`: `md5`, `sha1`, `sha3`, `hmac-sha256` or
    /// `hmac-sha512`.
    pub hash_function: String,
    /// Key of at least 32 bytes for `hmac-sha256`, or at least 64 bytes for `hmac-sha512`.
    pub hmac_key: Secret,
    /// Also match attribute values that are not strings, in their string form.
    pub redact_all_types: bool,
    /// Attributes to add that describe the changes: `info` adds counts, `debug` adds counts and keys, and
    /// any other value, such as `silent`, adds nothing.
    pub summary: String,
    /// URL sanitization is not implemented, and enabling it is an error.
    #[syntax(block)]
    pub url_sanitizer: UrlSanitizer,
    /// Query sanitization is not implemented, and enabling it is an error.
    #[syntax(block)]
    pub db_sanitizer: DbSanitizer,
    /// The components that receive this component's output.
    #[syntax(block, required)]
    pub output: Output,
    /// Has no effect. The component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        Redaction::compile(self).map(drop)
    }
}

/// Settings for URL sanitization, which is not implemented.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "UrlSanitizer::validate")]
pub struct UrlSanitizer {
    /// Must be false. Use `replace_pattern` in `otelcol.processor.transform` to rewrite URLs.
    pub enabled: bool,
    /// Has no effect, because the sanitizer cannot be enabled.
    #[syntax(ignored)]
    pub attributes: Vec<String>,
    /// Has no effect, because the sanitizer cannot be enabled.
    #[syntax(ignored, default = true)]
    pub sanitize_span_name: bool,
}

impl UrlSanitizer {
    fn validate(&self) -> Result<(), String> {
        reject_if_enabled(self.enabled, "URL")
    }
}

/// Settings for the sanitization of database queries, which is not implemented.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct DbSanitizer {
    /// Has no effect, because the sanitizer cannot be enabled.
    #[syntax(ignored, default = true)]
    pub sanitize_span_name: bool,
    /// Settings for SQL statements.
    #[syntax(block)]
    pub sql: QuerySanitizer,
    /// Settings for Redis commands.
    #[syntax(block)]
    pub redis: QuerySanitizer,
    /// Settings for Valkey commands.
    #[syntax(block)]
    pub valkey: QuerySanitizer,
    /// Settings for Memcached commands.
    #[syntax(block)]
    pub memcached: QuerySanitizer,
    /// Settings for MongoDB queries.
    #[syntax(block)]
    pub mongo: QuerySanitizer,
    /// Settings for OpenSearch queries.
    #[syntax(block)]
    pub opensearch: QuerySanitizer,
    /// Settings for Elasticsearch queries.
    #[syntax(block)]
    pub es: QuerySanitizer,
}

/// Settings for the queries of one type of database.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "QuerySanitizer::validate")]
pub struct QuerySanitizer {
    /// Must be false. Use `blocked_key_patterns` to mask whole queries.
    pub enabled: bool,
    /// Has no effect, because the sanitizer cannot be enabled.
    #[syntax(ignored)]
    pub attributes: Vec<String>,
}

impl QuerySanitizer {
    fn validate(&self) -> Result<(), String> {
        reject_if_enabled(self.enabled, "query")
    }
}

/// A warning is not enough, because the component would forward the data that it is meant to remove.
fn reject_if_enabled(enabled: bool, subject: &str) -> Result<(), String> {
    if !enabled {
        return Ok(());
    }
    Err(format!(
        "{subject} sanitization is not implemented; mask the attribute with blocked_key_patterns or \
         blocked_values, or rewrite it with replace_pattern in otelcol.processor.transform"
    ))
}
