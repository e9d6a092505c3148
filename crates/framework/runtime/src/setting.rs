//! Config blocks, which configure the process rather than a component.
//!
//! They are graph nodes because their expressions may reference components, but they have no exports and no
//! run loop. The application applies the logging settings.

use std::sync::Arc;
use std::time::Duration;

use component::{ErasedArguments, Receiver};
use model::logs::Logs;
use otlp::Otlp;
use syntax::{
    Block, Choice, Diagnostics, FromValue, Schema, Scope, Shape, ToValue, Value, ValueError, ast,
    text_from_value,
};

/// The component that fetches a whole configuration. Like a config block, it may appear only once, in the
/// root.
pub(crate) const REMOTE: &str = "remotecfg";
/// The block that controls access to the collector's own HTTP server.
pub(crate) const HTTP: &str = "http";
/// The blocks that create definitions or modules.
const DEFINITION_BLOCKS: &[&str] = &[
    "argument",
    "declare",
    "export",
    "foreach",
    "import.file",
    "import.git",
    "import.http",
    "import.string",
];
/// The name prefix of the blocks that import definitions.
pub(crate) const IMPORT_PREFIX: &str = "import.";
/// Alloy's services that have no block.
const SERVICES_WITHOUT_BLOCK: &[&str] = &["cluster", "otel", "ui"];

/// The supported config blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setting {
    /// `logging`
    Logging,
    /// `livedebugging`
    LiveDebugging,
    /// `labelstore`
    LabelStore,
    /// `tracing`
    Tracing,
}

impl Setting {
    /// Looks up a config block by name.
    pub fn by_name(name: &str) -> Option<Self> {
        match name {
            "logging" => Some(Self::Logging),
            "livedebugging" => Some(Self::LiveDebugging),
            "labelstore" => Some(Self::LabelStore),
            "tracing" => Some(Self::Tracing),
            _ => None,
        }
    }

    /// Returns the schema of the block's arguments.
    pub fn schema(self) -> &'static Schema {
        match self {
            Self::Logging => LoggingConfig::schema(),
            Self::LiveDebugging => LiveDebugging::schema(),
            Self::LabelStore => LabelStore::schema(),
            Self::Tracing => TracingConfig::schema(),
        }
    }

    /// Evaluates the block.
    ///
    /// # Errors
    /// Returns all errors in the block.
    pub fn decode(self, block: &ast::Block, scope: &Scope) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
        match self {
            Self::Logging => decode_erased::<LoggingConfig>(block, scope),
            Self::LiveDebugging => decode_erased::<LiveDebugging>(block, scope),
            Self::LabelStore => decode_erased::<LabelStore>(block, scope),
            Self::Tracing => decode_erased::<TracingConfig>(block, scope),
        }
    }
}

pub(crate) fn decode_erased<T: Block + PartialEq + Send + Sync + 'static>(
    block: &ast::Block,
    scope: &Scope,
) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
    T::decode_component(block, scope).map(|arguments| Arc::new(arguments) as Arc<dyn ErasedArguments>)
}

/// Whether a block with this name only supports other blocks and collects no data itself.
pub(crate) fn collects_nothing(name: &str) -> bool {
    Setting::by_name(name).is_some() || name == HTTP || DEFINITION_BLOCKS.contains(&name) && name != "foreach"
}

/// Returns the reason why a reserved block name cannot be used, or `None` if the name is not reserved.
pub(crate) fn reserved_name_error(name: &str) -> Option<String> {
    SERVICES_WITHOUT_BLOCK
        .contains(&name)
        .then(|| format!("service {name:?} does not support being configured"))
}

/// The names of all config blocks, for suggestions.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    let settings = ["logging", "livedebugging", "labelstore", "tracing"];
    settings.into_iter().chain(DEFINITION_BLOCKS.iter().copied())
}

/// The `logging` block, which configures the collector's own logs.
#[derive(Clone, Debug, Default, PartialEq, Block)]
pub struct LoggingConfig {
    /// Minimum level of the lines that are logged: `debug`, `info`, `warn` or `error`.
    pub level: LogLevel,
    /// Format of log lines: `logfmt` or `json`.
    pub format: LogFormat,
    /// Destination of log lines. Only `stderr` is supported.
    destination: LogDestination,
    /// Log receivers that get a copy of each line.
    pub write_to: Vec<Receiver<Logs>>,
}

/// The `livedebugging` block, which controls live debugging in the UI.
#[derive(Clone, Debug, PartialEq, Block)]
struct LiveDebugging {
    /// Whether the UI can display the data that passes through components. Without this block, only root
    /// and the collector's own user can use live debugging, through localhost on Linux.
    enabled: bool,
}

/// Returns the `enabled` setting if these are the arguments of a `livedebugging` block.
pub(crate) fn live_debugging(arguments: &dyn ErasedArguments) -> Option<bool> {
    arguments.as_any_ref().downcast_ref::<LiveDebugging>().map(|block| block.enabled)
}

/// The `tracing` block, which configures traces of the collector's own work.
#[derive(Clone, Debug, PartialEq, Block)]
pub struct TracingConfig {
    /// Fraction of traces to keep. A value of 1 or more keeps all traces, and 0 or less keeps none.
    #[syntax(default = 0.1)]
    pub sampling_fraction: f64,
    /// Has no effect: outgoing requests carry no `traceparent` header.
    #[syntax(unsupported)]
    send_traceparent: bool,
    /// OpenTelemetry receivers that the traces are sent to.
    pub write_to: Vec<Receiver<Otlp>>,
    /// Has no effect: traces are always sampled according to `sampling_fraction`.
    #[syntax(block, unsupported)]
    sampler: Sampler,
}

