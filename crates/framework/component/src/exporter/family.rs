//! The metric families that an exporter exposes. As in `expfmt`, the samples of a summary or histogram are
//! grouped under one name.

use std::borrow::Cow;

use error_kind::ClassifiedError;

/// A string that is usually static but is sometimes built at run time.
pub type CowStr = Cow<'static, str>;

/// The metric families of one scrape, in output order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Families(pub Vec<Family>, pub(super) Vec<ClassifiedError>, pub(super) String);

impl From<Vec<Family>> for Families {
    fn from(families: Vec<Family>) -> Self {
        Self(families, Vec::new(), String::new())
    }
}

impl Families {
    /// Starts a gauge family.
    pub fn gauge(&mut self, name: impl Into<CowStr>, help: impl Into<CowStr>) -> &mut Family {
        self.family(name, help, Kind::Gauge)
    }

    /// Starts a counter family.
    pub fn counter(&mut self, name: impl Into<CowStr>, help: impl Into<CowStr>) -> &mut Family {
        self.family(name, help, Kind::Counter)
    }

    /// Starts an untyped family.
    pub fn untyped(&mut self, name: impl Into<CowStr>, help: impl Into<CowStr>) -> &mut Family {
        self.family(name, help, Kind::Untyped)
    }

    /// Reports what could not be collected and why. The error appears in the component's health and is
    /// logged when it is new.
    pub fn report_error(&mut self, error: impl Into<ClassifiedError>) {
        self.1.push(error.into());
    }

    /// Removes and returns the errors from [`Families::report_error`].
    pub fn take_errors(&mut self) -> Vec<ClassifiedError> {
        std::mem::take(&mut self.1)
    }

    /// Sets the text of a [`Page`](super::Page), which is written before the families. The response then
    /// always uses text format 0.0.4.
    pub fn set_text(&mut self, text: String) {
        self.2 = text;
    }

    /// Encodes everything in text format 0.0.4.
    #[must_use]
    pub fn into_text(self) -> String {
        let text = super::text(&self.0);
        if self.2.is_empty() { text } else { self.2 + &text }
    }

    /// Starts a family. The name must not be in use yet.
    pub fn family(&mut self, name: impl Into<CowStr>, help: impl Into<CowStr>, kind: Kind) -> &mut Family {
        let family =
            Family { name: name.into(), help: Some(help.into()), kind: Some(kind), metrics: Vec::new() };
        let index = self.0.len();
        self.0.push(family);
        &mut self.0[index]
    }

    /// Returns the family with this name, creating it if necessary. The search is linear.
    pub fn get_or_create(
        &mut self,
        name: impl Into<CowStr>,
        help: impl Into<CowStr>,
        kind: Kind,
    ) -> &mut Family {
        let name = name.into();
        match self.0.iter().rposition(|family| family.name == name) {
            Some(index) => &mut self.0[index],
            None => self.family(name, help, kind),
        }
    }
}

/// A metric family.
#[derive(Clone, Debug, PartialEq)]
pub struct Family {
    /// The name as it appears in samples.
    pub name: CowStr,
    /// The help text.
    pub help: Option<CowStr>,
    /// The type, or `None` before a TYPE line or the first sample.
    pub kind: Option<Kind>,
    /// The family's metrics.
    pub metrics: Vec<Metric>,
}

impl Family {
    /// Adds a value with its labels.
    pub fn add(&mut self, labels: &[(&'static str, &str)], value: f64) {
        let labels = labels.iter().map(|(name, value)| ((*name).into(), (*value).to_owned())).collect();
        self.metrics.push(Metric { labels, timestamp: None, points: Points::Single(value) });
    }

    /// Adds a value without labels.
    pub fn add_unlabeled(&mut self, value: f64) {
        self.add(&[], value);
    }
}

/// The metric types of the text format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A value that only increases.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// A distribution described by quantiles.
    Summary,
    /// A value of unspecified type.
    Untyped,
    /// A distribution described by buckets.
    Histogram,
    /// A histogram whose buckets can increase and decrease.
    GaugeHistogram,
}

impl Kind {
    /// Parses a type name, ignoring case as `expfmt` does.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "counter" => Some(Self::Counter),
            "gauge" => Some(Self::Gauge),
            "summary" => Some(Self::Summary),
            "untyped" => Some(Self::Untyped),
            "histogram" => Some(Self::Histogram),
            "gauge_histogram" | "gaugehistogram" => Some(Self::GaugeHistogram),
            _ => None,
        }
    }

    /// Returns the label that distinguishes the samples of a summary or histogram.
    #[must_use]
    pub fn distribution_label(self) -> Option<&'static str> {
        match self {
            Self::Summary => Some("quantile"),
            Self::Histogram | Self::GaugeHistogram => Some("le"),
            _ => None,
        }
    }
}

/// One metric of a family: a sample, or all samples of a summary or histogram.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// The labels in their original order, excluding `quantile` or `le` for a summary or histogram.
    pub labels: Vec<(CowStr, String)>,
    /// Milliseconds since the epoch.
    pub timestamp: Option<i64>,
    /// The metric's values.
    pub points: Points,
}

/// The values of a metric.
#[derive(Clone, Debug, PartialEq)]
pub enum Points {
    /// One value.
    Single(f64),
    /// The quantiles or buckets of a distribution, in their original order.
    Distribution {
        /// Pairs of a quantile or upper bound and its value.
        parts: Vec<(f64, f64)>,
        /// The sum of all observations.
        sum: f64,
        /// The number of observations.
        count: f64,
    },
}
