//! Tests that decode requests with `snap` and `prost` and compare them with a simple reference
//! implementation.

use model::{LabelsBuilder, Layout, LayoutBuilder, stale};
use proptest::prelude::*;
use prost::Message as _;
use proto::prometheus::WriteRequest;

use super::*;

mod details;
mod v2;

/// A sample as it is compared: labels, timestamp, bits of the value.
type DecodedSample = (Vec<(String, String)>, i64, u64);

fn decode(body: &[u8]) -> Vec<DecodedSample> {
    samples_of(read(Message::V1, body))
}

fn samples_of(request: WriteRequest) -> Vec<DecodedSample> {
    let series = request.timeseries.into_iter().map(|series| {
        assert_eq!(series.samples.len(), 1);
        let labels = series.labels.into_iter().map(|label| (label.name, label.value)).collect();
        (labels, series.samples[0].timestamp, series.samples[0].value.to_bits())
    });
    series.collect()
}

/// Decodes the request, and converts version 2 to the equivalent version 1 request.
fn read(message: Message, body: &[u8]) -> WriteRequest {
    let plain = snap::raw::Decoder::new().decompress_vec(body).expect("valid snappy block");
    match message {
        Message::V1 => WriteRequest::decode(&plain[..]).expect("valid write request"),
        Message::V2 => v2::read(&plain),
    }
}

/// An encoder of version 1 that changes no labels.
fn plain(max_samples: usize) -> Encoder {
    Encoder::new(Labels::empty(), None, Content::default(), Message::V1, max_samples)
}

fn any_message() -> impl Strategy<Value = Message> {
    prop_oneof![Just(Message::V1), Just(Message::V2)]
}

/// Returns the samples expected for a batch.
fn expected(batch: &Batch, external: &Labels, relabel: Option<&Relabel>, oldest: i64) -> Vec<DecodedSample> {
    let mut all = Vec::new();
    for (series, timestamp, value) in batch.iter() {
        let mut labels: LabelsBuilder = external.to_builder();
        for (name, value) in series.iter() {
            labels.set(name, value);
        }
        let keep = relabel.is_none_or(|relabel| relabel(&mut labels));
        if keep && !labels.is_empty() && timestamp >= oldest {
            let labels = labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            all.push((labels, timestamp, value.to_bits()));
        }
    }
    all
}

/// Encodes `batches` one after another into as many requests as it takes.
fn encode(encoder: &Encoder, batches: &[Batch], oldest: i64) -> Vec<Request> {
    let mut scratch = Scratch::default();
    let mut requests = vec![encoder.new_request(0, &mut scratch)];
    for batch in batches {
        let mut row = 0;
        while row < batch.len() {
            let request = requests.last_mut().unwrap();
            row = encoder.add(request, batch, row, oldest, &mut scratch);
            if row < batch.len() {
                requests.push(encoder.new_request(0, &mut scratch));
            }
        }
    }
    requests
}

fn finish(requests: Vec<Request>) -> Vec<bytes::Bytes> {
    requests.into_iter().map(|request| request.finish(&mut Scratch::default())).collect()
}

fn layout(series: &[Vec<(String, String)>]) -> Arc<Layout> {
    let mut builder = LayoutBuilder::default();
    for labels in series {
        builder.push(labels.iter().map(|(name, value)| (name.as_str(), value.as_str()))).unwrap();
    }
    Arc::new(builder.finish())
}

/// Builds series similar to node_exporter's, with few names and sequential label values.
fn node_exporter_layout(count: usize) -> Arc<Layout> {
    let names =
        ["node_cpu_seconds_total", "node_disk_read_bytes_total", "node_network_receive_packets_total"];
    let series: Vec<Vec<(String, String)>> = (0..count)
        .map(|i| {
            let pairs = [
                ("__name__", names[i / 40 % 3].into()),
                ("cpu", (i / 8).to_string()),
                ("instance", "10.0.0.1:9100".into()),
            ];
            pairs
                .into_iter()
                .chain([("mode", format!("m{}", i % 8))])
                .map(|(name, value): (&str, String)| (name.into(), value))
                .collect()
        })
        .collect();
    layout(&series)
}