/// Returns the settings if these are the arguments of a `tracing` block.
pub(crate) fn tracing(arguments: &dyn ErasedArguments) -> Option<TracingConfig> {
    arguments.as_any_ref().downcast_ref().cloned()
}

/// Custom sampler settings. Has no effect.
#[derive(Clone, Debug, Default, PartialEq, Block)]
struct Sampler {
    /// Has no effect.
    #[syntax(block)]
    jaeger_remote: Option<JaegerRemote>,
}

/// Jaeger remote sampling settings. Has no effect.
#[derive(Clone, Debug, PartialEq, Block)]
struct JaegerRemote {
    /// Has no effect.
    #[syntax(default = "http://127.0.0.1:5778/sampling")]
    url: String,
    /// Has no effect.
    #[syntax(default = 256_u64)]
    max_operations: u64,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(60))]
    refresh_interval: Duration,
}

/// The `labelstore` block; always empty.
#[derive(Clone, Debug, PartialEq, Block)]
struct LabelStore {}

/// A string with a fixed set of allowed values. The empty string, which an unset environment variable
/// produces, selects the default.
trait Keyword: Copy + Default + PartialEq + 'static {
    /// The known strings and their values. `None` marks a string that is recognized but unsupported.
    const KEYWORDS: &'static [(&'static str, Option<Self>)];

    fn read(value: &Value) -> Result<Self, ValueError> {
        let text = text_from_value(value)?;
        if text.is_empty() {
            return Ok(Self::default());
        }
        match Self::KEYWORDS.iter().find(|(word, _)| *word == text) {
            Some((_, Some(variant))) => Ok(*variant),
            Some((_, None)) => {
                Err(ValueError::custom(format!("is not supported here; use {}", Self::supported_list())))
            }
            None => Err(ValueError::custom(format!("should be {}", Self::supported_list()))),
        }
    }

    fn supported_list() -> String {
        let words: Vec<String> = Self::KEYWORDS
            .iter()
            .filter(|(_, variant)| variant.is_some())
            .map(|(word, _)| format!("{word:?}"))
            .collect();
        words.join(" or ")
    }

    fn write(self) -> Value {
        let word = Self::KEYWORDS.iter().find(|(_, variant)| *variant == Some(self));
        word.map_or(Value::Null, |(word, _)| word.to_value())
    }
}

/// The minimum level of the lines that are logged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the levels")]
pub enum LogLevel {
    Error,
    Warn,
    #[default]
    Info,
    Debug,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// `key=value`
    #[default]
    Logfmt,
    /// One JSON object per line.
    Json,
}

/// The destination of log lines. Alloy's `windows_event_log` is not supported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LogDestination {
    #[default]
    Stderr,
}

impl Keyword for LogLevel {
    const KEYWORDS: &'static [(&'static str, Option<Self>)] = &[
        ("error", Some(Self::Error)),
        ("warn", Some(Self::Warn)),
        ("info", Some(Self::Info)),
        ("debug", Some(Self::Debug)),
    ];
}

impl Keyword for LogFormat {
    const KEYWORDS: &'static [(&'static str, Option<Self>)] =
        &[("logfmt", Some(Self::Logfmt)), ("json", Some(Self::Json))];
}

impl Keyword for LogDestination {
    const KEYWORDS: &'static [(&'static str, Option<Self>)] =
        &[("stderr", Some(Self::Stderr)), ("windows_event_log", None)];
}

/// Implements the configuration value conversions for `Keyword` types.
macro_rules! words {
    ($($word:ty),*) => {$(
        impl FromValue for $word {
            fn from_value(value: &Value) -> Result<Self, ValueError> {
                Self::read(value)
            }

            fn type_name() -> String {
                "string".to_owned()
            }

            fn shape() -> Shape {
                Shape::Scalar
            }

            fn choices() -> Vec<Choice> {
                let supported = Self::KEYWORDS.iter().filter(|(_, variant)| variant.is_some());
                supported.map(|(word, _)| Choice::new(word, &[])).collect()
            }
        }

        impl ToValue for $word {
            fn to_value(&self) -> Value {
                self.write()
            }
        }
    )*};
}

words!(LogLevel, LogFormat, LogDestination);

#[cfg(test)]
mod tests {
    use super::*;

    fn logging(body: &str) -> Result<LoggingConfig, String> {
        syntax::decode_str(body, &Scope::new()).map_err(|diagnostics| diagnostics.to_string())
    }

    #[test]
    fn logging_uses_alloy_defaults_and_keywords() {
        assert_eq!(logging("").unwrap(), LoggingConfig::default());
        assert_eq!(logging("level = \"\"\nformat = \"\"").unwrap(), LoggingConfig::default());
        let config =
            logging("level = \"debug\"\nformat = \"json\"\ndestination = \"stderr\"\nwrite_to = []").unwrap();
        assert_eq!((config.level, config.format), (LogLevel::Debug, LogFormat::Json));
    }

    #[test]
    fn unknown_keyword_error_lists_the_valid_ones() {
        let error = logging("level = \"loud\"").unwrap_err();
        assert!(
            error.contains("\"loud\" should be \"error\" or \"warn\" or \"info\" or \"debug\""),
            "{error}"
        );
    }

    #[test]
    fn unsupported_destination_is_rejected() {
        let error = logging("destination = \"windows_event_log\"").unwrap_err();
        assert!(error.contains("\"windows_event_log\" is not supported here; use \"stderr\""), "{error}");
    }

    #[test]
    fn only_reserved_block_names_are_rejected() {
        assert_eq!(reserved_name_error("import.git"), None);
        assert_eq!(
            reserved_name_error("cluster").as_deref(),
            Some("service \"cluster\" does not support being configured")
        );
        assert_eq!(reserved_name_error("local.file"), None);
        assert_eq!(reserved_name_error("logging"), None);
    }
}
