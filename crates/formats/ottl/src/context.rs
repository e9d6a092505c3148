//! Contexts: the item that statements operate on, and the names that are defined for it.

use otlp::schema::{SEVERITIES, SPAN_KINDS, STATUS_CODES, TEMPORALITIES};
use otlp::{Kind, Level};

use crate::fields::{self, Fields};

/// The kind of item that statements run on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Context {
    /// Each resource.
    Resource,
    /// Each scope.
    Scope,
    /// Each span.
    Span,
    /// Each span event. The caller stores it in the entry's `event` field.
    SpanEvent,
    /// Each metric with its points.
    Metric,
    /// Each data point.
    DataPoint,
    /// Each log record.
    Log,
}

/// A path prefix and the fields that it refers to.
pub(crate) type PathPrefix = (&'static str, Fields);

const RESOURCE: PathPrefix = ("resource", fields::RESOURCE);
const SCOPE: PathPrefix = ("scope", fields::SCOPE);
const OLD_SCOPE: PathPrefix = ("instrumentation_scope", fields::SCOPE);
const SPAN: PathPrefix = ("span", fields::SPAN);

impl Context {
    /// All contexts, lowest first, which is the search order for context inference.
    pub const ALL: [Self; 7] =
        [Self::Log, Self::DataPoint, Self::Metric, Self::SpanEvent, Self::Span, Self::Scope, Self::Resource];

    /// Returns the name used in paths and configurations.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.prefixes()[0].0
    }

    /// Returns the context with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        let name = if name == OLD_SCOPE.0 { SCOPE.0 } else { name };
        Self::ALL.into_iter().find(|context| context.name() == name)
    }

    /// Returns the level at which [`otlp::Telemetry::rewrite`] must visit entries for this context.
    #[must_use]
    pub const fn level(self) -> Level {
        match self {
            Self::Resource => Level::Resource,
            Self::Scope => Level::Scope,
            Self::Metric => Level::Metric,
            Self::Span | Self::SpanEvent | Self::DataPoint | Self::Log => Level::Item,
        }
    }

    /// Returns whether the context exists for this signal.
    #[must_use]
    pub fn applies_to(self, kind: Kind) -> bool {
        match self {
            Self::Resource | Self::Scope => true,
            Self::Span | Self::SpanEvent => kind == Kind::Traces,
            Self::Metric | Self::DataPoint => kind == Kind::Metrics,
            Self::Log => kind == Kind::Logs,
        }
    }

    /// Returns the valid path prefixes, starting with the context's own name.
    pub(crate) const fn prefixes(self) -> &'static [PathPrefix] {
        match self {
            Self::Resource => &[RESOURCE],
            Self::Scope => &[SCOPE, OLD_SCOPE, RESOURCE],
            Self::Span => &[SPAN, SCOPE, OLD_SCOPE, RESOURCE],
            Self::SpanEvent => &[("spanevent", fields::SPAN_EVENT), SPAN, SCOPE, OLD_SCOPE, RESOURCE],
            Self::Metric => &[("metric", fields::METRIC), SCOPE, OLD_SCOPE, RESOURCE],
            Self::DataPoint => {
                &[("datapoint", fields::DATA_POINT), ("metric", fields::METRIC), SCOPE, OLD_SCOPE, RESOURCE]
            }
            Self::Log => &[("log", fields::LOG), SCOPE, OLD_SCOPE, RESOURCE],
        }
    }

    /// Returns the context's enums, each as a name prefix and the value names in numeric order.
    pub(crate) const fn enums(self) -> &'static [(&'static str, &'static [&'static str])] {
        const METRIC: (&str, &[&str]) = ("AGGREGATION_TEMPORALITY_", TEMPORALITIES);
        const TYPE: (&str, &[&str]) = ("METRIC_DATA_TYPE_", &fields::METRIC_TYPES);
        match self {
            Self::Resource | Self::Scope => &[],
            Self::Span | Self::SpanEvent => &[("SPAN_KIND_", SPAN_KINDS), ("STATUS_CODE_", STATUS_CODES)],
            Self::Metric => &[METRIC, TYPE],
            Self::DataPoint => &[METRIC, TYPE, ("FLAG_", &["NONE", "NO_RECORDED_VALUE"])],
            Self::Log => &[("SEVERITY_NUMBER_", SEVERITIES)],
        }
    }

    /// Returns the numeric value of an enum symbol.
    pub(crate) fn enum_value(self, name: &str) -> Option<i64> {
        self.enums().iter().find_map(|(prefix, names)| {
            let rest = name.strip_prefix(prefix)?;
            names.iter().position(|other| *other == rest).map(|at| at as i64)
        })
    }
}
