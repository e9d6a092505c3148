//! Tests of histogram and exemplar encoding, with and without templates.

use model::{CUSTOM_BUCKETS_SCHEMA, Counts, Details, Exemplar, Histogram};
use proto::prometheus as message;
use testkit::histogram;

use super::*;

const ALL: Content = Content { exemplars: true, native_histograms: true };

/// The decoded contents of requests by series name: samples, and the timestamps and values of histogram sums
/// and exemplars.
#[derive(Debug, Default, PartialEq)]
struct Decoded {
    samples: Vec<DecodedSample>,
    histograms: Vec<(String, i64, u64)>,
    exemplars: Vec<(String, i64, u64)>,
}

fn decode_all(message: Message, requests: Vec<Request>) -> Decoded {
    let mut all = Decoded::default();
    for body in finish(requests) {
        for series in read(message, &body).timeseries {
            let name = name_of(&series);
            assert!(series.samples.is_empty() || series.histograms.is_empty());
            all.histograms
                .extend(series.histograms.iter().map(|h| (name.clone(), h.timestamp, h.sum.to_bits())));
            all.exemplars
                .extend(series.exemplars.iter().map(|e| (name.clone(), e.timestamp, e.value.to_bits())));
            let labels: Vec<(String, String)> =
                series.labels.into_iter().map(|label| (label.name, label.value)).collect();
            all.samples
                .extend(series.samples.iter().map(|s| (labels.clone(), s.timestamp, s.value.to_bits())));
        }
    }
    all
}

fn name_of(series: &message::TimeSeries) -> String {
    series.labels.iter().map(|label| format!("{}={}", label.name, label.value)).collect::<Vec<_>>().join(",")
}

/// Returns the expected contents for a batch with all kinds enabled. Version 2 sends no exemplar without its
/// sample.
fn expected_contents(message: Message, batch: &Batch, oldest: i64) -> Decoded {
    let details = batch.details.as_deref().cloned().unwrap_or_default();
    let name = |row: usize| {
        let pairs = batch.layout.iter().nth(row).unwrap();
        pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(",")
    };
    let mut all = Decoded { samples: expected(batch, &Labels::empty(), None, oldest), ..Decoded::default() };
    for (row, histogram) in &details.histograms {
        let (row, timestamp) = (*row as usize, batch.timestamp_of(*row as usize));
        let labels: Vec<(String, String)> = batch
            .layout
            .iter()
            .nth(row)
            .unwrap()
            .iter()
            .map(|(name, value)| (name.into(), value.into()))
            .collect();
        all.samples.retain(|sample| sample.0 != labels);
        if timestamp >= oldest {
            all.histograms.push((name(row), timestamp, histogram.sum.to_bits()));
        }
    }
    for (row, exemplar) in &details.exemplars {
        let timestamp = exemplar.timestamp.unwrap_or(batch.timestamp_of(*row as usize));
        let lacks_sample = batch.timestamp_of(*row as usize) < oldest;
        if timestamp >= oldest && !(lacks_sample && message == Message::V2) {
            all.exemplars.push((name(*row as usize), timestamp, exemplar.value.to_bits()));
        }
    }
    all
}

fn exemplar(value: f64, timestamp: Option<i64>) -> Exemplar {
    Exemplar { labels: [("trace_id", format!("{value}"))].into_iter().collect(), value, timestamp }
}

fn details(histograms: &[u32], exemplars: &[u32]) -> Details {
    Details {
        histograms: histograms.iter().map(|&row| (row, histogram(f64::from(row) + 0.5))).collect(),
        exemplars: exemplars
            .iter()
            .map(|&row| (row, exemplar(f64::from(row), (row % 2 == 0).then_some(NOW - 7))))
            .collect(),
        created: Box::new([]),
    }
}

