//! Remote write 2.0.

use super::messages::{Exemplar, Histogram, Metadata, Request, Sample, Symbols, TimeSeries, histogram};
use super::*;
use model::MetricType;

fn sample(value: f64, timestamp: i64) -> Sample {
    Sample { value, timestamp, start_timestamp: 0 }
}

fn make_series(symbols: &mut Symbols, labels: &[(&str, &str)], samples: Vec<Sample>) -> TimeSeries {
    TimeSeries { labels_refs: symbols.labels(labels), samples, ..TimeSeries::default() }
}

fn decode_valid_with(decoder: &RequestDecoder, request: &Request) -> DecodedRequest {
    let (decoded, rejections) = decode_with(decoder, request, Version::V2);
    assert_eq!(rejections.count, 0, "{}", rejections.text());
    decoded.unwrap()
}

fn decoded(request: &Request) -> DecodedRequest {
    decode_valid_with(&new_decoder(), request)
}

#[test]
fn symbols_become_labels_and_start_times_are_kept() {
    let mut symbols = Symbols::default();
    let first =
        make_series(&mut symbols, &[("job", "j"), ("__name__", "m"), ("empty", "")], vec![sample(1.0, NOW)]);
    let second = make_series(
        &mut symbols,
        &[("__name__", "c"), ("job", "j")],
        vec![sample(2.0, NOW), Sample { value: 3.0, timestamp: NOW + 1, start_timestamp: NOW - 9 }],
    );
    let decoded = decoded(&symbols.request(vec![first, second]));
    let expected = [
        "{__name__=\"c\", job=\"j\"} 2 0",
        "{__name__=\"c\", job=\"j\"} 3 1",
        "{__name__=\"m\", job=\"j\"} 1 0",
    ];
    assert_eq!(sorted_lines(&decoded.batches), expected);
    let starts: Vec<i64> = decoded
        .batches
        .iter()
        .filter_map(|b| b.details.as_ref())
        .flat_map(|d| d.created.iter().map(|c| c.1))
        .collect();
    assert_eq!(starts, [NOW - 9]);
}

#[test]
fn routing_is_the_same_in_both_versions() {
    let labels = [("__name__", "m"), ("instance", "10.0.0.7:9100"), ("job", "node")];
    let mut symbols = Symbols::default();
    let second = make_series(&mut symbols, &labels, vec![sample(1.0, NOW)]);
    let second = decoded(&symbols.request(vec![second]));
    let (first, _) = decode(&request(vec![series(&labels, &[(1.0, NOW)])]), Version::V1);
    assert_eq!(first.unwrap().batches[0].source, second.batches[0].source);
}

#[test]
fn unpacked_references_and_trailing_symbols_are_accepted() {
    // Series: labels_refs 1, 2 one by one; a sample without fields (0 at 0). Then symbols "", "__name__",
    // "m".
    let bytes = [
        0x2a, 6, 0x08, 1, 0x08, 2, 0x12, 0, // timeseries
        0x22, 0, 0x22, 8, b'_', b'_', b'n', b'a', b'm', b'e', b'_', b'_', 0x22, 1, b'm',
    ];
    let decoded =
        new_decoder().decode_uncompressed(&bytes, Version::V2, NOW, &mut Rejections::default()).unwrap();
    assert_eq!(lines(&decoded.batches), [format!("{{__name__=\"m\"}} 0 {}", -NOW)]);
}

