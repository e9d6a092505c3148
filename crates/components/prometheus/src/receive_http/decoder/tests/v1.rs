//! Remote write 1.0.

use model::stale::{STALE_NAN, STALE_NAN_BITS};
use model::{Counts, ResetHint, Span};
use proto::prometheus::{BucketSpan, Exemplar, Histogram, MetricMetadata, histogram};

use super::*;

fn decoded(timeseries: Vec<TimeSeries>) -> DecodedRequest {
    let (decoded, rejections) = decode(&request(timeseries), Version::V1);
    assert_eq!(rejections.count, 0, "{}", rejections.text());
    decoded.unwrap()
}

#[test]
fn samples_get_sorted_labels_and_keep_timestamps() {
    let decoded = decoded(vec![
        series(&[("job", "j"), ("__name__", "up"), ("empty", "")], &[(1.0, NOW)]),
        series(&[("__name__", "x"), ("job", "j")], &[(-0.5, NOW - 7), (f64::INFINITY, NOW)]),
    ]);
    assert_eq!(
        sorted_lines(&decoded.batches),
        [
            "{__name__=\"up\", job=\"j\"} 1 0",
            "{__name__=\"x\", job=\"j\"} -0.5 -7",
            "{__name__=\"x\", job=\"j\"} inf 0"
        ]
    );
    assert_eq!((decoded.samples, decoded.histograms, decoded.exemplars), (3, 0, 0));
}

#[test]
fn one_target_yields_one_batch_with_one_timestamp() {
    let target = |name: &str| series(&[("__name__", name), ("instance", "i"), ("job", "j")], &[(1.0, NOW)]);
    let decoded = decoded(vec![target("a"), target("b"), target("c")]);
    assert_eq!(decoded.batches.len(), 1);
    assert_eq!((decoded.batches[0].timestamp, &decoded.batches[0].timestamps), (NOW, &None));
}

#[test]
fn series_keeps_source_and_sample_order() {
    let make_series = |instance: &str, value: f64| {
        series(&[("__name__", "m"), ("instance", instance)], &[(value, NOW + value as i64)])
    };
    let names: Vec<String> = (0..200).map(|n| format!("i{n}")).collect();
    let rounds = (0..3).flat_map(|round| names.iter().map(move |name| make_series(name, f64::from(round))));
    let decoded = decoded(rounds.collect());
    assert!(decoded.batches.len() > 10, "targets are spread over the sources");
    for name in &names {
        let contains =
            |batch: &&Batch| batch.layout.iter().any(|series| series.get("instance") == Some(name));
        let [batch] = decoded.batches.iter().filter(contains).collect::<Vec<_>>()[..] else {
            panic!("{name} is in several batches")
        };
        let values =
            batch.iter().filter(|(series, ..)| series.get("instance") == Some(name)).map(|(.., value)| value);
        assert_eq!(values.collect::<Vec<_>>(), [0.0, 1.0, 2.0]);
    }
}

#[test]
fn nan_bit_patterns_are_preserved() {
    let other = f64::from_bits(0x7ff8_0000_0000_0001);
    let decoded = decoded(vec![series(&[("__name__", "m")], &[(STALE_NAN, NOW), (other, NOW + 1)])]);
    let bits: Vec<u64> = decoded.batches[0].values.iter().map(|value| value.to_bits()).collect();
    assert_eq!(bits, [STALE_NAN_BITS, other.to_bits()]);
}

#[test]
fn series_with_invalid_labels_are_rejected_individually() {
    let bad =
        [&[("a", "1")][..], &[("__name__", "m"), ("a", "1"), ("a", "2")], &[("__name__", "m"), ("", "1")]];
    let mut all: Vec<TimeSeries> =
        bad.iter().map(|labels| series(labels, &[(1.0, NOW), (2.0, NOW + 1)])).collect();
    all.insert(1, series(&[("__name__", "good")], &[(3.0, NOW)]));
    let (decoded, rejections) = decode(&request(all), Version::V1);
    assert_eq!(lines(&decoded.unwrap().batches), ["{__name__=\"good\"} 3 0"]);
    assert_eq!((rejections.count, rejections.invalid_samples), (3, 6));
}

