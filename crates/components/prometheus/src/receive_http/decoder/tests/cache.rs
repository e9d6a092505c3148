//! Tests that repeated series, and only those, hit the cache.

use super::messages::{Sample as Sample2, Symbols, TimeSeries as TimeSeries2};
use super::*;

/// Builds a request with the series `from..to` of a target.
fn push(from: usize, to: usize, value: f64) -> WriteRequest {
    let make_series = |n: usize| {
        let path = format!("/p{n}");
        series(
            &[("__name__", "http_requests_total"), ("instance", "i:1"), ("job", "j"), ("path", &path)],
            &[(value, NOW)],
        )
    };
    request((from..to).map(make_series).collect())
}

fn chunk_ids(decoded: &DecodedRequest) -> Vec<u64> {
    decoded.batches.iter().flat_map(|batch| batch.layout.chunks().iter().map(|chunk| chunk.id())).collect()
}

#[test]
fn repeated_series_share_chunks_from_third_push() {
    let decoder = new_decoder();
    let pushes: Vec<DecodedRequest> =
        (0..4).map(|n| decode_with(&decoder, &push(0, 2000, f64::from(n)), Version::V1).0.unwrap()).collect();
    assert_eq!(chunk_ids(&pushes[2]), chunk_ids(&pushes[3]));
    assert!(std::sync::Arc::ptr_eq(&pushes[2].batches[0].layout, &pushes[3].batches[0].layout));
    assert!(pushes[3].batches[0].values.iter().all(|value| *value == 3.0));
    assert_eq!(decoder.stats().cached, 4000);
    let series: usize = pushes[3].batches.iter().map(|batch| batch.len()).sum();
    assert_eq!(series, 2000);
}

#[test]
fn shifted_request_finds_cached_chunks() {
    let decoder = new_decoder();
    for _ in 0..2 {
        decode_with(&decoder, &push(0, 20_000, 1.0), Version::V1).0.unwrap();
    }
    let before = decoder.stats();
    let decoded = decode_with(&decoder, &push(5_000, 15_000, 2.0), Version::V1).0.unwrap();
    let cached = decoder.stats().cached - before.cached;
    // Chunk boundaries realign at a random point, after a few hundred series on average.
    assert!(cached > 5_000, "{cached}");
    let labels: Vec<String> =
        decoded.batches[0].layout.iter().map(|series| series.get("path").unwrap().to_owned()).collect();
    assert!(
        labels.iter().map(String::as_str).eq((5_000..15_000)
            .map(|n| format!("/p{n}"))
            .collect::<Vec<_>>()
            .iter()
            .map(String::as_str))
    );
}

#[test]
fn rejected_series_does_not_shift_other_values() {
    let decoder = new_decoder();
    for value in 0..4 {
        let mut request = push(0, 300, f64::from(value));
        request.timeseries[70].labels.remove(0);
        let (decoded, rejections) = decode_with(&decoder, &request, Version::V1);
        assert_eq!(rejections.invalid_samples, 1);
        let decoded = decoded.unwrap();
        assert_eq!(decoded.samples, 299);
        for batch in &decoded.batches {
            assert!(batch.values.iter().all(|v| *v == f64::from(value)));
            assert!(batch.layout.iter().all(|series| series.get("path") != Some("/p70")));
            assert_eq!(batch.layout.len(), batch.len());
        }
    }
}

#[test]
fn labels_differing_in_one_byte_are_distinct() {
    let decoder = new_decoder();
    for _ in 0..3 {
        decode_with(&decoder, &push(0, 100, 1.0), Version::V1).0.unwrap();
    }
    let mut other = push(0, 100, 1.0);
    other.timeseries[50].labels[3].value = "/q50".into();
    let decoded = decode_with(&decoder, &other, Version::V1).0.unwrap();
    let paths: Vec<&str> =
        decoded.batches[0].layout.iter().map(|series| series.get("path").unwrap()).collect();
    assert_eq!((paths[50], paths[51]), ("/q50", "/p51"));
}

#[test]
fn idle_series_are_evicted() {
    let decoder = new_decoder();
    for _ in 0..3 {
        decode_with(&decoder, &push(0, 1000, 1.0), Version::V1).0.unwrap();
    }
    assert!(decoder.stats().bytes > 0);
    let now = Instant::now();
    decoder.sweep(now);
    decoder.sweep(now + MAX_IDLE);
    assert_eq!(decoder.stats().bytes, 0);
}

#[test]
fn symbol_order_does_not_change_series_identity() {
    let decoder = new_decoder();
    let push = |unused_symbols: usize| {
        let mut symbols = Symbols::default();
        for n in 0..unused_symbols {
            symbols.intern(&format!("decoy{n}"));
        }
        let make_series = |n: usize| {
            let path = format!("/p{n}");
            let labels_refs = symbols.labels(&[("__name__", "m"), ("instance", "i"), ("path", &path)]);
            TimeSeries2 {
                labels_refs,
                samples: vec![Sample2 { value: 1.0, timestamp: NOW, start_timestamp: 0 }],
                ..TimeSeries2::default()
            }
        };
        let all = (0..200).map(make_series).collect();
        symbols.request(all)
    };
    let ids: Vec<_> = (0..4)
        .map(|unused_symbols| {
            chunk_ids(&decode_with(&decoder, &push(unused_symbols), Version::V2).0.unwrap())
        })
        .collect();
    assert_eq!(ids[2], ids[3]);
    assert_ne!(ids[0], ids[2], "chunks are cached on their second occurrence");
}

#[test]
fn cached_series_with_multiple_samples_keeps_order() {
    let decoder = new_decoder();
    for round in 0..4 {
        let samples: Vec<(f64, i64)> =
            (0..3).map(|n| (f64::from(n), NOW + i64::from(10 * round + n))).collect();
        let message = request(vec![
            series(&[("__name__", "m")], &samples),
            series(&[("__name__", "m"), ("a", "1")], &samples),
        ]);
        let decoded = decode_with(&decoder, &message, Version::V1).0.unwrap();
        let batch = &decoded.batches[0];
        assert_eq!(*batch.values, [0.0, 1.0, 2.0, 0.0, 1.0, 2.0]);
        let with_a: Vec<bool> = batch.layout.iter().map(|series| series.get("a").is_some()).collect();
        assert_eq!(with_a, [false, false, false, true, true, true]);
    }
}