fn values(layout: &Layout, seed: f64) -> Vec<f64> {
    (0..layout.len()).map(|i| i as f64 * seed).collect()
}

const NOW: i64 = 1_763_637_480_123;

#[test]
fn repeated_scrape_encodes_identically_with_template() {
    let layout = node_exporter_layout(1000);
    let encoder = plain(2000);
    for scrape in 0..4 {
        let mut values = values(&layout, 1.5 + scrape as f64);
        values[7] = stale::STALE_NAN;
        values[8] = f64::from_bits(stale::NORMAL_NAN_BITS);
        let batch = Batch::new(1, layout.clone(), NOW + scrape * 15_000, values);
        let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
        assert_eq!(requests.len(), 1);
        assert_eq!(
            (requests[0].counts.sent.samples, requests[0].counts.latest),
            (1000, Some(batch.timestamp))
        );
        assert_eq!(
            decode(&requests.into_iter().next().unwrap().finish(&mut Scratch::default())),
            expected(&batch, &Labels::empty(), None, i64::MIN)
        );
        assert_eq!(
            encoder.template_usage().built,
            if scrape == 0 { 0 } else { 2 },
            "both chunks get a template on their second send"
        );
    }
}

#[test]
fn small_targets_need_no_more_bytes_than_compressing_the_whole_request() {
    let encoder = plain(2000).joining_small_batches();
    let scrape = |source| {
        let layout = node_exporter_layout(50);
        Batch::new(source, layout.clone(), NOW, values(&layout, 1.0))
    };
    let batches = Vec::from_iter((0..40).map(scrape));

    for _ in 0..3 {
        let [body] = &finish(encode(&encoder, &batches, i64::MIN))[..] else { panic!("several requests") };
        let text = snap::raw::Decoder::new().decompress_vec(body).unwrap();

        assert_eq!(decode(body).len(), 2000);
        assert!(body.len() <= snap::raw::Encoder::new().compress_vec(&text).unwrap().len());
    }
    assert_eq!(encoder.template_usage().bytes, 0);
}

#[test]
fn only_targets_with_a_short_interval_get_templates() {
    for (interval, has_templates) in [(15_000, true), (20_000, false), (60_000, false)] {
        let encoder = plain(2000).joining_small_batches();
        let layout = node_exporter_layout(600);
        let mut batch = Batch::new(1, layout.clone(), NOW, values(&layout, 1.0));
        batch.slot = Some(model::Slot { interval, ..model::Slot::default() });

        for _ in 0..3 {
            let bodies = finish(encode(&encoder, std::slice::from_ref(&batch), i64::MIN));
            assert_eq!(decode(&bodies[0]), expected(&batch, &Labels::empty(), None, i64::MIN));
        }
        assert_eq!(encoder.template_usage().bytes > 0, has_templates, "{interval} ms");
    }
}

#[test]
fn small_and_large_batches_keep_their_order() {
    let encoder = plain(2000).joining_small_batches();
    let layouts = [5, 600, 7, 200, 300, 1].map(node_exporter_layout);
    let batches = layouts.map(|layout| Batch::new(1, layout.clone(), NOW, values(&layout, 1.0)));
    let samples = batches.each_ref().map(|batch| expected(batch, &Labels::empty(), None, i64::MIN)).concat();

    for _ in 0..3 {
        assert_eq!(decode(&finish(encode(&encoder, &batches, i64::MIN))[0]), samples);
    }
    assert_eq!(encoder.template_usage().built, 3);
}

