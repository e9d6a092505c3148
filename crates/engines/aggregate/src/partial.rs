//! A partial: the samples of one group in one window, in a form that merges exactly in any order.

use model::{Histogram, ResetHint};

use crate::codec::{Reader, Writer};
use crate::histogram::{self, HistogramSum, OptionalHistogram};
use crate::rule::Output;
use crate::share::Share;

/// An input sample with its counter increase, which is zero for rules without counter outputs.
#[derive(Clone, Copy)]
pub(crate) enum Sample<'a> {
    Float { value: f64, increase: f64 },
    Histogram { value: &'a HistogramSum, increase: &'a HistogramSum },
}

/// An output sample.
pub(crate) enum Value {
    Float(f64),
    Histogram(Histogram),
}

/// Which outputs a partial is unsuitable for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Omission {
    None,
    /// All samples repeat their timestamps, so it is unknown how far the counters have grown.
    Total,
    /// Samples are missing.
    AllButTotal,
}

#[derive(Clone, Debug)]
pub(crate) struct Partial {
    pub(crate) increase: f64,
    /// The sum of the last value of each series.
    sum: f64,
    sum_samples: f64,
    min: f64,
    max: f64,
    floats: u64,
    histograms: u64,
    series: u64,
    pub(crate) histogram_increase: OptionalHistogram,
    histogram_sum: OptionalHistogram,
    /// Whether it has a share of an increase, whose sample may belong to another window. Not encoded.
    has_share: bool,
    /// Set just before the partial is written. Not encoded.
    pub(crate) omission: Omission,
}

impl Default for Partial {
    fn default() -> Self {
        Self {
            increase: 0.0,
            sum: 0.0,
            sum_samples: 0.0,
            min: f64::INFINITY,
            max: f64::NEG_INFINITY,
            floats: 0,
            histograms: 0,
            series: 0,
            histogram_increase: None,
            histogram_sum: None,
            has_share: false,
            omission: Omission::None,
        }
    }
}

/// Where a sample lies among those of its series in a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SamplePosition {
    /// It counts as the value of the series.
    Last,
    /// A later sample may still follow.
    Earlier,
}

impl Partial {
    /// Removes the increase, but keeps the layout of a histogram.
    pub(crate) fn without_increase(self) -> Self {
        let histogram_increase = self.histogram_increase.map(|increase| Box::new(increase.cleared()));
        Self { increase: 0.0, histogram_increase, ..self }
    }

    /// Removes everything except the increase, which is all that a later window can use.
    pub(crate) fn into_increase(self) -> Self {
        Self { increase: self.increase, histogram_increase: self.histogram_increase, ..Self::default() }
    }

    /// Records a series whose timestamp has not advanced, without a sample. For a rule with only a total.
    pub(crate) fn add_repeat(&mut self, sample: Sample<'_>) {
        self.series += 1;
        self.add_share(sample, Share::NONE);
    }

    /// Whether all series were added with [`Partial::add_repeat`].
    pub(crate) fn has_only_repeats(&self) -> bool {
        self.series > 0 && self.samples() == 0
    }

    /// Whether the value of an output is that of every sample, so that it does not depend on their number.
    pub(crate) fn is_constant(&self, output: Output) -> bool {
        matches!(output, Output::Avg | Output::Max | Output::Min) && self.min == self.max
    }

    pub(crate) fn samples(&self) -> u64 {
        self.floats.saturating_add(self.histograms)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.samples() == 0 && !self.has_share
    }

    /// Adds a sample.
    #[inline]
    pub(crate) fn add(&mut self, sample: Sample<'_>, position: SamplePosition) {
        self.add_value(sample, position);
        match sample {
            Sample::Float { increase, .. } => self.increase += increase,
            Sample::Histogram { increase, .. } => {
                histogram::accumulate(&mut self.histogram_increase, increase)
            }
        }
    }

    /// Adds a sample whose increase is added in shares.
    pub(crate) fn add_without_increase(&mut self, sample: Sample<'_>, position: SamplePosition) {
        self.add_value(sample, position);

        // The total of a histogram needs its layout, even if this window gets no share.
        self.add_share(sample, Share::NONE);
    }

