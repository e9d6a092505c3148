//! Tests of added and removed series.

use super::*;

#[test]
fn vanished_series_gets_one_stale_marker() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\nb 2\nc 3\n");
    let scraped = target.scrape("a 1\nc 3\n");
    assert_eq!(lines(&scraped.batches), ["a @2000 1", "c @2000 3", "b @2000 stale"]);
    assert_eq!(lines(&target.scrape("a 1\nc 3\n").batches), ["a @3000 1", "c @3000 3"]);
    let restored = target.scrape("a 1\nb 4\nc 3\n");
    assert_eq!(lines(&restored.batches), ["a @4000 1", "b @4000 4", "c @4000 3"]);
    assert_eq!(restored.counts.added, 1);
}

#[test]
fn empty_body_marks_all_series_stale() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\nb 2\n");
    assert_eq!(lines(&target.scrape("").batches), ["a @2000 stale", "b @2000 stale"]);
    assert!(target.scrape("# nothing\n").batches.is_empty());
}

/// Which chunks of the first layout are in the second.
fn shared_chunks(before: &Batch, after: &Batch) -> Vec<bool> {
    before
        .layout
        .chunks()
        .iter()
        .map(|chunk| after.layout.chunks().iter().any(|other| Arc::ptr_eq(chunk, other)))
        .collect()
}

fn chunk_lens(batch: &Batch) -> Vec<usize> {
    batch.layout.chunks().iter().map(|chunk| chunk.len()).collect()
}

#[test]
fn added_series_replaces_no_chunk() {
    let mut target = Target::new(Rules::default());
    let mut body = plain("m", 2000);
    let first = target.scrape(&body.concat()).batches.remove(0);

    body.insert(700, "new 7\n".to_owned());
    let scraped = target.scrape(&body.concat());

    assert_eq!(shared_chunks(&first, &scraped.batches[0]), [true; 4]);
    assert_eq!(chunk_lens(&scraped.batches[0]), [512, 512, 512, 464, 1]);
    assert_eq!((scraped.counts.added, scraped.batches.len()), (1, 1));

    let next = target.scrape(&body.concat()).batches.remove(0);
    assert!(Arc::ptr_eq(&next.layout, &scraped.batches[0].layout));
    assert!(!target.series.index.has_jumps(), "the new series is expected at its line");
}

#[test]
fn repeated_change_keeps_neighboring_chunks() {
    let mut target = Target::new(Rules::default());
    let body = plain("m", 1000);
    let with = |name: &str| [&body[..300], &[format!("{name} 1\n")], &body[300..]].concat().concat();
    target.scrape(&with("new_1"));

    let second = target.scrape(&with("new_2")).batches.remove(0);
    let third = target.scrape(&with("new_3")).batches;

    assert_eq!(chunk_lens(&second), [511, 489, 1]);
    assert_eq!(shared_chunks(&second, &third[0]), [true, true, false]);
    assert_eq!(lines(&third[1..]), ["new_2 @3000 stale"]);
}

/// Returns 40 families with one series for each pod. A value identifies its family and its pod.
fn pod_page(pods: &[usize]) -> String {
    let family = |family: usize| {
        let lines = pods.iter().map(|pod| format!("m{family}{{pod=\"{pod}\"}} {}\n", 100 * pod + family));
        format!("# TYPE m{family} gauge\n{}", String::from_iter(lines))
    };
    (0..40).map(family).collect()
}

#[test]
fn replaced_pod_changes_few_chunks_in_any_order() {
    for honor_metadata in [false, true] {
        let mut target = Target::new(Rules { honor_metadata, ..Rules::default() });
        let mut pods: Vec<usize> = (0..200).collect();
        let mut before = target.scrape(&pod_page(&pods)).batches.remove(0);

        for round in 1..20 {
            pods[round * 37 % 200] = 200 + round;
            pods.sort_by_key(|pod| pod * round % 223);
            let [after, markers] = target.scrape(&pod_page(&pods)).batches.try_into().unwrap();

            let chunks = chunk_lens(&after).into_iter().zip(shared_chunks(&after, &before));
            let rebuilt: usize = chunks.filter(|(_, is_shared)| !is_shared).map(|(len, _)| len).sum();
            assert!(rebuilt <= 2 * model::MAX_CHUNK_SERIES, "{rebuilt} of 8000 series");
            assert_eq!((after.len(), markers.len()), (8000, 40));

            for (series, _, value) in after.iter() {
                assert_eq!(series.get("pod").unwrap().parse(), Ok(value as usize / 100));
                assert_eq!(series.metric_name()[1..].parse(), Ok(value as usize % 100));
                let family = series.metadata().map(|metadata| &*metadata.family);
                assert_eq!(family, honor_metadata.then(|| series.metric_name()));
            }
            before = after;
        }
    }
}