fn decode_with_metadata(append_metadata: bool, type_and_unit_labels: bool) -> DecodedRequest {
    let mut symbols = Symbols::default();
    let (help_ref, unit_ref) = (symbols.intern("How long."), symbols.intern("seconds"));
    let mut all = Vec::new();
    for name in ["t_seconds_bucket", "t_seconds_count"] {
        let mut series =
            make_series(&mut symbols, &[("__name__", name), ("__type__", "mine")], vec![sample(1.0, NOW)]);
        series.metadata = Some(Metadata { r#type: 3, help_ref, unit_ref });
        all.push(series);
    }
    all.push(make_series(
        &mut symbols,
        &[("__name__", "plain"), ("__type__", "kept")],
        vec![sample(1.0, NOW)],
    ));
    decode_valid_with(
        &RequestDecoder::new(Options { append_metadata, type_and_unit_labels }),
        &symbols.request(all),
    )
}

fn metadata_of(decoded: &DecodedRequest) -> Vec<Option<(String, MetricType, String, String)>> {
    let series = decoded.batches.iter().flat_map(|batch| batch.layout.iter());
    let mut all: Vec<_> = series
        .map(|series| {
            (
                series.metric_name().to_owned(),
                series
                    .metadata()
                    .map(|m| (m.family.to_string(), m.kind, m.help.to_string(), m.unit.to_string())),
            )
        })
        .collect();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all.into_iter().map(|(_, metadata)| metadata).collect()
}

#[test]
fn metadata_is_forwarded_only_when_enabled() {
    assert_eq!(metadata_of(&decode_with_metadata(false, false)), [None, None, None]);
    let family =
        Some(("t_seconds".to_owned(), MetricType::Histogram, "How long.".to_owned(), "seconds".to_owned()));
    assert_eq!(metadata_of(&decode_with_metadata(true, false)), [None, family.clone(), family]);
}

#[test]
fn type_and_unit_metadata_override_labels() {
    let decoded = decode_with_metadata(false, true);
    assert_eq!(
        sorted_lines(&decoded.batches),
        [
            "{__name__=\"plain\", __type__=\"kept\"} 1 0",
            "{__name__=\"t_seconds_bucket\", __type__=\"histogram\", __unit__=\"seconds\"} 1 0",
            "{__name__=\"t_seconds_count\", __type__=\"histogram\", __unit__=\"seconds\"} 1 0",
        ]
    );
    assert_eq!(metadata_of(&decoded), [None, None, None]);
}

#[test]
fn changed_metadata_bypasses_cache() {
    let decoder = RequestDecoder::new(Options { append_metadata: true, type_and_unit_labels: false });
    let with_help = |help: &str| {
        let mut symbols = Symbols::default();
        let help_ref = symbols.intern(help);
        let mut series = make_series(&mut symbols, &[("__name__", "m")], vec![sample(1.0, NOW)]);
        series.metadata = Some(Metadata { r#type: 2, help_ref, unit_ref: 0 });
        let decoded = decode_valid_with(&decoder, &symbols.request(vec![series]));
        metadata_of(&decoded)[0].clone().unwrap().2
    };
    for help in ["old", "old", "old", "new", "old"] {
        assert_eq!(with_help(help), help);
    }
}

#[test]
fn histograms_and_exemplars_are_decoded() {
    let mut symbols = Symbols::default();
    let labels_refs = symbols.labels(&[("trace_id", "abc")]);
    let native = Histogram {
        count: Some(histogram::Count::CountInt(1)),
        zero_count: Some(histogram::ZeroCount::ZeroCountInt(1)),
        sum: 0.0,
        timestamp: NOW,
        ..Histogram::default()
    };
    let series = TimeSeries {
        labels_refs: symbols.labels(&[("__name__", "h")]),
        histograms: vec![native],
        exemplars: vec![Exemplar { labels_refs, value: 4.0, timestamp: NOW }],
        ..TimeSeries::default()
    };
    let decoded = decoded(&symbols.request(vec![series]));
    assert_eq!((decoded.samples, decoded.histograms, decoded.exemplars), (0, 1, 1));
    let details = decoded.batches[0].details.clone().unwrap();
    assert!(details.histogram(0).is_some());
    assert_eq!(details.exemplars(0)[0].1.labels.get("trace_id"), Some("abc"));
}

#[test]
fn invalid_series_does_not_affect_others() {
    let mut symbols = Symbols::default();
    let good = make_series(&mut symbols, &[("__name__", "good")], vec![sample(1.0, NOW)]);
    let name_refs = good.labels_refs.clone();
    let bad = |change: &dyn Fn(&mut TimeSeries)| {
        let mut series = TimeSeries {
            labels_refs: name_refs.clone(),
            samples: vec![sample(2.0, NOW)],
            ..TimeSeries::default()
        };
        change(&mut series);
        series
    };
    let cases: Vec<(TimeSeries, &str)> = vec![
        (bad(&|s| s.labels_refs.push(0)), "has no value"),
        (bad(&|s| s.labels_refs = vec![1, 99]), "symbols 1 and 99"),
        (bad(&|s| s.labels_refs.clear()), "missing metric name"),
        (bad(&|s| s.labels_refs.extend(name_refs.clone())), "duplicate label"),
        (bad(&|s| s.metadata = Some(Metadata { r#type: 1, help_ref: 77, unit_ref: 0 })), "symbols 77"),
        (bad(&|s| s.samples.clear()), "at least one sample"),
        (bad(&|s| s.samples = vec![sample(1.0, NOW + MAX_AHEAD_MS + 1)]), "too far in the future"),
        (
            bad(&|s| {
                (s.samples, s.histograms) = (vec![], vec![Histogram { schema: 99, ..Histogram::default() }])
            }),
            "got 99",
        ),
    ];
    for (series, expected) in &cases {
        let request = Request {
            symbols: vec![String::new(), "__name__".into(), "good".into()],
            timeseries: vec![series.clone(), good.clone()],
        };
        let (decoded, rejections) = decode(&request, Version::V2);
        assert_eq!(lines(&decoded.unwrap().batches), ["{__name__=\"good\"} 1 0"], "{expected}");
        assert!(rejections.text().contains(expected), "{expected}: {}", rejections.text());
    }
    let all = cases.into_iter().map(|(series, _)| series).chain(vec![good; 20]).collect();
    let request = Request { symbols: vec![String::new(), "__name__".into(), "good".into()], timeseries: all };
    let (decoded, _) = decode(&request, Version::V2);
    assert_eq!(decoded.unwrap().samples, 20);
}

#[test]
fn exemplar_is_accepted_with_or_without_sample() {
    let mut symbols = Symbols::default();
    let labels_refs = symbols.labels(&[("trace_id", "abc")]);
    let exemplar_only = |symbols: &mut Symbols, name: &str| TimeSeries {
        labels_refs: symbols.labels(&[("__name__", name)]),
        exemplars: vec![Exemplar { labels_refs: labels_refs.clone(), value: 4.0, timestamp: NOW }],
        ..TimeSeries::default()
    };
    let all = vec![
        exemplar_only(&mut symbols, "a"),
        make_series(&mut symbols, &[("__name__", "a")], vec![sample(1.0, NOW)]),
        exemplar_only(&mut symbols, "b"),
    ];
    let (decoded, rejections) = decode(&symbols.request(all), Version::V2);
    let decoded = decoded.unwrap();
    assert_eq!((decoded.samples, decoded.exemplars, rejections.count), (1, 2, 0));
    assert_eq!(decoded.batches.iter().map(Batch::is_exemplars_only).collect::<Vec<_>>(), [false, true]);
}

#[test]
fn response_lists_some_rejections_and_counts_the_rest() {
    let mut symbols = Symbols::default();
    let bad = (0..1000).map(|_| make_series(&mut symbols, &[("a", "1")], vec![sample(1.0, NOW)])).collect();
    let (_, rejections) = decode(&symbols.request(bad), Version::V2);
    let text = rejections.text();
    assert!(text.ends_with("and 990 more") && text.len() < 2000, "{text}");
    assert_eq!((rejections.count, rejections.invalid_samples), (1000, 1000));
}

#[test]
fn v1_message_decodes_as_empty_v2_request() {
    let message = request(vec![series(&[("__name__", "m")], &[(1.0, NOW)])]);
    let (decoded, rejections) = decode(&message, Version::V2);
    assert!(
        decoded.unwrap().batches.is_empty() && rejections.count == 0,
        "the versions use distinct field numbers"
    );
}