#[test]
fn histograms_and_exemplars_are_sent_with_templated_samples() {
    let layout = node_exporter_layout(600);
    let encoder = Encoder::new(Labels::empty(), None, ALL, Message::V1, 2000);
    for scrape in 0..5 {
        let values = values(&layout, 1.5 + scrape as f64);
        let details = details(&[3, 511, 512], &[0, 0, 4, 5, 599]);
        let batch = Batch::new(1, layout.clone(), NOW + scrape * 15_000, values).with_details(details);
        let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
        assert_eq!(requests[0].counts.sent, Tally { samples: 597, histograms: 3, exemplars: 5 });
        assert_eq!(
            decode_all(Message::V1, requests),
            expected_contents(Message::V1, &batch, i64::MIN),
            "scrape {scrape}"
        );
        assert_eq!(encoder.template_usage().built, if scrape == 0 { 0 } else { 2 });
    }
}

#[test]
fn histogram_row_is_never_sent_as_a_sample() {
    let layout = node_exporter_layout(20);
    let encoder = Encoder::new(
        Labels::empty(),
        None,
        Content { exemplars: false, native_histograms: false },
        Message::V1,
        2000,
    );
    for scrape in 0..4 {
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.0))
            .with_details(details(&[3], &[3, 4]));
        let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
        assert_eq!(requests[0].counts.sent, Tally { samples: 19, ..Tally::default() });
        assert_eq!(requests[0].counts.dropped, Tally::default());
        let received = decode_all(Message::V1, requests);
        assert_eq!(received.samples, expected_contents(Message::V1, &batch, i64::MIN).samples);
        assert!(received.histograms.is_empty() && received.exemplars.is_empty());
    }
}

#[test]
fn custom_bucket_histograms_are_counted_and_not_sent() {
    let layout = node_exporter_layout(20);
    let encoder = Encoder::new(Labels::empty(), None, ALL, Message::V1, 2000);
    let mut details = details(&[3, 5], &[3]);
    details.histograms[0].1.schema = CUSTOM_BUCKETS_SCHEMA;
    let batch = Batch::new(1, layout.clone(), NOW, values(&layout, 1.0)).with_details(details);
    let request = encode(&encoder, &[batch], i64::MIN).pop().unwrap();
    assert_eq!(request.counts.sent, Tally { samples: 18, histograms: 1, exemplars: 0 });
    assert_eq!((request.counts.unsupported, request.counts.dropped.exemplars), (1, 1));
}

#[test]
fn series_can_switch_between_sample_and_histogram() {
    let layout = node_exporter_layout(40);
    let encoder = Encoder::new(Labels::empty(), None, ALL, Message::V1, 2000);
    for scrape in 0..120 {
        let histograms: &[u32] = if (30..80).contains(&scrape) { &[7, 8] } else { &[7] };
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.0 + scrape as f64))
            .with_details(details(histograms, &[]));
        let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
        assert_eq!(
            decode_all(Message::V1, requests),
            expected_contents(Message::V1, &batch, i64::MIN),
            "scrape {scrape}"
        );
    }
    assert_eq!(encoder.template_usage().built, 3, "one template for each of the three phases");
}

#[test]
fn old_and_dropped_details_are_counted_by_kind() {
    let layout = node_exporter_layout(16);
    let keep: Relabel = Arc::new(|labels| labels.get("mode") != Some("m1"));
    let encoder = Encoder::new(Labels::empty(), Some(keep), ALL, Message::V1, 2000);
    for scrape in 0..4 {
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.0))
            .with_details(details(&[1, 2], &[2, 3, 9]));
        let request = encode(&encoder, std::slice::from_ref(&batch), NOW).pop().unwrap();
        // Rows 1 and 9 have the mode m1; the exemplar of row 2 is seven milliseconds too old.
        assert_eq!(request.counts.dropped, Tally { samples: 1, histograms: 1, exemplars: 1 });
        assert_eq!(request.counts.too_old, Tally { exemplars: 1, ..Tally::default() });
        assert_eq!(request.counts.sent, Tally { samples: 13, histograms: 1, exemplars: 1 });
        let request = encode(&encoder, &[batch], NOW + 10).pop().unwrap();
        assert_eq!(request.counts.too_old, Tally { samples: 13, histograms: 1, exemplars: 2 });
        assert_eq!(request.counts.sent, Tally::default());
    }
}