#[test]
fn non_utf8_labels_are_rejected() {
    let mut bytes = request(vec![series(&[("__name__", "m"), ("a", "ZZ")], &[(1.0, NOW)])]).encode_to_vec();
    let index = bytes.windows(2).position(|window| window == b"ZZ").unwrap();
    bytes[index] = 0xff;
    let mut rejections = Rejections::default();
    let decoded = new_decoder().decode_uncompressed(&bytes, Version::V1, NOW, &mut rejections).unwrap();
    assert!(decoded.batches.is_empty());
    assert_eq!(rejections.invalid_samples, 1);
}

#[test]
fn non_contiguous_labels_are_collected() {
    // Label, sample, label: written as two fields 1 with a field 2 between them.
    let head = TimeSeries { labels: vec![label("__name__", "m")], ..TimeSeries::default() };
    let middle = series(&[], &[(5.0, NOW)]);
    let tail = TimeSeries { labels: vec![label("a", "1")], ..TimeSeries::default() };
    let message = [head.encode_to_vec(), middle.encode_to_vec(), tail.encode_to_vec()].concat();
    let mut bytes = vec![0x0a, message.len() as u8];
    bytes.extend(message);
    let decoded =
        new_decoder().decode_uncompressed(&bytes, Version::V1, NOW, &mut Rejections::default()).unwrap();
    assert_eq!(lines(&decoded.batches), ["{__name__=\"m\", a=\"1\"} 5 0"]);
}

#[test]
fn malformed_label_rejects_only_its_series() {
    for malformed in [
        &[0x0a, 9, b'a', 0x12, 1, b'b'][..],
        &[0x0a, 1, b'a', 0x12, 9],
        &[0x0a, 1, b'a', 0x13],
        &[0x0a, 3, b'j', b'o'],
    ] {
        let mut message = series(&[("__name__", "m")], &[]).encode_to_vec();
        message.extend([0x0a, malformed.len() as u8]);
        message.extend(malformed);
        message.extend([0x12, 0]);
        let mut bytes = vec![0x0a, message.len() as u8];
        bytes.extend(message);
        bytes.extend(request(vec![series(&[("__name__", "good")], &[(1.0, NOW)])]).encode_to_vec());

        let mut rejections = Rejections::default();
        let decoded = new_decoder().decode_uncompressed(&bytes, Version::V1, NOW, &mut rejections);
        assert_eq!(lines(&decoded.unwrap().batches), ["{__name__=\"good\"} 1 0"], "{malformed:?}");
        assert_eq!((rejections.count, rejections.samples), (1, 1), "{malformed:?}");
    }
}

#[test]
fn future_timestamp_rejects_only_its_sample() {
    let ahead = series(&[("__name__", "m")], &[(1.0, NOW + MAX_AHEAD_MS + 1)]);
    let (partial, rejections) =
        decode(&request(vec![series(&[("__name__", "good")], &[(1.0, NOW)]), ahead]), Version::V1);
    assert_eq!(lines(&partial.unwrap().batches), ["{__name__=\"good\"} 1 0"]);
    assert!(rejections.text().contains("too far in the future"));
    decoded(vec![series(&[("__name__", "m")], &[(1.0, NOW + MAX_AHEAD_MS)])]);
}

#[test]
fn first_sample_wins_for_duplicate_timestamp() {
    let target = |name: &str, value: f64| series(&[("__name__", name), ("instance", "i")], &[(value, NOW)]);
    let duplicated = || vec![target("a", 1.0), target("b", 2.0), target("a", 3.0)];
    let decoder = new_decoder();
    for _ in 0..2 {
        let (decoded, rejections) = decode_with(&decoder, &request(duplicated()), Version::V1);
        let lines = lines(&decoded.unwrap().batches);
        assert_eq!(lines, ["{__name__=\"a\", instance=\"i\"} 1 0", "{__name__=\"b\", instance=\"i\"} 2 0"]);
        assert!(
            rejections.invalid_samples == 1
                && rejections.text().contains("multiple values for one timestamp"),
            "{}",
            rejections.text()
        );
    }
    let within = series(&[("__name__", "a")], &[(1.0, NOW), (2.0, NOW), (3.0, NOW + 1)]);
    let (decoded, rejections) = decode_with(&decoder, &request(vec![within]), Version::V1);
    assert_eq!(lines(&decoded.unwrap().batches), ["{__name__=\"a\"} 1 0", "{__name__=\"a\"} 3 1"]);
    assert_eq!(rejections.invalid_samples, 1);
}

