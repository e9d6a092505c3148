//! Contexts: the item that statements operate on, and the names that are defined for it.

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

/// The message of an entry that contains a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Resource,
    Scope,
    /// The metric of a data point.
    Metric,
    /// The entry's own item: a span, metric, data point or log record.
    Item,
    Event,
}

/// A path prefix, with the message and the fields that it refers to.
type Group = (&'static str, Part, Fields);

const RESOURCE: Group = ("resource", Part::Resource, fields::RESOURCE);
const SCOPE: Group = ("scope", Part::Scope, fields::SCOPE);
const OLD_SCOPE: Group = ("instrumentation_scope", Part::Scope, fields::SCOPE);
const SPAN: Group = ("span", Part::Item, fields::SPAN);

impl Context {
    /// All contexts, lowest first, which is the search order for context inference.
    pub const ALL: [Self; 7] =
        [Self::Log, Self::DataPoint, Self::Metric, Self::SpanEvent, Self::Span, Self::Scope, Self::Resource];

    /// Returns the name used in paths and configurations.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.groups()[0].0
    }

    /// Returns the context with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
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
    pub fn is_in(self, kind: Kind) -> bool {
        match self {
            Self::Resource | Self::Scope => true,
            Self::Span | Self::SpanEvent => kind == Kind::Traces,
            Self::Metric | Self::DataPoint => kind == Kind::Metrics,
            Self::Log => kind == Kind::Logs,
        }
    }

    /// Returns the valid path prefixes, starting with the context's own name.
    pub(crate) const fn groups(self) -> &'static [Group] {
        match self {
            Self::Resource => &[RESOURCE],
            Self::Scope => &[SCOPE, OLD_SCOPE, RESOURCE],
            Self::Span => &[SPAN, SCOPE, OLD_SCOPE, RESOURCE],
            Self::SpanEvent => {
                &[("spanevent", Part::Event, fields::SPAN_EVENT), SPAN, SCOPE, OLD_SCOPE, RESOURCE]
            }
            Self::Metric => &[("metric", Part::Item, fields::METRIC), SCOPE, OLD_SCOPE, RESOURCE],
            Self::DataPoint => &[
                ("datapoint", Part::Item, fields::DATA_POINT),
                ("metric", Part::Metric, fields::METRIC),
                SCOPE,
                OLD_SCOPE,
                RESOURCE,
            ],
            Self::Log => &[("log", Part::Item, fields::LOG), SCOPE, OLD_SCOPE, RESOURCE],
        }
    }

    /// Returns the context's enums, each as a name prefix and the value names in numeric order.
    pub(crate) const fn choices(self) -> &'static [(&'static str, &'static [&'static str])] {
        const METRIC: (&str, &[&str]) = ("AGGREGATION_TEMPORALITY_", &["UNSPECIFIED", "DELTA", "CUMULATIVE"]);
        const TYPE: (&str, &[&str]) = ("METRIC_DATA_TYPE_", &fields::METRIC_TYPES);
        match self {
            Self::Resource | Self::Scope => &[],
            Self::Span | Self::SpanEvent => {
                &[("SPAN_KIND_", &fields::SPAN_KINDS), ("STATUS_CODE_", &["UNSET", "OK", "ERROR"])]
            }
            Self::Metric => &[METRIC, TYPE],
            Self::DataPoint => &[METRIC, TYPE, ("FLAG_", &["NONE", "NO_RECORDED_VALUE"])],
            Self::Log => &[("SEVERITY_NUMBER_", otlp::schema::SEVERITIES)],
        }
    }

    /// Returns the numeric value of an enum symbol.
    pub(crate) fn choice(self, name: &str) -> Option<i64> {
        self.choices().iter().find_map(|(prefix, names)| {
            let rest = name.strip_prefix(prefix)?;
            names.iter().position(|other| *other == rest).map(|at| at as i64)
        })
    }
}
