//! The payload of an exporter's queue, and its record format on disk.
//!
//! Each record is self-contained. Numbers are little-endian. The fields are, in order:
//!
//! - kind (`u8`, always 6)
//! - record number (`u64`)
//! - source (`u64`)
//! - time (`i64`)
//! - item count (`u32`)
//! - length of the headers (`u32`)
//! - headers, each as `name: value` followed by a newline
//! - an OTLP export request

use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use delivery::{Codec, MalformedRecord, OrderRequirement, Payload, RecordHeader, Records, StreamId};
use model::SharedReceipts;
use model::flow::BatchTarget;
use otlp::{Entry, Kind, Level, RequestWriter, Telemetry};

use super::metric_sources;
use super::queue::ITEM_BYTES;
use super::route::digest;

/// The record kind. Kinds 1 to 4 are used for metrics and 5 for log entries.
const RECORD_KIND: u8 = 6;
/// The size of the fixed fields that precede the headers.
const HEADER_LEN: usize = 1 + 3 * 8 + 2 * 4;
/// The memory overhead accounted for each payload in addition to its data.
const OVERHEAD: usize = 256;

/// The source of data points that are not divided by resource: those for Kafka and S3, and those that
/// version 1.2 and earlier have queued.
pub(super) const ORDERED: u64 = 0;

/// When clients are acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckMode {
    /// When the data is delivered or written to disk.
    Stored,
    /// When the server has responded. Without retries, a copy on disk does not guarantee delivery.
    Sent,
}

/// Queued telemetry, no larger than one request.
#[derive(Clone, Debug)]
pub struct QueuedTelemetry {
    pub(super) content: Arc<Content>,
    receipts: SharedReceipts,
    acknowledge: AckMode,
    batch_target: BatchTarget,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    /// The ordering key. Payloads with the same source are sent in order.
    pub source: u64,
    /// The arrival time in milliseconds since the epoch.
    pub time: i64,
    pub items: u32,
    /// The headers to send with this data, one per line.
    pub headers: Box<str>,
    /// Fragments that form an export request when concatenated.
    pub parts: Vec<Bytes>,
}

impl QueuedTelemetry {
    /// Wraps telemetry that has arrived at `time`, in milliseconds since the epoch.
    pub fn new(
        telemetry: Telemetry,
        source: u64,
        time: i64,
        headers: Box<str>,
        acknowledge: AckMode,
    ) -> Self {
        let items = telemetry.items() as u32;
        let (parts, receipts): (_, Vec<_>) =
            telemetry.into_parts().into_iter().map(|part| (part.bytes, part.receipt)).unzip();
        let content = Content { source, time, items, headers, parts };
        Self { receipts: SharedReceipts::new(receipts), acknowledge, ..Self::without_receipts(content) }
    }

    /// Makes the payload wait for others, if it has passed a batch processor at once for the sake of its sender.
    #[must_use]
    pub(super) fn with_batch_target(self, batch_target: BatchTarget) -> Self {
        if self.awaits_write() { Self { batch_target, ..self } } else { self }
    }

    fn without_receipts(content: Content) -> Self {
        Self {
            content: Arc::new(content),
            receipts: SharedReceipts::NONE,
            acknowledge: AckMode::Stored,
            batch_target: BatchTarget::default(),
        }
    }

    /// Returns the size of the export request in bytes.
    pub(super) fn len(&self) -> usize {
        self.content.parts.iter().map(Bytes::len).sum()
    }

    /// Returns the telemetry, without receipts.
    pub fn telemetry(&self, kind: Kind) -> Telemetry {
        let mut combined = Telemetry::empty(kind);
        for bytes in &self.content.parts {
            // The data was validated when it was received.
            combined
                .append(Telemetry::validate(kind, bytes.clone()).unwrap_or_else(|_| Telemetry::empty(kind)));
        }
        combined
    }

    /// Returns the identity and the item count of each resource, in order.
    pub(super) fn resources(&self, kind: Kind) -> Vec<(StreamId, usize)> {
        let telemetry = self.telemetry(kind);
        let mut resources = Vec::new();

        for group in telemetry.resources() {
            let identity = u128::from_le_bytes(digest(group.resource().attributes())) as u64;

            // Validation counts the items. It cannot fail, because the resource comes from a valid request.
            let mut request = Vec::new();
            RequestWriter::new(&mut request).encoded_resource_group(group.content());
            let items = Telemetry::validate(kind, request.into()).map_or(0, |alone| alone.items());

            resources.push((StreamId(identity), items));
        }
        resources
    }