#[test]
fn metadata_and_unknown_fields_are_skipped() {
    let metadata =
        MetricMetadata { metric_family_name: "m".into(), help: "h".into(), ..MetricMetadata::default() };
    let message = WriteRequest {
        timeseries: vec![series(&[("__name__", "m")], &[(1.0, NOW)])],
        metadata: vec![metadata],
    };
    let mut bytes = message.encode_to_vec();
    bytes.extend([0xf8, 0x01, 7, 0x25, 1, 2, 3, 4]); // field 31, a varint, and field 4, four bytes
    let decoded =
        new_decoder().decode_uncompressed(&bytes, Version::V1, NOW, &mut Rejections::default()).unwrap();
    assert_eq!(decoded.samples, 1);
}

fn native() -> Histogram {
    Histogram {
        count: Some(histogram::Count::CountInt(6)),
        sum: 18.4,
        schema: 1,
        zero_threshold: 1e-10,
        zero_count: Some(histogram::ZeroCount::ZeroCountInt(1)),
        positive_spans: vec![BucketSpan { offset: -1, length: 2 }, BucketSpan { offset: 3, length: 1 }],
        positive_deltas: vec![1, 1, -1],
        negative_spans: vec![BucketSpan { offset: 0, length: 1 }],
        negative_deltas: vec![1],
        reset_hint: histogram::ResetHint::No.into(),
        timestamp: NOW,
        ..Histogram::default()
    }
}

fn with_histogram(histogram: Histogram) -> TimeSeries {
    TimeSeries { labels: vec![label("__name__", "h")], histograms: vec![histogram], ..TimeSeries::default() }
}

#[test]
fn native_histograms_are_stored_in_details() {
    let decoded = decoded(vec![series(&[("__name__", "h")], &[(1.0, NOW - 1)]), with_histogram(native())]);
    assert_eq!((decoded.samples, decoded.histograms), (1, 1));
    let batch = &decoded.batches[0];
    assert_eq!(*batch.values, [1.0, 18.4]);
    let details = batch.details.as_ref().unwrap();
    assert!(details.histogram(0).is_none());
    let actual = details.histogram(1).unwrap();
    assert_eq!(
        (actual.schema, actual.sum, actual.zero_threshold, actual.reset_hint),
        (1, 18.4, 1e-10, ResetHint::No)
    );
    assert_eq!(*actual.positive_spans, [Span { offset: -1, length: 2 }, Span { offset: 3, length: 1 }]);
    let counts =
        Counts::Integer { count: 6, zero_count: 1, positive: [1, 1, -1].into(), negative: [1].into() };
    assert_eq!(actual.counts, counts);
}

#[test]
fn float_and_custom_bucket_histograms_are_decoded() {
    let custom = Histogram {
        count: Some(histogram::Count::CountFloat(2.5)),
        zero_count: Some(histogram::ZeroCount::ZeroCountFloat(0.0)),
        schema: model::CUSTOM_BUCKETS_SCHEMA,
        positive_spans: vec![BucketSpan { offset: 0, length: 2 }],
        positive_counts: vec![1.0, 1.5],
        custom_values: vec![0.5],
        timestamp: NOW,
        ..Histogram::default()
    };
    let decoded = decoded(vec![with_histogram(custom)]);
    let details = decoded.batches[0].details.clone().unwrap();
    let actual = details.histogram(0).unwrap();
    assert_eq!(*actual.custom_values, [0.5]);
    assert_eq!(
        actual.counts,
        Counts::Float { count: 2.5, zero_count: 0.0, positive: [1.0, 1.5].into(), negative: [].into() }
    );
}

#[test]
fn stale_histogram_becomes_stale_marker() {
    let decoded =
        decoded(vec![with_histogram(Histogram { sum: STALE_NAN, timestamp: NOW, ..Histogram::default() })]);
    assert_eq!((decoded.samples, decoded.histograms), (1, 0));
    assert!(model::stale::is_stale(decoded.batches[0].values[0]) && decoded.batches[0].details.is_none());
}

