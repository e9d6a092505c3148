//! Tests that hostile input is rejected before memory is allocated, and never causes a panic.

use proptest::prelude::*;
use proto::prometheus::Histogram;

use super::messages::{Histogram as Histogram2, Sample as Sample2, Symbols, TimeSeries as TimeSeries2};
use super::*;

fn rejected(body: &[u8], version: Version) -> String {
    new_decoder().decode(body, Compression::Snappy, version, NOW, &mut Rejections::default()).unwrap_err().0
}

fn decode_plain(request: &[u8], version: Version) -> Result<DecodedRequest, InvalidRequest> {
    new_decoder().decode_uncompressed(request, version, NOW, &mut Rejections::default())
}

#[test]
fn oversized_snappy_block_is_rejected_by_declared_size() {
    let mut body = Vec::new();
    let mut len = MAX_REQUEST_BYTES as u64 + 1;
    while len >= 0x80 {
        body.push(len as u8 | 0x80);
        len >>= 7;
    }
    body.push(len as u8);
    assert!(rejected(&body, Version::V1).contains("exceeds the 33554432 bytes limit"));
    assert!(rejected(&[0xff; 10], Version::V1).contains("invalid snappy block"));
    assert!(rejected(&[], Version::V1).contains("invalid snappy block"));
    assert!(rejected(b"garbage that is no snappy at all", Version::V2).contains("invalid snappy block"));
}

#[test]
fn snappy_bomb_buffer_is_not_retained() {
    let bomb = snap::raw::Encoder::new().compress_vec(&vec![0; MAX_REQUEST_BYTES]).unwrap();
    assert!(bomb.len() < MAX_REQUEST_BYTES / 16);
    let decoder = new_decoder();
    assert!(
        decoder.decode(&bomb, Compression::Snappy, Version::V1, NOW, &mut Rejections::default()).is_err()
    );
    assert!(
        decoder
            .idle_buffers
            .lock()
            .iter()
            .all(|buffers| buffers.decompressed.capacity() <= MAX_RETAINED_BYTES),
        "the oversized buffer is freed"
    );
}

#[test]
fn zstd_output_is_bounded() {
    let mut rejections = Rejections::default();
    let bomb = zstd::bulk::compress(&vec![0; MAX_REQUEST_BYTES + 1], 1).unwrap();
    assert!(bomb.len() < 10_000);
    let error =
        new_decoder().decode(&bomb, Compression::Zstd, Version::V1, NOW, &mut rejections).unwrap_err().0;
    assert!(error.contains("exceeds the 33554432 bytes limit"), "{error}");
    let whole =
        zstd::bulk::compress(&request(vec![series(&[("__name__", "m")], &[(1.0, NOW)])]).encode_to_vec(), 1)
            .unwrap();
    assert_eq!(
        new_decoder().decode(&whole, Compression::Zstd, Version::V1, NOW, &mut rejections).unwrap().samples,
        1
    );
    for broken in [&whole[..whole.len() - 1], b"garbage", &[]] {
        assert!(
            new_decoder().decode(broken, Compression::Zstd, Version::V1, NOW, &mut rejections).is_err(),
            "{broken:?}"
        );
    }
}

/// Encodes `count` repetitions of a field that holds `message`.
fn repeated(tag: u8, message: &[u8], count: usize) -> Vec<u8> {
    let mut encoded = vec![tag, message.len() as u8];
    encoded.extend(message);
    encoded.repeat(count)
}

fn message(tag: u8, content: Vec<u8>) -> Vec<u8> {
    let mut bytes = vec![tag];
    let mut len = content.len();
    while len >= 0x80 {
        bytes.push(len as u8 | 0x80);
        len >>= 7;
    }
    bytes.push(len as u8);
    bytes.extend(content);
    bytes
}

#[test]
fn sample_count_is_bounded() {
    let name = TimeSeries { labels: vec![label("__name__", "m")], ..TimeSeries::default() }.encode_to_vec();
    let samples = |count| message(0x0a, [name.clone(), repeated(0x12, &[], count)].concat());
    assert_eq!(decode_plain(&samples(10_000), Version::V1).unwrap().samples, 10_000);
    assert!(
        decode_plain(&samples(parsed::MAX_ROWS + 1), Version::V1).unwrap_err().0.contains("1048576 samples")
    );
}

