//! Tests that records round-trip and that malformed records are rejected.

use model::{Counts, Details, Exemplar, Histogram, LayoutBuilder, ResetHint, Span};
use proptest::prelude::*;

use super::*;

fn layout(series: &[Vec<(String, String)>]) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for labels in series {
        builder.push(labels.iter().map(|(name, value)| (name.as_str(), value.as_str()))).unwrap();
    }
    Arc::new(builder.finish())
}

/// Builds a layout whose series cycle through `families`. Zero means no metadata.
fn layout_with(series: &[Vec<(String, String)>], families: &[usize]) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for (labels, family) in series.iter().zip(families.iter().cycle()) {
        let metadata = (*family > 0).then(|| {
            let kind = TYPES[family % TYPES.len()];
            Metadata {
                family: format!("f{family}").into(),
                kind,
                help: "what \"it\" is".into(),
                unit: "s".into(),
            }
            .shared()
        });
        builder
            .push_with_metadata(
                labels.iter().map(|(name, value)| (name.as_str(), value.as_str())),
                metadata.as_ref(),
            )
            .unwrap();
    }
    Arc::new(builder.finish())
}

fn any_counts() -> impl Strategy<Value = Counts> {
    let integer = (
        any::<u64>(),
        any::<u64>(),
        prop::collection::vec(any::<i64>(), 0..6),
        prop::collection::vec(any::<i64>(), 0..6),
    );
    let float =
        (0.0..1e9, 0.0..1e9, prop::collection::vec(0.0..1e9, 0..6), prop::collection::vec(0.0..1e9, 0..6));
    prop_oneof![
        integer.prop_map(|(count, zero_count, positive, negative)| Counts::Integer {
            count,
            zero_count,
            positive: positive.into(),
            negative: negative.into()
        }),
        float.prop_map(|(count, zero_count, positive, negative)| Counts::Float {
            count,
            zero_count,
            positive: positive.into(),
            negative: negative.into()
        }),
    ]
}

fn any_spans() -> impl Strategy<Value = Box<[Span]>> {
    prop::collection::vec(
        (any::<i32>(), any::<u32>()).prop_map(|(offset, length)| Span { offset, length }),
        0..4,
    )
    .prop_map(Into::into)
}

fn any_histogram() -> impl Strategy<Value = Histogram> {
    let hint =
        prop::sample::select(vec![ResetHint::Unknown, ResetHint::Yes, ResetHint::No, ResetHint::Gauge]);
    let bounds = prop::collection::vec(-1e9..1e9, 0..4);
    (-53_i32..9, -1e9..1e9, any_counts(), any_spans(), any_spans(), bounds, hint).prop_map(
        |(schema, sum, counts, positive_spans, negative_spans, bounds, reset_hint)| Histogram {
            schema,
            zero_threshold: sum / 2.0,
            sum,
            counts,
            positive_spans,
            negative_spans,
            custom_values: bounds.into(),
            reset_hint,
        },
    )
}

fn any_exemplar() -> impl Strategy<Value = Exemplar> {
    (prop::collection::btree_map("[a-z]{1,3}", "\\PC{1,9}", 0..3), -1e9..1e9, any::<Option<i64>>()).prop_map(
        |(labels, value, timestamp)| Exemplar { labels: labels.into_iter().collect(), value, timestamp },
    )
}

/// Details of batches with 30 rows.
fn any_details() -> impl Strategy<Value = Details> {
    let histograms = prop::collection::btree_map(0_u32..30, any_histogram(), 0..4);
    let exemplars = prop::collection::vec((0_u32..30, any_exemplar()), 0..6);
    let created = prop::collection::btree_map(0_u32..30, any::<i64>(), 0..30);
    (histograms, exemplars, created).prop_map(|(histograms, mut exemplars, created)| {
        exemplars.sort_by_key(|(row, _)| *row);
        Details {
            histograms: histograms.into_iter().collect(),
            exemplars: exemplars.into(),
            created: created.into_iter().collect(),
        }
    })
}

