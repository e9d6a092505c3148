//! Tests that remote write 2.0 requests follow the specification and carry metadata and start times.

use std::collections::HashSet;

use model::{Details, Exemplar, Metadata, MetricType};
use proto::prometheus as v1;
use proto::write_v2 as message;

use super::*;

/// Validates a version 2 request and converts it to the equivalent version 1 request.
pub(super) fn read(plain: &[u8]) -> WriteRequest {
    let request = decode_v2(plain);
    let symbols = &request.symbols;
    let labels = |refs: &[u32]| -> Vec<v1::Label> {
        let pairs = refs.chunks(2).map(|pair| (&symbols[pair[0] as usize], &symbols[pair[1] as usize]));
        pairs.map(|(name, value)| v1::Label { name: name.clone(), value: value.clone() }).collect()
    };
    let exemplar = |exemplar: &message::Exemplar| v1::Exemplar {
        labels: labels(&exemplar.labels_refs),
        value: exemplar.value,
        timestamp: exemplar.timestamp,
    };
    let series = request.timeseries.iter().map(|series| v1::TimeSeries {
        labels: labels(&series.labels_refs),
        samples: series
            .samples
            .iter()
            .map(|sample| v1::Sample { value: sample.value, timestamp: sample.timestamp })
            .collect(),
        exemplars: series.exemplars.iter().map(exemplar).collect(),
        histograms: series
            .histograms
            .iter()
            .map(|h| v1::Histogram { sum: h.sum, timestamp: h.timestamp, ..Default::default() })
            .collect(),
    });
    WriteRequest { timeseries: series.collect(), metadata: Vec::new() }
}

/// Decodes a request and checks the invariants of the specification.
fn decode_v2(plain: &[u8]) -> message::Request {
    let request = message::Request::decode(plain).expect("valid request");
    let symbols = &request.symbols;
    assert_eq!(symbols[0], "");
    assert_eq!(symbols.iter().collect::<HashSet<_>>().len(), symbols.len(), "symbols must be unique");
    assert!(keys(plain).is_sorted(), "symbols must precede series");
    for series in &request.timeseries {
        let refs = &series.labels_refs;
        assert!(
            !refs.is_empty()
                && refs.len() % 2 == 0
                && refs.iter().all(|&at| at > 0 && (at as usize) < symbols.len())
        );
        let names: Vec<&String> = refs.iter().step_by(2).map(|&at| &symbols[at as usize]).collect();
        assert!(names.is_sorted_by(|a, b| a < b));
        assert_eq!(
            series.samples.len() + series.histograms.len(),
            1,
            "a series has exactly one sample or histogram"
        );
        if let Some(metadata) = &series.metadata {
            assert!((metadata.help_ref.max(metadata.unit_ref) as usize) < symbols.len());
        }
    }
    request
}

/// The keys of a message's fields, all of which have a length.
fn keys(mut plain: &[u8]) -> Vec<u8> {
    let mut keys = Vec::new();
    while let Some((&key, mut rest)) = plain.split_first() {
        let len = prost::encoding::decode_varint(&mut rest).unwrap();
        plain = &rest[len as usize..];
        keys.push(key);
    }
    keys
}

fn v2(max_samples: usize) -> Encoder {
    let content = Content { exemplars: true, native_histograms: true };
    Encoder::new(Labels::empty(), None, content, Message::V2, max_samples)
}

/// Encodes a batch and returns the decoded requests.
fn send_v2(encoder: &Encoder, batch: &Batch) -> Vec<message::Request> {
    let requests = encode(encoder, std::slice::from_ref(batch), i64::MIN);
    let decode = |body: &bytes::Bytes| decode_v2(&snap::raw::Decoder::new().decompress_vec(body).unwrap());
    finish(requests).iter().map(decode).collect()
}

/// Builds two families of twenty series, one with a unit, and twenty series without metadata.
fn with_metadata() -> Arc<Layout> {
    let family = |name: &str, kind, help: &str, unit: &str| {
        Metadata { family: name.into(), kind, help: help.into(), unit: unit.into() }.shared()
    };
    let families = [
        Some(family("requests", MetricType::Counter, "Requests that came.", "")),
        Some(family("duration_seconds", MetricType::Gauge, "How long\nit took.", "seconds")),
        None,
    ];
    let mut builder = LayoutBuilder::default();
    for (at, family) in families.iter().enumerate() {
        for series in 0..20 {
            let (name, path) = (format!("m{at}"), format!("/{series}"));
            builder
                .push_with_metadata(
                    [("__name__", name.as_str()), ("path", &path)].into_iter(),
                    family.as_ref(),
                )
                .unwrap();
        }
    }
    Arc::new(builder.finish())
}