#[test]
fn first_line_wins_if_relabeling_makes_series_equal() {
    let mut target = Target::new(Rules::default());
    let [dropping, merging] = [(); 2].map(|()| model::transform::LayoutMapper::new(usize::MAX));
    let mut merged_values = |lines: &str| {
        let batch = target.scrape(&(plain("m", 200).concat() + lines)).batches.remove(0);
        let batch = dropping.map(batch, &mut |labels| labels.get("__name__") == Some("y")).unwrap();
        merging.map(batch, &mut |labels| !labels.remove("id").is_empty()).unwrap().values.to_vec()
    };

    assert_eq!(merged_values("x{id=\"c\"} 0\ny{id=\"b\"} 2\ny{id=\"c\"} 3\n"), [2.0]);
    assert_eq!(merged_values("y{id=\"a\"} 1\ny{id=\"b\"} 2\ny{id=\"c\"} 3\n"), [1.0]);
}

#[test]
fn changed_type_reaches_the_series_of_all_pods() {
    let mut target = Target::new(Rules { honor_metadata: true, ..Rules::default() });
    let page = pod_page(&Vec::from_iter(0..30));
    (0..3).for_each(|_| drop(target.scrape(&page)));

    let batch = target.scrape(&page.replace("m7 gauge", "m7 counter")).batches.remove(0);

    for series in batch.layout.iter() {
        let is_counter = series.metadata().unwrap().kind == model::MetricType::Counter;
        assert_eq!(is_counter, series.metric_name() == "m7");
    }
}

/// Returns 1,000 series whose values are their positions. Every hundredth has the generation in its name.
fn churning_body(generation: usize) -> String {
    let line = |n: usize| format!("m_{n}_{} {n}\n", if n % 100 == 50 { generation } else { 0 });
    (0..1000).map(line).collect()
}

#[test]
fn scattered_changes_share_one_chunk() {
    let mut target = Target::new(Rules::default());
    target.scrape(&churning_body(0));
    let first = target.scrape(&churning_body(1)).batches.remove(0);
    assert_eq!(first.layout.chunks().iter().map(|chunk| chunk.len()).collect::<Vec<_>>(), [507, 483, 10]);
    let unchanged = target.scrape(&churning_body(1)).batches.remove(0);
    assert!(Arc::ptr_eq(&first.layout, &unchanged.layout));
    let second = target.scrape(&churning_body(2)).batches;
    assert_eq!(shared_chunks(&first, &second[0]), [true, true, false]);
    assert_eq!((second[0].layout.chunks().len(), second[0].len(), second[1].len()), (3, 1000, 10));
    for batch in [&first, &unchanged, &second[0]] {
        for (series, _, value) in batch.iter() {
            assert!(series.metric_name().starts_with(&format!("m_{value}_")));
        }
    }
}

#[test]
fn consecutively_added_series_share_a_chunk() {
    let mut target = Target::new(Rules::default());
    let mut body = plain("m", 600);
    for n in 0..5 {
        body.insert(300 + n, format!("n{n} 1\n"));
        target.scrape(&body.concat());
    }
    let batch = target.scrape(&body.concat()).batches.remove(0);
    assert_eq!(batch.layout.chunks().iter().map(|chunk| chunk.len()).collect::<Vec<_>>(), [512, 93]);
}