#[test]
fn out_of_range_timestamps_are_encoded_without_template() {
    let layout = node_exporter_layout(20);
    let encoder = plain(2000);
    let timestamps =
        [NOW, NOW + 1, 1 << 35, (1 << 42) - 1, 0, -1, i64::MIN, i64::MAX, (1 << 35) - 1, 1 << 42, 5, NOW + 2];
    for timestamp in timestamps {
        let batch = Batch::new(1, layout.clone(), timestamp, values(&layout, 0.1));
        let request = encode(&encoder, std::slice::from_ref(&batch), i64::MIN).pop().unwrap();
        assert_eq!(
            decode(&request.finish(&mut Scratch::default())),
            expected(&batch, &Labels::empty(), None, i64::MIN),
            "{timestamp}"
        );
    }
}

#[test]
fn requests_split_between_fragments_without_loss_or_duplicates() {
    let layout = node_exporter_layout(600);
    for max_samples in [1, 7, 100, 511, 512, 513, 1024] {
        let encoder = plain(max_samples);
        for _ in 0..3 {
            let batches = [
                Batch::new(1, layout.clone(), NOW, values(&layout, 3.0)),
                Batch::new(1, layout.clone(), NOW + 1, values(&layout, 4.0)),
            ];
            let requests = encode(&encoder, &batches, i64::MIN);
            assert!(requests.iter().all(|request| request.counts.sent.samples <= max_samples));
            let received: Vec<DecodedSample> = requests
                .into_iter()
                .flat_map(|request| decode(&request.finish(&mut Scratch::default())))
                .collect();
            let all: Vec<DecodedSample> =
                batches.iter().flat_map(|batch| expected(batch, &Labels::empty(), None, i64::MIN)).collect();
            assert_eq!(received, all, "max_samples = {max_samples}");
        }
    }
}

#[test]
fn dropped_series_and_old_samples_are_counted_separately() {
    let layout = node_exporter_layout(600);
    let keep_one_mode: Relabel = Arc::new(|labels| labels.get("mode") == Some("m1"));
    let encoder = Encoder::new(Labels::empty(), Some(keep_one_mode), Content::default(), Message::V1, 2000);
    for _ in 0..3 {
        let batch = Batch::new(1, layout.clone(), NOW, values(&layout, 1.0));
        let request = encode(&encoder, &[batch], NOW).pop().unwrap();
        assert_eq!(
            (request.counts.sent.samples, request.counts.dropped.samples, request.counts.too_old.samples),
            (75, 525, 0)
        );
        let batch = Batch::new(1, layout.clone(), NOW, values(&layout, 1.0));
        let request = encode(&encoder, &[batch], NOW + 1).pop().unwrap();
        assert_eq!(
            (request.counts.sent.samples, request.counts.dropped.samples, request.counts.too_old.samples),
            (0, 525, 75)
        );
        assert!(decode(&request.finish(&mut Scratch::default())).is_empty());
    }
}

#[test]
fn rows_that_are_not_sent_take_no_capacity_in_a_request() {
    let keep_one_mode: Relabel = Arc::new(|labels| labels.get("mode") == Some("m1"));
    let encoder = Encoder::new(Labels::empty(), Some(keep_one_mode), Content::default(), Message::V1, 100);
    let batches = [NOW, NOW, NOW, NOW - 1, NOW, NOW].map(|timestamp| {
        let layout = node_exporter_layout(200);
        Batch::new(1, layout.clone(), timestamp, values(&layout, 1.0))
    });

    let requests = encode(&encoder, &batches, NOW);

    assert_eq!(Vec::from_iter(requests.iter().map(|request| request.counts.sent.samples)), [100, 25]);
}