    /// Visits the `service.name` of each item.
    pub(super) fn visit_services(&self, kind: Kind, visit: &mut dyn FnMut(&str, usize)) {
        drop(self.telemetry(kind).rewrite(Level::Item, &mut |entry| {
            match entry.resource.attributes().get("service.name") {
                Some(otlp::Value::Text(name)) => visit(&name, 1),
                _ => visit("", 1),
            }
            true
        }));
    }

    /// Returns the items in `rows`, without receipts.
    pub fn slice(&self, kind: Kind, rows: Range<usize>) -> Self {
        let mut numbers = 0..;
        let selected = self
            .telemetry(kind)
            .rewrite(Level::Item, &mut |_| numbers.next().is_some_and(|row| rows.contains(&row)));
        let parts = selected.into_parts().into_iter().map(|part| part.bytes).collect();
        let headers = self.content.headers.clone();
        let content = Content { items: rows.len() as u32, headers, parts, ..*self.content };
        Self::without_receipts(content)
    }

    /// Returns a copy without the items that are `is_delivered`, or `None` if there are no such items. The
    /// copy has no receipts, and its items have new IDs.
    pub(super) fn remainder(
        &self,
        kind: Kind,
        is_delivered: &mut dyn FnMut(usize, &Entry<'_>) -> bool,
    ) -> Option<Self> {
        let mut next_row = 0;
        let remaining = self.telemetry(kind).rewrite(Level::Item, &mut |entry| {
            next_row += 1;
            !is_delivered(next_row - 1, entry)
        });

        let items = remaining.items();
        if items == next_row {
            return None;
        }

        let parts = remaining.into_parts().into_iter().map(|part| part.bytes).collect();
        let headers = self.content.headers.clone();
        let content = Content { items: items as u32, headers, parts, ..*self.content };
        Some(Self::without_receipts(content))
    }

    /// Like [`Self::remainder`], but decodes the payload only if one of its rows `is_delivered`.
    pub(super) fn without_rows(&self, kind: Kind, is_delivered: &dyn Fn(usize) -> bool) -> Option<Self> {
        if !(0..self.rows()).any(is_delivered) {
            return None;
        }
        self.remainder(kind, &mut |row, _| is_delivered(row))
    }
}

impl Payload for QueuedTelemetry {
    const ROW_NAME: &'static str = "OpenTelemetry items";
    const ROW_WEIGHT: usize = ITEM_BYTES;
    const MIXED_SOURCE: Option<u64> = Some(ORDERED);
    type Counts = usize;
    type Codec = TelemetryCodec;

    fn source(&self) -> u64 {
        self.content.source
    }

    fn affinity(&self) -> u64 {
        metric_sources::within_node(self.content.source)
    }

    fn can_move(_: u64) -> bool {
        false
    }

    fn is_pushed(source: u64) -> bool {
        metric_sources::is_shared(source)
    }

    fn partition(&self) -> &str {
        &self.content.headers
    }

    fn group(&self) -> u64 {
        super::kafka::request_group(&self.content.headers)
    }

    /// Only the tenant header is exposed, because other forwarded headers may be credentials.
    fn tenant(&self) -> Option<&str> {
        self.content.headers.lines().find_map(|line| line.strip_prefix("x-scope-orgid: "))
    }

    fn order(&self) -> OrderRequirement {
        if metric_sources::is_ordered(self.content.source) {
            OrderRequirement::ByRow
        } else {
            OrderRequirement::Preferred
        }
    }

    fn rows(&self) -> usize {
        self.content.items as usize
    }

    fn weight(&self) -> usize {
        self.len()
    }

    fn time(&self) -> i64 {
        self.content.time
    }

    fn bytes(&self) -> usize {
        OVERHEAD + self.len()
    }

    fn counts(&self) -> usize {
        self.rows()
    }

    fn receipts(&self) -> &SharedReceipts {
        &self.receipts
    }

    fn is_independent(&self) -> bool {
        self.order() == OrderRequirement::Preferred
    }

    fn batch_target(&self) -> BatchTarget {
        self.batch_target
    }

    fn awaits_response(&self) -> bool {
        self.acknowledge == AckMode::Sent
    }
}

/// Encodes and decodes the record format described in the module documentation.
#[derive(Default)]
pub struct TelemetryCodec;

impl Codec for TelemetryCodec {
    type Payload = QueuedTelemetry;

    fn write(&mut self, record: u64, payload: &QueuedTelemetry, out: &mut Records) {
        let Content { source, time, items, headers, parts } = &*payload.content;
        out.put(|bytes| {
            bytes.put_u8(RECORD_KIND);
            bytes.put_u64_le(record);
            bytes.put_u64_le(*source);
            bytes.put_i64_le(*time);
            bytes.put_u32_le(*items);
            bytes.put_u32_le(headers.len() as u32);
            bytes.put_slice(headers.as_bytes());
            parts.iter().for_each(|part| bytes.put_slice(part));
        });
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        let (record, Content { source, time, items, .. }, _) = split(content)?;
        Ok(Some(RecordHeader { record, source, time, rows: items }))
    }