#[test]
fn removed_series_replaces_one_chunk() {
    let mut target = Target::new(Rules::default());
    let mut body = plain("m", 2000);
    let first = target.scrape(&body.concat()).batches.remove(0);
    body.remove(1100);
    let scraped = target.scrape(&body.concat());
    assert_eq!(shared_chunks(&first, &scraped.batches[0]), [true, true, false, true]);
    assert_eq!(lines(&scraped.batches[1..]), ["m_1100 @2000 stale"]);
}

#[test]
fn appended_series_do_not_replace_full_chunks() {
    let mut target = Target::new(Rules::default());
    let body = plain("m", 1024);
    let full = target.scrape(&body.concat()).batches.remove(0);
    let one_more = target.scrape(&(body.concat() + "new_1 1\n")).batches.remove(0);
    assert_eq!(shared_chunks(&full, &one_more), [true, true], "full chunks are reused");
    let two_more = target.scrape(&(body.concat() + "new_1 1\nnew_2 2\n")).batches.remove(0);
    assert_eq!(shared_chunks(&one_more, &two_more), [true, true, false]);
    assert_eq!(two_more.layout.chunks().len(), 3);
}

#[test]
fn new_series_among_shuffled_lines_is_cached() {
    let mut target = Target::new(Rules::default());
    target.scrape("a 1\nb 2\nc 3\n");
    let scraped = target.scrape("c 3\nd 4\na 1\nb 2\n");
    let mut got = lines(&scraped.batches);
    got.sort();
    assert_eq!(got, ["a @2000 1", "b @2000 2", "c @2000 3", "d @2000 4"]);
    let again = target.scrape("d 4\nb 2\na 1\nc 3\n");
    assert!(Arc::ptr_eq(&again.batches[0].layout, &scraped.batches[0].layout));
}

#[test]
fn chunk_fragmentation_is_bounded() {
    let mut target = Target::new(Rules::default());
    let mut body = plain("m", 1500);
    target.scrape(&body.concat());
    for round in 0..80 {
        // Each round splits or thins some chunk.
        let at = (round * 37) % (body.len() - 20);
        body.drain(at..at + 10);
        body.insert((round * 91) % body.len(), format!("n{round} 1\n"));
        target.scrape(&body.concat());
    }
    let chunks = target.series.layout().chunks().len();
    let needed = body.len().div_ceil(model::MAX_CHUNK_SERIES);
    assert!(chunks <= 8 * needed + 8, "{chunks} chunks, but only {needed} are needed");
}

#[test]
fn missing_inherited_series_get_stale_markers() {
    let mut before = Target::new(Rules::default());
    before.scrape("a 1\nb 2\nc{x=\"y\"} 3\n");
    let mut after = Target::new(Rules::default());
    after.series.inherit(before.series.live(), crate::series::ScrapeTime::from_millis(0));
    assert_eq!(after.series.live().len(), 3, "inherited series are live before the first scrape");
    let scraped = after.scrape("a 1\nd 4\n");
    assert_eq!(lines(&scraped.batches), ["a @1000 1", "d @1000 4", "b @1000 stale", "c x=y @1000 stale"]);
    assert_eq!(lines(&after.scrape("a 1\nd 4\n").batches), ["a @2000 1", "d @2000 4"]);
}

#[test]
fn failed_first_scrape_marks_inherited_series_stale() {
    let mut before = Target::new(Rules::default());
    before.scrape("a 1\n");
    let mut after = Target::new(Rules::default());
    after.series.inherit(before.series.live(), crate::series::ScrapeTime::from_millis(0));
    assert_eq!(after.scrape_failing("!\n").1, ["a @1000 stale"]);
    assert!(after.series.live().is_empty());
}

#[test]
fn declared_types_are_known_without_honor_metadata() {
    let mut target = Target::new(Rules::default());

    for (kind, is_counter) in [("gauge", false), ("gauge", false), ("gauge", false), ("counter", true)] {
        target.scrape(&format!("# TYPE a_count {kind}\na_count 1\nb_total 1\n# TYPE c counter\nc 1\nd 1\n"));

        let found = ["a_count", "b_total", "c", "d"].map(|name| target.series.types.is_counter(name));
        assert_eq!(found, [is_counter, true, true, false]);
    }
}