/// Sends each of `columns`, checks the decoded samples, and returns the template statistics after each send.
fn send(
    encoder: &Encoder,
    layout: &Arc<Layout>,
    columns: impl IntoIterator<Item = Vec<f64>>,
) -> Vec<TemplateUsage> {
    let send = |(scrape, values): (i64, Vec<f64>)| {
        let batch = Batch::new(1, layout.clone(), NOW + scrape * 15_000, values);
        let request = encode(encoder, std::slice::from_ref(&batch), i64::MIN).pop().unwrap();
        assert_eq!(
            decode(&request.finish(&mut Scratch::default())),
            expected(&batch, &Labels::empty(), None, i64::MIN),
            "scrape {scrape}"
        );
        encoder.template_usage()
    };
    (0_i64..).zip(columns).map(send).collect()
}

/// Values of which every other one is constant.
fn half_constant(layout: &Layout, scrape: usize) -> Vec<f64> {
    (0..layout.len())
        .map(|row| if row % 2 == 0 { (row % 7) as f64 } else { (row * 5000 + scrape * 37) as f64 + 500.37 })
        .collect()
}

fn encoded_len(encoder: &Encoder, layout: &Arc<Layout>, values: Vec<f64>) -> usize {
    encode(encoder, &[Batch::new(1, layout.clone(), NOW, values)], i64::MIN)
        .pop()
        .unwrap()
        .finish(&mut Scratch::default())
        .len()
}

#[test]
fn constant_values_take_no_space() {
    let layout = node_exporter_layout(500);
    let (constant, changing) = (plain(2000), plain(2000));
    for scrape in 0..3 {
        encoded_len(&constant, &layout, half_constant(&layout, scrape));
        encoded_len(&changing, &layout, values(&layout, 1.1 + scrape as f64));
    }
    let (constant_len, changing_len) = (
        encoded_len(&constant, &layout, half_constant(&layout, 3)),
        encoded_len(&changing, &layout, values(&layout, 4.1)),
    );
    assert!(constant_len + 3 * 500 < changing_len, "{constant_len} and {changing_len} bytes");
}

#[test]
fn constant_value_can_change_and_revert() {
    let layout = node_exporter_layout(300);
    let encoder = plain(2000);
    let change = |row: usize, to: f64| {
        move |mut values: Vec<f64>| {
            values[row] = to;
            values
        }
    };
    let columns = (0..40).map(|scrape| {
        let values = half_constant(&layout, scrape);
        match scrape {
            10 | 30 => change(120, 77.5)(values),
            11 => change(0, -1.0)(values),
            20 => change(298, f64::from_bits(stale::NORMAL_NAN_BITS))(values),
            21 => change(299, -1e300)(values), // not constant, but its sign was
            _ => values,
        }
    });
    let usage = send(&encoder, &layout, columns);
    let widened_at: Vec<usize> = (1..40).filter(|&at| usage[at].widened > usage[at - 1].widened).collect();
    assert_eq!(widened_at, [10, 11, 20, 21], "one widening per row; row 120 already has a hole at scrape 30");
    assert!(usage.iter().all(|usage| usage.built <= 1));
}

#[test]
fn template_is_rebuilt_on_restart_and_kept_while_stale() {
    let layout = node_exporter_layout(300);
    let encoder = plain(2000);
    let columns = (0..80).map(|scrape| match scrape {
        20 => vec![stale::STALE_NAN; layout.len()],
        25.. => half_constant(&layout, scrape - 25).iter().map(|value| value + 1000.0).collect(),
        _ => half_constant(&layout, scrape),
    });
    let usage = send(&encoder, &layout, columns);
    let built: Vec<u64> = usage.iter().map(|usage| usage.built).collect();
    assert_eq!(
        built[1..26],
        [1; 25],
        "built once, kept while the target is down, and discarded when all values change"
    );
    assert_eq!(built[26..], [2; 54]);
    assert_eq!(usage[79].widened, 0);
}

#[test]
fn unchanged_values_become_constant_again_after_review() {
    let layout = node_exporter_layout(300);
    let encoder = plain(2000);
    let usage = send(&encoder, &layout, (0..80).map(|scrape| half_constant(&layout, scrape.min(20))));
    assert_eq!((usage[30].built, usage[79].built), (1, 2));
    let now = encoded_len(&encoder, &layout, half_constant(&layout, 20));
    let other = plain(2000);
    send(&other, &layout, (0..5).map(|scrape| half_constant(&layout, scrape)));
    let before = encoded_len(&other, &layout, half_constant(&layout, 20));
    assert!(now + 4 * 150 <= before, "{now} and {before} bytes");
}