#[test]
fn schemas_above_eight_are_reduced() {
    // Resolution 9: buckets 1 and 2 make 1, 3 and 4 make 2, 7 makes 4.
    let fine = Histogram {
        schema: 9,
        count: Some(histogram::Count::CountInt(15)),
        positive_spans: vec![BucketSpan { offset: 1, length: 4 }, BucketSpan { offset: 2, length: 1 }],
        positive_deltas: vec![1, 1, 1, 1, 1],
        sum: 1.0,
        timestamp: NOW,
        ..Histogram::default()
    };
    let decoded = decoded(vec![with_histogram(fine)]);
    let details = decoded.batches[0].details.clone().unwrap();
    let actual = details.histogram(0).unwrap();
    assert_eq!(actual.schema, 8);
    assert_eq!(*actual.positive_spans, [Span { offset: 1, length: 2 }, Span { offset: 1, length: 1 }]);
    assert_eq!(
        actual.counts,
        Counts::Integer { count: 15, zero_count: 0, positive: [3, 4, -2].into(), negative: [].into() }
    );
}

#[test]
fn invalid_histograms_are_rejected() {
    let good = native();
    for (bad, expected) in [
        (Histogram { schema: -5, ..good.clone() }, "got -5"),
        (Histogram { schema: 53, ..good.clone() }, "got 53"),
        (Histogram { count: Some(histogram::Count::CountInt(7)), ..good.clone() }, "6 observations"),
        (
            Histogram { count: Some(histogram::Count::CountInt(5)), sum: f64::NAN, ..good.clone() },
            "6 observations",
        ),
        (Histogram { positive_deltas: vec![1, -2, 1], ..good.clone() }, "negative"),
        (Histogram { positive_deltas: vec![1], ..good.clone() }, "need 3 buckets, have 1"),
        (
            Histogram {
                positive_spans: vec![
                    BucketSpan { offset: 0, length: 2 },
                    BucketSpan { offset: -1, length: 1 },
                ],
                ..good.clone()
            },
            "offset",
        ),
        (Histogram { custom_values: vec![1.0], ..good.clone() }, "custom bounds"),
        (Histogram { schema: model::CUSTOM_BUCKETS_SCHEMA, ..good.clone() }, "offset"),
        (
            Histogram { schema: model::CUSTOM_BUCKETS_SCHEMA, zero_threshold: 1.0, ..Histogram::default() },
            "custom buckets",
        ),
        (
            Histogram { positive_spans: vec![BucketSpan { offset: 0, length: u32::MAX }], ..good.clone() },
            "need 4294967295 buckets",
        ),
    ] {
        let (decoded, rejections) = decode(
            &request(vec![with_histogram(bad), series(&[("__name__", "good")], &[(1.0, NOW)])]),
            Version::V1,
        );
        assert_eq!(decoded.unwrap().samples, 1);
        assert!(rejections.text().contains(expected), "{expected}: {}", rejections.text());
    }
    decoded(vec![with_histogram(Histogram {
        count: Some(histogram::Count::CountInt(9)),
        sum: f64::NAN,
        ..good
    })]);
}

#[test]
fn custom_bounds_are_validated() {
    let custom = |bounds: &[f64], length: u32| Histogram {
        schema: model::CUSTOM_BUCKETS_SCHEMA,
        positive_spans: vec![BucketSpan { offset: 0, length }],
        positive_deltas: vec![0; length as usize],
        custom_values: bounds.to_vec(),
        timestamp: NOW,
        ..Histogram::default()
    };
    for bad in
        [custom(&[1.0, 1.0], 1), custom(&[1.0, f64::INFINITY], 1), custom(&[f64::NAN], 1), custom(&[1.0], 3)]
    {
        let (_, rejections) = decode(&request(vec![with_histogram(bad.clone())]), Version::V1);
        assert!(rejections.text().contains("bounds must be finite"), "{bad:?}");
    }
    decoded(vec![with_histogram(custom(&[f64::NEG_INFINITY, 1.0], 3))]);
}

fn exemplar(trace: &str, timestamp: i64) -> Exemplar {
    Exemplar { labels: vec![label("trace_id", trace)], value: 0.5, timestamp }
}

