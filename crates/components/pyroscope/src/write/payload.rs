//! The payload of an endpoint's queue, which is an encoded request, and its record format on disk.
//!
//! Each record is self-contained. Numbers are little-endian. The fields are, in order:
//!
//! - kind (`u8`, always 7)
//! - record number (`u64`)
//! - source (`u64`)
//! - time (`i64`)
//! - length of the query (`u32`)
//! - length of the content type (`u32`)
//! - query
//! - content type
//! - body
//!
//! The query and content type are empty for requests to the push API.

use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use delivery::{Codec, MalformedRecord, Payload, RecordHeader, Records};
use model::SharedReceipts;
use model::profiles::{Profile, Upload};
use prost::Message as _;

use crate::messages::{Label, PushRequest, Sample, Series};
use crate::names::{self, NAME, SERVICE};

/// The record kind. Kinds 1 to 4 are used for metrics, 5 for log entries and 6 for OTLP.
const RECORD_KIND: u8 = 7;
/// The size of the fixed fields that precede the query.
const HEADER_LEN: usize = 1 + 3 * 8 + 2 * 4;
/// The memory overhead accounted for each profile in addition to its body.
const OVERHEAD: usize = 256;

/// A queued profile, encoded as a request. Clones share the data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueuedProfile(pub(super) Arc<Content>);

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    /// The hash of the profile's labels.
    source: u64,
    /// The profile's time in milliseconds since the epoch.
    time: i64,
    /// The query and content type, if the request goes to `/ingest`.
    pub upload: Option<Upload>,
    /// The request's body.
    pub body: Bytes,
    receipts: SharedReceipts,
}

impl From<Profile> for QueuedProfile {
    fn from(mut profile: Profile) -> Self {
        let receipts = SharedReceipts::new([std::mem::take(&mut profile.receipt)]);
        let (source, time) = (profile.labels.stable_hash(), profile.time);
        let (upload, body) = match &profile.upload {
            Some(upload) => {
                let name = names::percent_encode(&names::text(&profile.labels));
                let separator = if upload.query.is_empty() { "" } else { "&" };
                let query = format!("name={name}{separator}{}", upload.query).into();
                let content_type = upload.content_type.clone();
                (Some(Upload { query, content_type }), profile.body)
            }
            None => (None, encode_push_request(profile)),
        };
        Self(Arc::new(Content { source, time, upload, body, receipts }))
    }
}

impl QueuedProfile {
    /// Returns the `service_name` of the profile, or else the application name of an upload.
    pub(super) fn service(&self) -> Option<String> {
        let Some(upload) = &self.0.upload else {
            let series = PushRequest::decode(self.0.body.clone()).ok()?.series.pop()?;
            return series.labels.into_iter().find(|label| label.name == SERVICE).map(|label| label.value);
        };

        let name = upload.query.strip_prefix("name=")?.split('&').next()?;
        let labels = names::parse(&names::percent_decode(name)).ok()?;
        labels.get(SERVICE).or_else(|| labels.get(NAME)).map(str::to_owned)
    }
}

/// Encodes a profile as a push request.
fn encode_push_request(profile: Profile) -> Bytes {
    let label = |(name, value): (&str, &str)| Label { name: name.to_owned(), value: value.to_owned() };
    let labels = profile.labels.iter().map(label).collect();
    let samples = vec![Sample { raw_profile: profile.body, id: profile.id.into() }];
    PushRequest { series: vec![Series { labels, samples }] }.encode_to_vec().into()
}

impl Payload for QueuedProfile {
    const ROW_NAME: &'static str = "profiles";
    type Counts = usize;
    type Codec = ProfileCodec;

    fn source(&self) -> u64 {
        self.0.source
    }

    fn receipts(&self) -> &SharedReceipts {
        &self.0.receipts
    }

    /// Pyroscope computes deltas between the profiles of a scraped target, but not between uploads.
    fn is_independent(&self) -> bool {
        self.0.upload.is_some()
    }

    fn rows(&self) -> usize {
        1
    }