#[test]
fn oversized_chunk_is_split_across_requests() {
    let long = |i: usize| char::from(b'a' + i as u8).to_string().repeat(1 << 10);
    let series: Vec<Vec<(String, String)>> = (0..20)
        .map(|i| vec![("__name__".to_owned(), format!("m{i}")), ("long".to_owned(), long(i))])
        .collect();
    let layout = layout(&series);
    let encoder = Encoder { max_uncompressed: 16 << 10, ..plain(2000) };
    for scrape in 0..3 {
        let batch = Batch::new(1, layout.clone(), NOW + scrape, values(&layout, 1.0));
        let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
        if scrape == 0 {
            assert_eq!(requests.len(), 2);
            assert!(requests.iter().all(|request| request.uncompressed_len() < (16 << 10) + (2 << 10)));
        }
        let received: Vec<DecodedSample> = finish(requests).iter().flat_map(|body| decode(body)).collect();
        assert_eq!(received, expected(&batch, &Labels::empty(), None, i64::MIN));
    }
}

#[test]
fn series_too_long_for_template_are_still_sent() {
    let long = "x".repeat(200_000);
    let series: Vec<Vec<(String, String)>> = (0..3)
        .map(|i| {
            vec![
                ("__name__".to_owned(), format!("m{i}")),
                ("long".to_owned(), long.chars().map(|_| ('a'..='z').nth(i).unwrap()).collect()),
            ]
        })
        .collect();
    let random: String = (0..90_000_u64)
        .map(|i| char::from(33 + (i.wrapping_mul(i).wrapping_mul(2_654_435_761) >> 13) as u8 % 90))
        .collect();
    let layout = layout(&[series, vec![vec![("__name__".to_owned(), random)]]].concat());
    let encoder = plain(2000);
    for _ in 0..3 {
        let batch = Batch::new(1, layout.clone(), NOW, values(&layout, 1.0));
        let request = encode(&encoder, std::slice::from_ref(&batch), i64::MIN).pop().unwrap();
        assert_eq!(
            decode(&request.finish(&mut Scratch::default())),
            expected(&batch, &Labels::empty(), None, i64::MIN)
        );
    }
}

#[test]
fn node_exporter_sized_template_uses_little_memory() {
    let layout = node_exporter_layout(1000);
    let encoder = plain(2000);
    for _ in 0..2 {
        encode(&encoder, &[Batch::new(1, layout.clone(), NOW, values(&layout, 1.0))], i64::MIN);
    }
    let per_series = encoder.template_usage().bytes / layout.len();
    assert!(per_series <= 35, "{per_series} bytes per series");
}

#[test]
fn templates_are_evicted_with_their_layout() {
    let encoder = plain(2000);
    {
        let layout = node_exporter_layout(600);
        for _ in 0..2 {
            encode(&encoder, &[Batch::new(1, layout.clone(), NOW, values(&layout, 1.0))], i64::MIN);
        }
    }
    assert!(encoder.template_usage().bytes > 0);
    encoder.sweep();
    assert_eq!(encoder.template_usage().bytes, 0);
}

fn any_label() -> impl Strategy<Value = (String, String)> {
    ("[a-e]{1,2}", prop_oneof!["[x-z]{1,3}", "[a-z/]{20,90}", "\\PC{1,200}"])
}

/// Series with sorted, unique, non-empty labels.
fn any_series() -> impl Strategy<Value = Vec<(String, String)>> {
    prop::collection::vec(any_label(), 1..8).prop_map(|pairs| {
        let labels: Labels = pairs.into_iter().collect();
        labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    })
}