#[test]
fn exemplars_attach_to_last_sample_of_series() {
    let mut with_exemplars = series(&[("__name__", "m")], &[(1.0, NOW), (2.0, NOW + 1)]);
    with_exemplars.exemplars = vec![exemplar("abc", NOW), exemplar("def", 0)];
    let decoded = decoded(vec![with_exemplars]);
    assert_eq!((decoded.exemplars, decoded.dropped_exemplars), (2, 0));
    let details = decoded.batches[0].details.clone().unwrap();
    let exemplars: Vec<_> =
        details.exemplars(1).iter().map(|(_, e)| (e.labels.get("trace_id").unwrap(), e.timestamp)).collect();
    assert_eq!(exemplars, [("abc", Some(NOW)), ("def", None)]);
}

#[test]
fn separately_sent_exemplars_attach_to_their_sample() {
    // Prometheus sends them in a separate message with the same labels, before or after the sample.
    let exemplar_only = |name: &str| TimeSeries {
        labels: vec![label("__name__", name)],
        exemplars: vec![exemplar(name, NOW)],
        ..TimeSeries::default()
    };
    let sample = |name: &str| series(&[("__name__", name)], &[(1.0, NOW)]);
    let decoded = decoded(vec![
        exemplar_only("a"),
        sample("a"),
        sample("b"),
        exemplar_only("b"),
        exemplar_only("nowhere"),
    ]);
    assert_eq!((decoded.samples, decoded.exemplars, decoded.dropped_exemplars), (2, 3, 0));
    for batch in &decoded.batches {
        for (row, exemplar) in &batch.details.as_ref().unwrap().exemplars {
            let series = batch.layout.iter().nth(*row as usize).unwrap();
            assert_eq!(exemplar.labels.get("trace_id"), Some(series.metric_name()));
        }
    }
}

#[test]
fn invalid_exemplars_are_dropped_and_counted() {
    let mut with_exemplars = series(&[("__name__", "m")], &[(1.0, NOW)]);
    with_exemplars.exemplars = vec![
        exemplar(&"x".repeat(121), NOW),
        exemplar(&"x".repeat(120), NOW),
        exemplar("a", NOW + MAX_AHEAD_MS + 1),
    ];
    let decoded = decoded(vec![with_exemplars]);
    assert_eq!((decoded.exemplars, decoded.dropped_exemplars), (1, 2));
}

#[test]
fn details_of_rejected_series_are_dropped() {
    let mut bad = with_histogram(native());
    bad.labels.clear();
    bad.exemplars = vec![exemplar("a", NOW)];
    let (decoded, rejections) = decode(&request(vec![bad, with_histogram(native())]), Version::V1);
    let decoded = decoded.unwrap();
    assert_eq!(
        (decoded.samples, decoded.histograms, decoded.exemplars, decoded.dropped_exemplars),
        (0, 1, 0, 1)
    );
    assert_eq!(rejections.invalid_samples, 1);
}

#[test]
fn exemplars_without_sample_get_one_row_per_series() {
    let exemplar_only = |labels: &[(&str, &str)], trace: &str| TimeSeries {
        exemplars: vec![exemplar(trace, NOW - 5)],
        ..series(labels, &[])
    };
    let (a, b) =
        ([("__name__", "m"), ("job", "j"), ("le", "1")], [("__name__", "m"), ("job", "j"), ("le", "2")]);
    let too_long = "x".repeat(200);
    let all = vec![
        exemplar_only(&a, "1"),
        exemplar_only(&b, "2"),
        exemplar_only(&a, "3"),
        exemplar_only(&b, &too_long),
        exemplar_only(&a[1..], "4"),
    ];
    let (decoded, rejections) = decode(&request(all), Version::V1);
    let decoded = decoded.unwrap();
    assert_eq!((decoded.samples, decoded.exemplars, decoded.dropped_exemplars), (0, 3, 2));
    assert!(rejections.text().contains("missing metric name"), "{}", rejections.text());
    let [batch] = &decoded.batches[..] else { panic!("{:?}", decoded.batches) };
    assert!(batch.is_exemplars_only() && batch.len() == 2 && batch.timestamp == NOW - 5);
    for (row, series) in (0..).zip(batch.layout.iter()) {
        let exemplars = batch.details.as_ref().unwrap().exemplars(row);
        let traces: String = exemplars
            .iter()
            .filter_map(|(_, exemplar_entry)| exemplar_entry.labels.get("trace_id"))
            .collect();
        assert_eq!(traces, if series.get("le") == Some("1") { "13" } else { "2" });
    }
}
