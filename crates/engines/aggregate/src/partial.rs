//! A partial: the samples of one group in one window, in a form that merges exactly in any order.

use model::{Histogram, ResetHint};

use crate::codec::{Reader, Writer};
use crate::histogram::{self, HistogramSum, OptionalHistogram};
use crate::rule::Output;

/// An input sample with its counter increase, which is zero for rules without counter outputs.
pub(crate) enum Sample<'a> {
    Float { value: f64, increase: f64 },
    Histogram { value: &'a HistogramSum, increase: &'a HistogramSum },
}

/// An output sample.
pub(crate) enum Value {
    Float(f64),
    Histogram(Histogram),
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
        }
    }
}

impl Partial {
    pub(crate) fn samples(&self) -> u64 {
        self.floats.saturating_add(self.histograms)
    }

    /// Adds a sample. `is_last` is set for the last scrape of a target in the window.
    #[inline]
    pub(crate) fn add(&mut self, sample: Sample<'_>, is_last: bool) {
        self.series += u64::from(is_last);
        match sample {
            Sample::Float { value, increase } => {
                self.floats += 1;
                self.increase += increase;
                self.sum_samples += value;
                self.min = self.min.min(value);
                self.max = self.max.max(value);
                if is_last {
                    self.sum += value;
                }
            }
            Sample::Histogram { value, increase } => {
                self.histograms += 1;
                histogram::accumulate(&mut self.histogram_increase, increase);
                if is_last {
                    histogram::accumulate(&mut self.histogram_sum, value);
                }
            }
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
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

    /// Returns the counter increase alone, which remains valid in a later window.
    pub(crate) fn into_increase(self) -> Self {
        Self { increase: self.increase, histogram_increase: self.histogram_increase, ..Self::default() }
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
        })
    }
}
