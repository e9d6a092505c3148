//! What an exporter shows: metric families as `expfmt` has them, samples of summaries and histograms joined
//! under one name.

use std::borrow::Cow;

/// What is written in our code as a rule, and comes from elsewhere now and then.
pub type Word = Cow<'static, str>;

/// The families of one look, in the order in which they are shown.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Families(pub Vec<Family>, pub(super) Vec<String>, pub(super) String);

impl From<Vec<Family>> for Families {
    fn from(families: Vec<Family>) -> Self {
        Self(families, Vec::new(), String::new())
    }
}

impl Families {
    /// Begins a gauge.
    pub fn gauge(&mut self, name: impl Into<Word>, help: impl Into<Word>) -> &mut Family {
        self.family(name, help, Kind::Gauge)
    }

    /// Begins a counter.
    pub fn counter(&mut self, name: impl Into<Word>, help: impl Into<Word>) -> &mut Family {
        self.family(name, help, Kind::Counter)
    }

    /// Begins a family of which nobody knows the type.
    pub fn untyped(&mut self, name: impl Into<Word>, help: impl Into<Word>) -> &mut Family {
        self.family(name, help, Kind::Untyped)
    }

    /// Says what can't be measured now, and why: the component shows it, and the log when it is new.
    pub fn trouble(&mut self, what: impl Into<String>) {
        self.1.push(what.into());
    }

    /// Takes the text of a [`Page`](super::Page), which is shown before the families. Whoever scrapes gets
    /// text 0.0.4 then.
    pub fn written(&mut self, text: String) {
        self.2 = text;
    }

    /// All as text 0.0.4.
    #[must_use]
    pub fn into_text(self) -> String {
        let text = super::text(&self.0);
        if self.2.is_empty() { text } else { self.2 + &text }
    }

    /// Begins a family; there must be none of that name yet.
    pub fn family(&mut self, name: impl Into<Word>, help: impl Into<Word>, kind: Kind) -> &mut Family {
        let family =
            Family { name: name.into(), help: Some(help.into()), kind: Some(kind), metrics: Vec::new() };
        let at = self.0.len();
        self.0.push(family);
        &mut self.0[at]
    }

    /// The family of that name, begun if there is none. It looks through all of them.
    pub fn more(&mut self, name: impl Into<Word>, help: impl Into<Word>, kind: Kind) -> &mut Family {
        let name = name.into();
        match self.0.iter().rposition(|family| family.name == name) {
            Some(at) => &mut self.0[at],
            None => self.family(name, help, kind),
        }
    }
}

/// A family.
#[derive(Clone, Debug, PartialEq)]
pub struct Family {
    /// As samples have it.
    pub name: Word,
    /// What it is.
    pub help: Option<Word>,
    /// None until a TYPE line or the first sample.
    pub kind: Option<Kind>,
    /// Its metrics.
    pub metrics: Vec<Metric>,
}

impl Family {
    /// Adds a value with its labels.
    pub fn add(&mut self, labels: &[(&'static str, &str)], value: f64) {
        let labels = labels.iter().map(|(name, value)| ((*name).into(), (*value).to_owned())).collect();
        self.metrics.push(Metric { labels, timestamp: None, points: Points::One(value) });
    }

    /// Adds the only value.
    pub fn one(&mut self, value: f64) {
        self.add(&[], value);
    }
}

/// Types that the text can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Only grows.
    Counter,
    /// Goes up and down.
    Gauge,
    /// Quantiles.
    Summary,
    /// Nothing was said.
    Untyped,
    /// Buckets.
    Histogram,
    /// Buckets that go up and down.
    GaugeHistogram,
}

impl Kind {
    /// In any case, as `expfmt` tolerates it.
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

    /// The label that tells a summary's or histogram's samples apart.
    #[must_use]
    pub fn own_label(self) -> Option<&'static str> {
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
    /// In the order of the text, without the family's own label.
    pub labels: Vec<(Word, String)>,
    /// Milliseconds since the epoch.
    pub timestamp: Option<i64>,
    /// What was measured.
    pub points: Points,
}

/// The values.
#[derive(Clone, Debug, PartialEq)]
pub enum Points {
    /// One value.
    One(f64),
    /// Quantiles or buckets with their values, in the order of the text.
    Many {
        /// Quantile or upper bound, and its value.
        parts: Vec<(f64, f64)>,
        /// The sum of all observations.
        sum: f64,
        /// How many there were.
        count: f64,
    },
}