    /// Adds a share of a sample's increase.
    pub(crate) fn add_share(&mut self, sample: Sample<'_>, share: Share) {
        self.has_share = true;
        match sample {
            Sample::Float { increase, .. } => self.increase += share.of(increase),
            Sample::Histogram { increase, .. } => {
                histogram::accumulate(&mut self.histogram_increase, &increase.share(share));
            }
        }
    }

    /// As in PromQL, a NaN makes the sums NaN, and is ignored by the minimum and the maximum.
    #[inline]
    fn add_value(&mut self, sample: Sample<'_>, position: SamplePosition) {
        let is_last = position == SamplePosition::Last;

        self.series += u64::from(is_last);
        match sample {
            Sample::Float { value, .. } => {
                self.floats += 1;
                self.sum_samples += value;
                self.min = self.min.min(value);
                self.max = self.max.max(value);
                if is_last {
                    self.sum += value;
                }
            }
            Sample::Histogram { value, .. } => {
                self.histograms += 1;
                if is_last {
                    histogram::accumulate(&mut self.histogram_sum, value);
                }
            }
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.omission = self.omission.max(other.omission);
        self.increase += other.increase;
        self.sum += other.sum;
        self.sum_samples += other.sum_samples;
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
        self.floats = self.floats.saturating_add(other.floats);
        self.histograms = self.histograms.saturating_add(other.histograms);
        self.series = self.series.saturating_add(other.series);
        if let Some(increase) = &other.histogram_increase {
            histogram::accumulate(&mut self.histogram_increase, increase);
        }
        if let Some(sum) = &other.histogram_sum {
            histogram::accumulate(&mut self.histogram_sum, sum);
        }
    }

    /// Returns the value of an output, or `None` if it has no input or depends on earlier windows.
    pub(crate) fn value(&self, output: Output) -> Option<Value> {
        let float = |count: u64, value: f64| (count > 0).then_some(Value::Float(value));
        let gauge = |histogram: Option<&HistogramSum>| {
            histogram.map(|histogram| Value::Histogram(histogram.to_histogram(ResetHint::Gauge)))
        };
        match output {
            Output::Avg => float(self.floats, self.sum_samples / self.floats as f64),
            Output::CountSamples => float(self.samples(), self.samples() as f64),
            Output::CountSeries => float(self.series, self.series as f64),
            Output::Increase => {
                gauge(self.histogram_increase.as_deref()).or(Some(Value::Float(self.increase)))
            }
            // Both still have their initial values if all samples are NaN.
            Output::Max | Output::Min if self.min > self.max => float(self.floats, f64::NAN),
            Output::Max => float(self.floats, self.max),
            Output::Min => float(self.floats, self.min),
            Output::Sum => gauge(self.histogram_sum.as_deref()).or(float(self.series, self.sum)),
            Output::SumSamples => float(self.floats, self.sum_samples),
            Output::Last | Output::Total => None,
        }
    }

    pub(crate) fn encode(&self, out: &mut Writer) {
        for number in [self.increase, self.sum, self.sum_samples, self.min, self.max] {
            out.float(number);
        }
        for count in [self.floats, self.histograms, self.series] {
            out.varint(count);
        }
        histogram::encode_optional(self.histogram_increase.as_deref(), out);
        histogram::encode_optional(self.histogram_sum.as_deref(), out);
    }

    pub(crate) fn decode(input: &mut Reader<'_>) -> Option<Self> {
        Some(Self {
            increase: input.float()?,
            sum: input.float()?,
            sum_samples: input.float()?,
            min: input.float()?,
            max: input.float()?,
            floats: input.varint()?,
            histograms: input.varint()?,
            series: input.varint()?,
            histogram_increase: histogram::decode_optional(input)?,
            histogram_sum: histogram::decode_optional(input)?,
            has_share: false,
            omission: Omission::None,
        })
    }
}