type Sample<'a> = (Vec<(&'a str, &'a str)>, i64, u64);

fn series(batch: &Batch) -> Vec<Sample<'_>> {
    batch
        .iter()
        .map(|(labels, timestamp, value)| (labels.iter().collect(), timestamp, value.to_bits()))
        .collect()
}

/// Writes a batch with its chunks and reads it again.
fn round_trip(batch: &Batch) -> Batch {
    let (mut chunks, mut numbers) = (Vec::new(), Vec::new());
    for (number, chunk) in batch.layout.chunks().iter().enumerate() {
        let mut out = Vec::new();
        put_chunk(&mut out, number as u32, chunk);
        assert_eq!(chunk_number(&out), Some(number as u32));
        let Ok(RecordContent::Chunk(_, chunk)) = read(&out, &mut DecompressionBudget::for_disk()) else {
            panic!("expected a chunk")
        };
        chunks.push(Arc::new(chunk));
        numbers.push(number as u32);
    }
    let mut out = Vec::new();
    put_batch(&mut out, 7, batch, &numbers);
    assert_eq!(chunk_number(&out), None);
    let Ok(RecordContent::Batch(compressed)) = read(&out, &mut DecompressionBudget::for_disk()) else {
        panic!("expected a batch")
    };
    assert_eq!(
        (compressed.record, compressed.samples as usize, compressed.chunks()),
        (7, batch.len(), &numbers[..])
    );
    compressed.decompress(chunks, &mut DecompressionBudget::for_disk()).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn batch_round_trips(
        series_labels in prop::collection::vec(prop::collection::btree_map("[a-z]{1,3}", "\\PC{1,20}", 1..5), 0..30),
        source: u64, timestamp: i64,
        values in prop::collection::vec(any::<u64>(), 30),
        timestamps in prop::option::of(prop::collection::vec(any::<i64>(), 30)),
    ) {
        let labels: Vec<Vec<(String, String)>> = series_labels.into_iter().map(|labels| labels.into_iter().collect()).collect();
        let values: Vec<f64> = values.into_iter().map(f64::from_bits).take(labels.len()).collect();
        let mut batch = Batch::new(source, layout(&labels), timestamp, values);
        batch.timestamps = timestamps.map(|all| all[..batch.len()].into());
        let decoded = round_trip(&batch);
        prop_assert_eq!((decoded.source, decoded.timestamp), (source, timestamp));
        prop_assert_eq!(series(&decoded), series(&batch));
    }

    #[test]
    fn details_and_families_round_trip(details in any_details(), families in prop::collection::vec(0_usize..5, 1..6)) {
        let labels: Vec<Vec<(String, String)>> = (0..30).map(|i| vec![("__name__".to_owned(), format!("m{i}"))]).collect();
        let batch = Batch::new(1, layout_with(&labels, &families), 5, vec![1.0; 30]).with_details(details);
        let decoded = round_trip(&batch);
        prop_assert_eq!(&decoded.details, &batch.details);
        let metadata_of = |batch: &Batch| batch.layout.iter().map(|series| series.metadata().cloned()).collect::<Vec<_>>();
        prop_assert_eq!(metadata_of(&decoded), metadata_of(&batch));
        prop_assert_eq!(series(&decoded), series(&batch));
    }

    #[test]
    fn garbage_is_rejected_without_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), kind in 1_u8..5) {
        let content = [&[kind][..], &bytes].concat();
        if let Ok(RecordContent::Batch(compressed)) = read(&content, &mut DecompressionBudget::for_disk()) {
            drop(compressed.decompress(Vec::new(), &mut DecompressionBudget::for_disk()));
        }
    }

    #[test]
    fn garbage_details_are_rejected_without_panic(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
        if let Ok(details) = details::read(&mut &bytes[..], 30) {
            prop_assert!(details.created.iter().all(|(row, _)| *row < 30));
        }
    }
}

