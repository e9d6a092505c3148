//! Recovers the valid profiles of a push request that cannot be decoded as a whole.

use bytes::Bytes;
use prost::Message;
use push_source::JsonItem;
use serde::Deserialize;

use crate::messages::{Label, PushRequest, Sample, Series};

/// The valid part of a push request.
#[derive(Default)]
pub(crate) struct PartialPush {
    pub request: PushRequest,
    /// The number of malformed profiles. A malformed series counts as one.
    pub skipped: u64,
}

#[derive(Deserialize)]
struct JsonRequest {
    series: Vec<JsonItem<JsonSeries>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonSeries {
    labels: Vec<Label>,
    samples: Vec<JsonItem<Sample>>,
}

/// A [`PushRequest`] whose series are not decoded yet.
#[derive(Message)]
struct ProtobufRequest {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    series: Vec<Bytes>,
}

/// A [`Series`] whose profiles are not decoded yet.
#[derive(Message)]
struct ProtobufSeries {
    #[prost(message, repeated, tag = "1")]
    labels: Vec<Label>,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    samples: Vec<Bytes>,
}

impl PartialPush {
    /// Returns the valid profiles of a JSON request, if it has any.
    pub fn from_json(body: &[u8]) -> Option<Self> {
        let request: JsonRequest = serde_json::from_slice(body).ok()?;

        let mut push = Self::default();
        for JsonItem(series) in request.series {
            match series {
                Some(series) => push.add(series.labels, series.samples.into_iter().map(|sample| sample.0)),
                None => push.skipped += 1,
            }
        }
        push.has_profiles().then_some(push)
    }

    /// Returns the valid profiles of a protobuf request, if it has any.
    pub fn from_protobuf(body: Bytes) -> Option<Self> {
        let request = ProtobufRequest::decode(body).ok()?;

        let mut push = Self::default();
        for series in request.series {
            match ProtobufSeries::decode(series) {
                Ok(series) => {
                    let samples = series.samples.into_iter().map(|sample| Sample::decode(sample).ok());
                    push.add(series.labels, samples);
                }
                Err(_) => push.skipped += 1,
            }
        }
        push.has_profiles().then_some(push)
    }

    fn add(&mut self, labels: Vec<Label>, samples: impl ExactSizeIterator<Item = Option<Sample>>) {
        let total = samples.len();
        let samples: Vec<Sample> = samples.flatten().collect();

        self.skipped += (total - samples.len()) as u64;
        self.request.series.push(Series { labels, samples });
    }

    fn has_profiles(&self) -> bool {
        self.request.series.iter().any(|series| !series.samples.is_empty())
    }
}

impl From<PushRequest> for PartialPush {
    fn from(request: PushRequest) -> Self {
        Self { request, skipped: 0 }
    }
}
