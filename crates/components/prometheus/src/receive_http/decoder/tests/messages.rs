//! Helpers for building remote write 2.0 requests.

pub use proto::write_v2::{Exemplar, Histogram, Metadata, Request, Sample, TimeSeries, histogram};

/// Collects symbols while a request is written.
#[derive(Default)]
pub struct Symbols(Vec<String>);

impl Symbols {
    pub fn intern(&mut self, text: &str) -> u32 {
        if self.0.is_empty() {
            self.0.push(String::new());
        }
        let index = self.0.iter().position(|existing| existing == text).unwrap_or_else(|| {
            self.0.push(text.to_owned());
            self.0.len() - 1
        });
        index as u32
    }

    pub fn labels(&mut self, labels: &[(&str, &str)]) -> Vec<u32> {
        labels.iter().flat_map(|(name, value)| [*name, *value]).map(|text| self.intern(text)).collect()
    }

    pub fn request(mut self, timeseries: Vec<TimeSeries>) -> Request {
        self.intern("");
        Request { symbols: self.0, timeseries }
    }
}