#[test]
fn records_without_details_or_families_use_original_format() {
    let batch = Batch::new(1, layout(&[vec![("a".into(), "b".into())]]), 0, vec![1.0]);
    let (mut chunk, mut record) = (Vec::new(), Vec::new());
    put_chunk(&mut chunk, 0, &batch.layout.chunks()[0]);
    put_batch(&mut record, 7, &batch, &[0]);
    // As written by the first version: symbols "a" and "b", one series of one label.
    let plain = [2, 0, 0, 0, 1, b'a', 1, b'b', 1, 0, 1, 0, 0, 0, 1, 0];
    let mut expected = vec![1, 0, 0, 0, 0];
    compress(&mut expected, &plain);
    assert_eq!(chunk, expected);
    let header = [
        vec![2, 7, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1],
        vec![0; 7],
        vec![0; 8],
        vec![0],
        vec![1, 0, 0, 0, 0, 0, 0, 0],
    ]
    .concat();
    let mut expected = header;
    compress(&mut expected, &1.0_f64.to_le_bytes());
    assert_eq!(record, expected);
}

#[test]
fn out_of_range_detail_rows_are_rejected() {
    let details = Details { created: Box::new([(3, 1)]), ..Details::default() };
    let mut out = Vec::new();
    details::put(&mut out, &details);
    assert_eq!(details::read(&mut &out[..], 4).ok(), Some(details));
    assert!(details::read(&mut &out[..], 3).is_err());
}

#[test]
fn decompression_is_bounded_by_budget_and_ratio() {
    let batch = Batch::new(1, layout(&[vec![("a".into(), "b".into())]]), 0, vec![1.0]);
    let mut out = Vec::new();
    put_chunk(&mut out, 0, &batch.layout.chunks()[0]);
    let plain = 16;
    let mut budget = DecompressionBudget(plain);
    assert!(read(&out, &mut budget).is_ok() && budget.0 == 0);
    assert!(read(&out, &mut DecompressionBudget(plain - 1)).is_err());
    // A few bytes that declare a length of one gigabyte.
    let inflated_length = [&[CHUNK, 0, 0, 0, 0][..], &[0x80, 0x80, 0x80, 0x80, 0x04], &[0; 20]].concat();
    assert!(read(&inflated_length, &mut DecompressionBudget::for_disk()).is_err());
}

#[test]
fn counters_and_zeros_compress_well() {
    let labels: Vec<Vec<(String, String)>> =
        (0..512).map(|i| vec![("__name__".to_owned(), format!("m{i}"))]).collect();
    let values: Vec<f64> = (0..512).map(|i| if i % 3 == 0 { 0.0 } else { f64::from(i * 37) }).collect();
    let mut out = Vec::new();
    put_batch(&mut out, 1, &Batch::new(1, layout(&labels), 0, values), &[0]);
    assert!(out.len() < 4 * 512, "{} bytes", out.len());
}

#[test]
fn batch_with_mismatched_chunks_is_rejected() {
    let batch = Batch::new(1, layout(&[vec![("a".into(), "b".into())]]), 0, vec![1.0]);
    let mut out = Vec::new();
    put_batch(&mut out, 1, &batch, &[0]);
    let Ok(RecordContent::Batch(compressed)) = read(&out, &mut DecompressionBudget::for_disk()) else {
        panic!("expected a batch")
    };
    assert!(compressed.decompress(Vec::new(), &mut DecompressionBudget::for_disk()).is_err());
}

#[test]
fn excessive_repetition_of_a_symbol_is_rejected() {
    let chunk = |labels: u16| {
        let mut bytes = 1_u32.to_le_bytes().to_vec();
        put_text(&mut bytes, &"v".repeat(64 << 10));
        bytes.extend(1_u16.to_le_bytes());
        bytes.extend(labels.to_le_bytes());
        bytes.resize(bytes.len() + 4 * usize::from(labels), 0);
        bytes
    };
    assert!(read_chunk(&chunk(1), CHUNK).is_ok());
    assert!(read_chunk(&chunk(4000), CHUNK).is_err());
}