    fn time(&self) -> i64 {
        self.0.time
    }

    fn bytes(&self) -> usize {
        OVERHEAD + self.0.body.len()
    }

    fn counts(&self) -> usize {
        1
    }
}

/// Encodes and decodes the record format described in the module documentation.
#[derive(Default)]
pub struct ProfileCodec;

impl Codec for ProfileCodec {
    type Payload = QueuedProfile;

    fn write(&mut self, record: u64, QueuedProfile(content): &QueuedProfile, out: &mut Records) {
        let Content { source, time, upload, body, .. } = &**content;
        let (query, content_type) =
            upload.as_ref().map_or(("", ""), |upload| (&upload.query, &upload.content_type));
        out.put(|bytes| {
            bytes.put_u8(RECORD_KIND);
            bytes.put_u64_le(record);
            bytes.put_u64_le(*source);
            bytes.put_i64_le(*time);
            bytes.put_u32_le(query.len() as u32);
            bytes.put_u32_le(content_type.len() as u32);
            bytes.put_slice(query.as_bytes());
            bytes.put_slice(content_type.as_bytes());
            bytes.put_slice(body);
        });
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        let (record, Content { source, time, .. }, _) = split(content)?;
        Ok(Some(RecordHeader { record, source, time, rows: 1 }))
    }

    fn decode(&self, content: &[u8]) -> Result<QueuedProfile, MalformedRecord> {
        let (_, metadata, body) = split(content)?;
        Ok(QueuedProfile(Arc::new(Content { body: Bytes::copy_from_slice(body), ..metadata })))
    }
}

/// Splits a record into its number, its metadata and its body.
fn split(mut content: &[u8]) -> Result<(u64, Content, &[u8]), MalformedRecord> {
    if content.len() < HEADER_LEN || content.get_u8() != RECORD_KIND {
        return Err(MalformedRecord);
    }
    let (record, source, time) = (content.get_u64_le(), content.get_u64_le(), content.get_i64_le());
    let [query, content_type] = [(); 2].map(|()| content.get_u32_le() as usize);
    let (query, rest) = content.split_at_checked(query).ok_or(MalformedRecord)?;
    let (content_type, body) = rest.split_at_checked(content_type).ok_or(MalformedRecord)?;
    let text = |bytes| std::str::from_utf8(bytes).map_err(|_| MalformedRecord);
    let upload = Upload { query: text(query)?.into(), content_type: text(content_type)?.into() };
    let upload = Some(upload).filter(|upload| !upload.query.is_empty());
    Ok((record, Content { source, time, upload, ..Content::default() }, body))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn profile(upload: Option<Upload>) -> Profile {
        let labels = [("__name__", "app"), ("env", "a&b")].into_iter().collect();
        let upload = upload.map(Arc::new);
        Profile {
            time: 7,
            labels,
            id: "id".into(),
            body: Bytes::from_static(b"pprof"),
            upload,
            ..Profile::default()
        }
    }

    #[test]
    fn profiles_round_trip_through_disk() {
        let dir = tempfile::tempdir().unwrap();
        let upload = Upload { query: "from=1&until=2".into(), content_type: "binary/octet-stream".into() };
        let queued = [None, Some(upload)].map(|upload| QueuedProfile::from(profile(upload)));
        assert_eq!(&*queued[1].0.upload.as_ref().unwrap().query, "name=app%7Benv%3Da%26b%7D&from=1&until=2");
        let mut log = delivery::Log::<QueuedProfile>::open(dir.path(), 1 << 20).unwrap();
        let records: Vec<_> = queued.iter().map(|queued| (queued, false)).collect();
        log.append(&records, &mut delivery::Losses::default()).unwrap();
        let restored = log.read(usize::MAX, &mut delivery::Losses::default());
        assert_eq!(restored.into_iter().map(|(_, queued)| queued).collect::<Vec<_>>(), queued);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(content in proptest::collection::vec(any::<u8>(), 0..100)) {
            let _ = split(&content);
            let _ = split(&[&[RECORD_KIND], &*content].concat());
        }
    }
}