#[test]
fn metadata_is_sent_with_every_series() {
    let layout = with_metadata();
    let encoder = v2(2000);
    for scrape in 0..4 {
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.5 + scrape as f64));
        let request = send_v2(&encoder, &batch).pop().unwrap();
        let text = |at: u32| request.symbols[at as usize].as_str();
        let sent_metadata: Vec<_> = request
            .timeseries
            .iter()
            .map(|series| {
                series
                    .metadata
                    .map(|metadata| (metadata.r#type, text(metadata.help_ref), text(metadata.unit_ref)))
            })
            .collect();
        assert_eq!(
            sent_metadata[..20],
            [Some((message::metadata::MetricType::Counter as i32, "Requests that came.", "")); 20]
        );
        assert_eq!(
            sent_metadata[20..40],
            [Some((message::metadata::MetricType::Gauge as i32, "How long\nit took.", "seconds")); 20]
        );
        assert_eq!(sent_metadata[40..], [None; 20]);
        assert_eq!(encoder.template_usage().built, u64::from(scrape > 0));
    }
}

#[test]
fn start_times_are_sent_and_updated_after_restart() {
    let layout = with_metadata();
    let encoder = v2(2000);
    for scrape in 0..60 {
        let started = if scrape < 30 { NOW - 1000 } else { NOW - 10 };
        let details = Details {
            created: (0..20).map(|row| (row, if row == 7 { 0 } else { started })).collect(),
            ..Details::default()
        };
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.5 + scrape as f64))
            .with_details(details);
        let request = send_v2(&encoder, &batch).pop().unwrap();
        let starts: Vec<i64> =
            request.timeseries.iter().map(|series| series.samples[0].start_timestamp).collect();
        let expected = |row| match row {
            7 => 1, // zero would mean unknown
            0..20 => started,
            _ => 0,
        };
        assert_eq!(starts, (0..60).map(expected).collect::<Vec<_>>(), "scrape {scrape}");
    }
    assert_eq!(encoder.template_usage().built, 2);
}

#[test]
fn exemplars_accompany_samples_and_custom_buckets_are_sent() {
    let layout = with_metadata();
    let encoder = v2(2000);
    let custom = model::Histogram {
        schema: model::CUSTOM_BUCKETS_SCHEMA,
        zero_threshold: 0.0,
        sum: 3.5,
        counts: model::Counts::Integer {
            count: 2,
            zero_count: 0,
            positive: Box::new([1, 0]),
            negative: Box::new([]),
        },
        positive_spans: Box::new([model::Span { offset: 0, length: 2 }]),
        negative_spans: Box::new([]),
        custom_values: Box::new([0.5, 1.0]),
        reset_hint: model::ResetHint::Unknown,
    };
    for scrape in 0..4 {
        let exemplar =
            |value| Exemplar { labels: [("trace_id", "abc")].into_iter().collect(), value, timestamp: None };
        let exemplars: &[(u32, Exemplar)] = match scrape {
            3 => &[(5, exemplar(0.5))], // only the histogram has one, so the template applies
            _ => &[(3, exemplar(0.25)), (5, exemplar(0.5)), (5, exemplar(0.75))],
        };
        let details = Details {
            histograms: Box::new([(5, custom.clone())]),
            exemplars: exemplars.into(),
            created: Box::new([(5, NOW - 5)]),
        };
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.5 + scrape as f64))
            .with_details(details);
        let request = send_v2(&encoder, &batch).pop().unwrap();
        let with_exemplars: Vec<_> =
            request.timeseries.iter().filter(|series| !series.exemplars.is_empty()).collect();
        assert_eq!(
            with_exemplars.iter().map(|series| series.exemplars.len()).sum::<usize>(),
            exemplars.len()
        );
        assert!(
            with_exemplars
                .iter()
                .flat_map(|series| &series.exemplars)
                .all(|exemplar| exemplar.timestamp == batch.timestamp)
        );
        let histograms: Vec<_> = request.timeseries.iter().flat_map(|series| &series.histograms).collect();
        assert_eq!((histograms.len(), histograms[0].start_timestamp), (1, NOW - 5));
        assert_eq!(histograms[0].custom_values, [0.5, 1.0]);
        assert_eq!(request.timeseries.iter().map(|series| series.samples.len()).sum::<usize>(), 59);
    }
}