    fn decode(&self, content: &[u8]) -> Result<QueuedTelemetry, MalformedRecord> {
        let (_, metadata, request) = split(content)?;
        let content = Content { parts: vec![Bytes::copy_from_slice(request)], ..metadata };
        Ok(QueuedTelemetry::without_receipts(content))
    }
}

/// Splits a record into its number, its metadata and its export request.
fn split(mut content: &[u8]) -> Result<(u64, Content, &[u8]), MalformedRecord> {
    if content.len() < HEADER_LEN || content.get_u8() != RECORD_KIND {
        return Err(MalformedRecord);
    }
    let (record, source, time) = (content.get_u64_le(), content.get_u64_le(), content.get_i64_le());
    let [items, len] = [(); 2].map(|()| content.get_u32_le());
    let (headers, request) = content.split_at_checked(len as usize).ok_or(MalformedRecord)?;
    let headers = std::str::from_utf8(headers).map_err(|_| MalformedRecord)?.into();
    Ok((record, Content { source, time, items, headers, parts: Vec::new() }, request))
}

#[cfg(test)]
mod tests {
    use std::sync::OnceLock;

    use super::*;

    #[test]
    fn resources_with_the_same_attributes_have_the_same_identity() {
        let resource = |host: &str, points: &str| {
            let attributes = format!(r#"[{{"key":"host","value":{{"stringValue":"{host}"}}}}]"#);
            let scope = format!(r#"{{"metrics":[{{"name":"x","gauge":{{"dataPoints":[{points}]}}}}]}}"#);
            format!(r#"{{"resource":{{"attributes":{attributes}}},"scopeMetrics":[{scope}]}}"#)
        };
        let resources = [resource("a", "{},{}"), resource("b", "{}"), resource("a", "{}")].join(",");

        let json = format!(r#"{{"resourceMetrics":[{resources}]}}"#);
        let bytes = otlp::from_json(Kind::Metrics, json.as_bytes()).unwrap();
        let telemetry = Telemetry::validate(Kind::Metrics, bytes.into()).unwrap();
        let payload = QueuedTelemetry::new(telemetry, ORDERED, 0, Box::default(), AckMode::Stored);

        let runs = payload.resources(Kind::Metrics);
        let [(first, 2), (second, 1), (third, 1)] = runs[..] else { panic!("{runs:?}") };
        assert!(first == third && first != second);
    }

    #[test]
    fn remainder_has_the_other_items_and_the_same_metadata() {
        let logs = |texts: &[&str]| {
            let records: Vec<String> =
                texts.iter().map(|text| format!(r#"{{"severityText":"{text}"}}"#)).collect();
            let scope = format!(r#"{{"scope":{{"name":"s"}},"logRecords":[{}]}}"#, records.join(","));
            let resource = r#"{"attributes":[{"key":"k","value":{"stringValue":"v"}}]}"#;
            let json = format!(r#"{{"resourceLogs":[{{"resource":{resource},"scopeLogs":[{scope}]}}]}}"#);
            otlp::from_json(Kind::Logs, json.as_bytes()).unwrap()
        };
        let telemetry = Telemetry::validate(Kind::Logs, logs(&["a", "b", "c", "d"]).into()).unwrap();
        let payload = QueuedTelemetry::new(telemetry, 7, 0, "k: v\n".into(), AckMode::Stored);

        let remainder = payload.without_rows(Kind::Logs, &|row| row % 2 == 0).unwrap();

        let json = |request: &[u8]| otlp::to_json(Kind::Logs, request);
        assert_eq!(json(&remainder.content.parts.concat()), json(&logs(&["b", "d"])));
        assert_eq!((remainder.rows(), remainder.source(), remainder.partition()), (2, 7, "k: v\n"));
        assert!(payload.without_rows(Kind::Logs, &|_| false).is_none());
    }

    #[test]
    fn replayable_source_is_not_acknowledged_from_memory() {
        let outcome = Arc::new(OnceLock::new());
        let reported = Arc::clone(&outcome);
        let receipt = model::Receipt::replayable(move |is_safe| reported.set(is_safe).unwrap());
        let part = otlp::Part { bytes: Bytes::from_static(b"\x0a\x00"), items: 1, origin: None, receipt };
        let telemetry = Telemetry::from_part(Kind::Logs, part);
        let payload = QueuedTelemetry::new(telemetry, 1, 0, Box::default(), AckMode::Stored);
        assert_eq!(outcome.get(), None);
        payload.receipts().acknowledge();
        assert_eq!(outcome.get(), Some(&true));
    }
}