#[test]
fn total_label_count_is_bounded() {
    let names: Vec<String> = (0..20_000).map(|n| format!("n{n}")).collect();

    // The runs of a longer series could repeat, and would then share a chunk that counts only once.
    let wide_series = |metric: &String| {
        let labels = names.iter().map(|name| (name.as_str(), "v")).chain([("__name__", metric.as_str())]);
        series(&labels.collect::<Vec<_>>(), &[(1.0, NOW); 32])
    };
    let wide = |count: usize| request(names[..count].iter().map(wide_series).collect());

    assert_eq!(decode(&wide(1), Version::V1).0.unwrap().samples, 32);
    let error = decode(&wide(14), Version::V1).0.map(|decoded| decoded.samples).unwrap_err().0;
    assert!(error.contains("8388608 labels"), "{error}");
}

#[test]
fn series_with_many_samples_reuses_chunks() {
    let decoder = new_decoder();
    let long = series(&[("__name__", "m")], &vec![(1.0, NOW); 50_000]);
    assert_eq!(decode_with(&decoder, &request(vec![long]), Version::V1).0.unwrap().samples, 50_000);
    assert!(decoder.stats().cached > 40_000);
}

#[test]
fn unnamed_series_is_decoded_only_once() {
    // Reading it once for each chunk would take minutes.
    let encoded = message(0x0a, repeated(0x12, &[], 1 << 20));
    let mut rejections = Rejections::default();
    assert!(
        new_decoder()
            .decode_uncompressed(&encoded, Version::V1, NOW, &mut rejections)
            .unwrap()
            .batches
            .is_empty()
    );
    assert_eq!(rejections.invalid_samples, 1 << 20);
}

#[test]
fn histograms_and_exemplars_are_bounded_in_memory() {
    let histograms = message(0x0a, repeated(0x22, &[], 600_000));
    assert!(decode_plain(&histograms, Version::V1).unwrap_err().0.contains("64 MiB"));
    let exemplars = message(0x0a, repeated(0x1a, &[], 2 << 20));
    assert!(decode_plain(&exemplars, Version::V1).unwrap_err().0.contains("64 MiB"));
    let deltas = message(0x0a, message(0x22, message(0x62, vec![0; 9 << 20])));
    assert!(decode_plain(&deltas, Version::V1).unwrap_err().0.contains("64 MiB"));
}

#[test]
fn symbols_and_empty_series_are_bounded() {
    assert!(
        decode_plain(&repeated(0x22, &[], (1 << 20) + 1), Version::V2)
            .unwrap_err()
            .0
            .contains("1048576 symbols")
    );
    let empty = repeated(0x2a, &[], 1 << 20);
    let mut rejections = Rejections::default();
    new_decoder().decode_uncompressed(&empty, Version::V2, NOW, &mut rejections).unwrap();
    assert_eq!(rejections.count, 1 << 20);
    assert!(rejections.text().len() < 4096);
}

#[test]
fn references_to_a_long_symbol_are_bounded() {
    let mut symbols = Symbols::default();
    let long = "v".repeat(4 << 20);
    let sample = Sample2 { value: 1.0, timestamp: NOW, start_timestamp: 0 };
    let encoded = TimeSeries2 {
        labels_refs: symbols.labels(&[("__name__", "m"), ("a", long.as_str())]),
        samples: vec![sample],
        ..TimeSeries2::default()
    };
    let bytes = symbols.request(vec![encoded; 300]).encode_to_vec();
    assert!(decode_plain(&bytes, Version::V2).unwrap_err().0.contains("more than 1024 MiB of symbols"));
    let small = memory::Budget::new(256 << 20);
    assert_eq!(crate::receive_http::decoder::v2::max_referenced_bytes(&small), 64 << 20);
}

#[test]
fn series_with_too_many_labels_is_rejected() {
    let labels = repeated(0x0a, &[], 1 << 18);
    let encoded = message(0x0a, [labels, vec![0x12, 0]].concat());
    let mut rejections = Rejections::default();
    let decoded = new_decoder().decode_uncompressed(&encoded, Version::V1, NOW, &mut rejections).unwrap();
    assert!(decoded.batches.is_empty());
    assert!(rejections.text().contains("more than 32767 labels"), "{}", rejections.text());
}