#[test]
fn chunks_and_targets_share_the_symbol_table() {
    let encoder = v2(5000);
    let targets: Vec<Arc<Layout>> = (0..3).map(|_| node_exporter_layout(1000)).collect();
    for scrape in 0..4 {
        let batches: Vec<Batch> = targets
            .iter()
            .map(|layout| Batch::new(1, layout.clone(), NOW + scrape, values(layout, 1.5)))
            .collect();
        let mut requests = encode(&encoder, &batches, i64::MIN);
        assert_eq!(requests.len(), 1);
        let body = finish(vec![requests.remove(0)]).remove(0);
        let request = decode_v2(&snap::raw::Decoder::new().decompress_vec(&body).unwrap());
        // "", four names, one instance, three families, 125 processors, eight modes.
        assert_eq!(request.symbols.len(), 1 + 4 + 1 + 3 + 125 + 8);
        let expected: Vec<DecodedSample> =
            batches.iter().flat_map(|batch| expected(batch, &Labels::empty(), None, i64::MIN)).collect();
        assert_eq!(samples_of(super::read(Message::V2, &body)), expected);
    }
}

#[test]
fn symbol_overflow_splits_requests_or_skips_template() {
    // 512 series with 40 unique strings each make 20,480 strings per chunk.
    let wide = |target: usize, labels: usize| {
        let series: Vec<Vec<(String, String)>> = (0..512)
            .map(|row| {
                let own =
                    (0..labels).map(|label| (format!("l{label:03}"), format!("{target}-{row}-{label}")));
                [("__name__".to_owned(), "m".to_owned())].into_iter().chain(own).collect()
            })
            .collect();
        layout(&series)
    };
    let encoder = v2(5000);
    let too_wide = wide(0, 40);
    for scrape in 0..3 {
        let batch = Batch::new(1, too_wide.clone(), NOW + scrape, values(&too_wide, 1.0));
        assert_eq!(send_v2(&encoder, &batch)[0].symbols.len(), 1 + 42 + 512 * 40);
    }
    assert_eq!(encoder.template_usage().built, 0);
    // 10 240 each: two chunks don't share a request.
    let encoder = v2(5000);
    let targets = [wide(1, 20), wide(2, 20)];
    for scrape in 0..3 {
        let batches =
            targets.each_ref().map(|layout| Batch::new(1, layout.clone(), NOW + scrape, values(layout, 1.0)));
        let requests = encode(&encoder, &batches, i64::MIN);
        assert_eq!(requests.len(), if scrape == 0 { 1 } else { 2 });
        let received: Vec<DecodedSample> =
            finish(requests).iter().flat_map(|body| samples_of(super::read(Message::V2, body))).collect();
        let expected: Vec<DecodedSample> =
            batches.iter().flat_map(|batch| expected(batch, &Labels::empty(), None, i64::MIN)).collect();
        assert_eq!(received, expected);
    }
    assert_eq!(encoder.template_usage().built, 2);
}

#[test]
fn v2_template_uses_little_memory_and_fewer_bytes_than_v1() {
    let layout = node_exporter_layout(1000);
    let v1_encoder = plain(2000);
    let v2_encoder = v2(2000);
    let mut sizes = [0; 2];
    for scrape in 0..3 {
        let batch = Batch::new(1, layout.clone(), NOW, values(&layout, 1.5 + scrape as f64));
        sizes = [&v1_encoder, &v2_encoder]
            .map(|encoder| finish(encode(encoder, std::slice::from_ref(&batch), i64::MIN))[0].len());
    }
    assert!(sizes[1] < sizes[0], "{sizes:?}");
    let per_series = v2_encoder.template_usage().bytes / layout.len();
    assert!(per_series <= 35, "{per_series} bytes per series");
}