#[test]
fn details_count_toward_request_size() {
    let layout = node_exporter_layout(100);
    let encoder = Encoder::new(Labels::empty(), None, ALL, Message::V1, 150);
    let rows: Vec<u32> = (0..100).collect();
    for scrape in 0..4 {
        let batch = |at| {
            Batch::new(1, layout.clone(), NOW + at, values(&layout, 1.0)).with_details(details(&[], &rows))
        };
        let batches = [batch(scrape), batch(scrape + 100)];
        let requests = encode(&encoder, &batches, i64::MIN);
        assert_eq!(requests.len(), 2);
        let received = decode_all(Message::V1, requests);
        assert_eq!((received.samples.len(), received.exemplars.len()), (200, 200));
    }
}

#[test]
fn oversized_details_are_split_across_requests() {
    let layout = node_exporter_layout(30);
    let encoder =
        Encoder { max_uncompressed: 16 << 10, ..Encoder::new(Labels::empty(), None, ALL, Message::V1, 2000) };
    let large = |row: u32| Histogram {
        counts: Counts::Float {
            count: 1.0,
            zero_count: 0.0,
            positive: vec![0.1; 200].into(),
            negative: Box::new([]),
        },
        ..histogram(f64::from(row))
    };
    for scrape in 0..3 {
        let details =
            Details { histograms: (0..20).map(|row| (row, large(row))).collect(), ..Details::default() };
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.0)).with_details(details);
        let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
        assert_eq!(requests.len(), 3, "32 KB of histograms");
        assert_eq!(decode_all(Message::V1, requests), expected_contents(Message::V1, &batch, i64::MIN));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn arbitrary_details_round_trip(
        rows in 10_u32..40,
        scrapes in prop::collection::vec((prop::collection::btree_set(0_u32..3, 0..3), prop::collection::vec(0_u32..10, 0..5), 0_i64..3), 1..40),
        max_samples in 1_usize..60,
        oldest in prop_oneof![Just(i64::MIN), Just(NOW - 3), Just(NOW + 15_000)],
        message in any_message(),
    ) {
        let layout = node_exporter_layout(rows as usize);
        let encoder = Encoder::new(Labels::empty(), None, ALL, message, max_samples);
        for (scrape, (histograms, mut exemplars, seed)) in (0..).zip(scrapes) {
            exemplars.sort_unstable();
            let histograms: Vec<u32> = histograms.into_iter().collect();
            let batch = Batch::new(1, layout.clone(), NOW + 15_000 * scrape, values(&layout, seed as f64)).with_details(details(&histograms, &exemplars));
            let requests = encode(&encoder, std::slice::from_ref(&batch), oldest);
            let sent = requests.iter().fold(Tally::default(), |mut all, request| {
                all += request.counts.sent;
                all
            });
            let received = decode_all(message, requests);
            prop_assert_eq!(sent, Tally { samples: received.samples.len(), histograms: received.histograms.len(), exemplars: received.exemplars.len() });
            prop_assert_eq!(received, expected_contents(message, &batch, oldest));
        }
    }
}

#[test]
fn exemplar_only_batch_is_sent_without_samples() {
    let layout = node_exporter_layout(3);
    let exemplars = (0..3).map(|row| (row, exemplar(f64::from(row), None))).collect();
    let batch = Batch::exemplars_only(1, layout, NOW, exemplars);
    let expected = Tally { exemplars: 3, ..Tally::default() };
    assert_eq!(Tally::from_batch(&batch), expected);
    for message in [Message::V1, Message::V2] {
        let encoder = Encoder::new(Labels::empty(), None, ALL, message, 2000);
        // A layout that repeats would otherwise get a template, which contains samples.
        for _ in 0..3 {
            let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
            assert_eq!(requests[0].counts.sent, expected);
            let plain = snap::raw::Decoder::new().decompress_vec(&finish(requests)[0]).unwrap();
            let counts: Vec<_> = if message == Message::V1 {
                let series = WriteRequest::decode(&plain[..]).unwrap().timeseries;
                series.iter().map(|series| (series.samples.len(), series.exemplars.len())).collect()
            } else {
                let series = proto::write_v2::Request::decode(&plain[..]).unwrap().timeseries;
                series.iter().map(|series| (series.samples.len(), series.exemplars.len())).collect()
            };
            assert_eq!(counts, [(0, 1); 3], "{message:?}");
        }
    }
}