#[test]
fn truncated_request_fails_unless_at_series_boundary() {
    let mut full_series = series(&[("__name__", "m"), ("job", "j")], &[(1.0, NOW)]);
    full_series.histograms = vec![Histogram { timestamp: NOW, ..Histogram::default() }];
    full_series.exemplars =
        vec![proto::prometheus::Exemplar { labels: vec![label("t", "1")], value: 1.0, timestamp: NOW }];
    let bytes = request(vec![full_series.clone(), full_series]).encode_to_vec();
    let half = bytes.len() / 2;
    for end in 0..bytes.len() {
        assert_eq!(decode_plain(&bytes[..end], Version::V1).is_ok(), end == 0 || end == half, "cut at {end}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300), is_v2 in any::<bool>()) {
        let version = if is_v2 { Version::V2 } else { Version::V1 };
        let _ = decode_plain(&bytes, version);
        for compression in [Compression::Snappy, Compression::Zstd] {
            let _ = new_decoder().decode(&bytes, compression, version, NOW, &mut Rejections::default());
        }
    }

    #[test]
    fn corrupted_requests_do_not_panic(index in any::<prop::sample::Index>(), to in any::<u8>(), is_v2 in any::<bool>()) {
        let mut bytes = if is_v2 {
            let mut symbols = Symbols::default();
            let sample = Sample2 { value: 1.0, timestamp: NOW, start_timestamp: 5 };
            let native = Histogram2 { positive_deltas: vec![1, 2], ..Histogram2::default() };
            let encoded = TimeSeries2 { labels_refs: symbols.labels(&[("__name__", "m")]), samples: vec![sample], histograms: vec![native], ..TimeSeries2::default() };
            symbols.request(vec![encoded.clone(), encoded]).encode_to_vec()
        } else {
            request(vec![series(&[("__name__", "m"), ("instance", "i")], &[(1.0, NOW), (2.0, NOW)])]).encode_to_vec()
        };
        let index = index.index(bytes.len());
        bytes[index] = to;
        if let Ok(decoded) = decode_plain(&bytes, if is_v2 { Version::V2 } else { Version::V1 }) {
            for batch in decoded.batches {
                prop_assert_eq!(batch.layout.len(), batch.len());
            }
        }
    }

    #[test]
    fn requests_round_trip(values in proptest::collection::vec((0_u8..5, 0_u8..5, -1e9..1e9_f64, 0_i64..1000), 0..200)) {
        let all = values.iter().map(|(instance, name, value, time)| {
            let (instance, name) = (format!("i{instance}"), format!("m{name}"));
            series(&[("__name__", &name), ("instance", &instance)], &[(*value, NOW + time)])
        });
        let message = request(all.collect());
        let decoder = new_decoder();
        let expected = sorted_lines(&decode_with(&decoder, &message, Version::V1).0.unwrap().batches);
        let mut written: Vec<String> = message.timeseries.iter().map(|series| {
            format!("{{__name__={:?}, instance={:?}}} {} {}", series.labels[0].value, series.labels[1].value, series.samples[0].value, series.samples[0].timestamp - NOW)
        }).collect();
        written.sort();
        prop_assert_eq!(&expected, &written);
        for _ in 0..2 {
            prop_assert_eq!(&sorted_lines(&decode_with(&decoder, &message, Version::V1).0.unwrap().batches), &written, "cached chunks give the same result");
        }
    }
}

#[test]
fn corrupt_series_is_skipped_with_its_parsed_samples() {
    let mut symbols = Symbols::default();
    let v1_series =
        ["a", "corrupt", "b"].map(|name| series(&[("__name__", name)], &[(1.0, NOW)]).encode_to_vec());
    let v2_series = ["a", "corrupt", "b"].map(|name| {
        let labels_refs = symbols.labels(&[("__name__", name)]);
        let samples = vec![Sample2 { value: 1.0, timestamp: NOW, start_timestamp: 5 }];
        TimeSeries2 { labels_refs, samples, ..TimeSeries2::default() }.encode_to_vec()
    });
    let symbol_table = symbols.request(Vec::new()).encode_to_vec();

    for (version, field, mut messages, mut bytes) in
        [(Version::V1, 1, v1_series, Vec::new()), (Version::V2, 5, v2_series, symbol_table)]
    {
        // A second sample, which is longer than its series.
        messages[1].extend([0x12, 0x7f]);
        for message in &messages {
            proto::write::bytes(field, message, &mut bytes);
        }

        let mut rejections = Rejections::default();
        let decoded = new_decoder().decode_uncompressed(&bytes, version, NOW, &mut rejections).unwrap();

        assert_eq!(sorted_lines(&decoded.batches), ["{__name__=\"a\"} 1 0", "{__name__=\"b\"} 1 0"]);
        assert_eq!((rejections.count, rejections.samples), (1, 1));
        assert!(rejections.text().starts_with("malformed time series"), "{}", rejections.text());
    }
}