fn any_timestamp() -> impl Strategy<Value = i64> {
    prop_oneof![6 => NOW - 100_000..NOW, 1 => any::<i64>(), 1 => -300_i64..300]
}

/// A relabeling function that drops, renames, adds and removes, depending on the labels.
fn edit(labels: &mut LabelsBuilder) -> bool {
    if let Some(value) = labels.get("a").map(str::to_owned) {
        labels.set("renamed", &value).remove("a");
    }
    if labels.get("bb").is_some() {
        labels.clear();
    }
    labels.get("c").is_none_or(|value| value.len() % 2 == 0)
}

/// Returns the value of a series in the next scrape.
fn next_value(before: f64, change_kind: u8) -> f64 {
    match change_kind % 16 {
        0 => before + 1.0,
        1 => before * 1.7 - 3.0,
        2 => stale::STALE_NAN,
        3 => 0.0,
        4 => f64::NAN,
        5 => 1e300,
        _ => before,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn arbitrary_value_changes_round_trip(
        rows in 1_usize..40,
        first in prop::collection::vec(prop_oneof![Just(0.0), Just(1.0), any::<f64>()], 40),
        scrapes in prop::collection::vec((prop::bool::weighted(0.2), prop::collection::vec(any::<u8>(), 40)), 1..60),
        max_samples in 1_usize..60,
        message in any_message(),
    ) {
        let layout = node_exporter_layout(rows);
        let encoder = Encoder::new(Labels::empty(), None, Content::default(), message, max_samples);
        let mut values = first[..rows].to_vec();
        for (scrape, (has_row_timestamps, change_kinds)) in scrapes.into_iter().enumerate() {
            let mut batch = Batch::new(1, layout.clone(), NOW + scrape as i64 * 15_000, values.clone());
            batch.timestamps = has_row_timestamps.then(|| (0..rows as i64).map(|row| NOW - row).collect());
            let requests = encode(&encoder, std::slice::from_ref(&batch), i64::MIN);
            let received: Vec<DecodedSample> = finish(requests).iter().flat_map(|body| samples_of(read(message, body))).collect();
            prop_assert_eq!(received, expected(&batch, &Labels::empty(), None, i64::MIN));
            values.iter_mut().zip(change_kinds).for_each(|(value, change_kind)| *value = next_value(*value, change_kind));
        }
    }

    #[test]
    fn encoded_requests_match_reference_implementation(
        series in prop::collection::vec(any_series(), 0..40),
        external in prop::collection::vec(any_label(), 0..3),
        relabeled: bool,
        scrapes in prop::collection::vec((any_timestamp(), any::<f64>(), prop::option::weighted(0.4, prop::collection::vec(any_timestamp(), 40))), 1..5),
        max_samples in 1_usize..60,
        oldest in prop_oneof![Just(i64::MIN), Just(NOW - 50_000)],
        message in any_message(),
    ) {
        let layout = layout(&series);
        let external: Labels = external.into_iter().collect();
        let relabel: Option<Relabel> = relabeled.then(|| Arc::new(edit) as Relabel);
        let encoder = Encoder::new(external.clone(), relabel.clone(), Content::default(), message, max_samples);
        for (timestamp, seed, timestamps) in scrapes {
            let mut batch = Batch::new(1, layout.clone(), timestamp, values(&layout, seed));
            batch.timestamps = timestamps.map(|all| all[..layout.len()].into());
            let requests = encode(&encoder, std::slice::from_ref(&batch), oldest);
            let expected_samples = expected(&batch, &external, relabel.as_ref(), oldest);
            prop_assert_eq!(requests.iter().map(|request| request.counts.sent.samples).sum::<usize>(), expected_samples.len());
            let received: Vec<DecodedSample> = finish(requests).iter().flat_map(|body| samples_of(read(message, body))).collect();
            prop_assert_eq!(received, expected_samples);
        }
    }
}
