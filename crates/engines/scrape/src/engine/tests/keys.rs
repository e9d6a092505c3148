//! Tests keys with several targets, and targets whose labels or keys change.

use super::*;
use crate::KeyLabels;

const SLOT: SlotNumber = SlotNumber((EPOCH / 10_000) as u64);

/// The target `t` with another label.
fn variant(shard: &str) -> Labels {
    [("__address__", "t"), ("shard", shard)].into_iter().collect()
}

/// A job whose targets have to be assigned, with some variants of one target.
fn assigned_harness(
    variants: &[&str],
    handler: impl FnMut(&Request<Incoming>) -> MockResponse + Send + 'static,
) -> Harness {
    let harness = Harness::new(Config { ownership: Ownership::Assigned, ..config() }, handler);
    let sync_result = harness.engine.set_targets(variants.iter().map(|shard| variant(shard)).collect());
    assert_eq!((sync_result.keys.to_vec(), sync_result.targets), (vec![(key("t"), 10_000)], variants.len()));
    harness
}

/// Sorts the lines, because the order of targets that are due together is unspecified.
fn sorted(mut lines: Vec<String>) -> Vec<String> {
    lines.sort();
    lines
}

#[tokio::test(start_paused = true)]
async fn owner_scrapes_all_targets_of_key_in_each_slot() {
    let harness = assigned_harness(&["1", "2", "3"], |_| respond("a 1\n"));
    harness.engine.own(key("t"), SLOT, None);
    harness.advance_to(3.0).await;
    let expected = [
        "a shard=1 @2.5 1",
        "a shard=2 @2.5 1",
        "a shard=3 @2.5 1",
        "up shard=1 @2.5 1",
        "up shard=2 @2.5 1",
        "up shard=3 @2.5 1",
    ];
    assert_eq!(sorted(harness.take_samples()), expected);
    assert_eq!(
        *harness.slots.requested.lock(),
        [(key("t"), SLOT); 3],
        "each target checks the slot separately"
    );
    assert_eq!((harness.engine.overview().owned, harness.deps.metrics.owned.get()), (3, 3));
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples().len(), 6);
    harness.engine.disown(key("t"));
    harness.advance_to(60.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
    assert_eq!((harness.engine.overview().owned, harness.deps.metrics.targets_moved.get()), (0, 3));
    assert_eq!(harness.sink.flushes(), 1, "one flush for all targets");
}

#[tokio::test(start_paused = true)]
async fn handover_preserves_staleness_for_all_targets_of_key() {
    let path_of = |request: &Request<Incoming>| request.uri().path().to_owned();
    let mut request_count = 0;
    let old_owner = assigned_harness(&["1", "2"], move |_| {
        request_count += 1;
        respond(&format!("a 1\nb{request_count} 2\n"))
    });
    old_owner.engine.own(key("t"), SLOT, None);
    old_owner.advance_to(5.0).await;
    let old_series: Vec<String> =
        sorted(old_owner.take_samples()).into_iter().filter(|line| line.starts_with('b')).collect();
    let released = old_owner.engine.release(key("t"), 1 << 20).await;
    assert_eq!(released.last_slot, Some(SLOT));
    old_owner.advance_to(40.0).await;
    assert_eq!(old_owner.take_samples(), Vec::<String>::new());

    let new_owner = assigned_harness(&["1", "2"], move |request| {
        assert_eq!(path_of(request), "/metrics");
        respond("a 1\n")
    });
    new_owner.engine.own(key("t"), SLOT + 1, released.state);
    new_owner.advance_to(13.0).await;
    let ended = old_series.iter().map(|line| line.replace("@2.5 2", "@12.5 stale"));
    let expected = ["a shard=1 @12.5 1", "a shard=2 @12.5 1", "up shard=1 @12.5 1", "up shard=2 @12.5 1"]
        .map(str::to_owned);
    assert_eq!(sorted(new_owner.take_samples()), sorted(expected.into_iter().chain(ended).collect()));
}

#[tokio::test(start_paused = true)]
async fn new_owner_marks_unknown_targets_stale() {
    let old_owner = assigned_harness(&["old", "same"], |_| respond("a 1\n"));
    old_owner.engine.own(key("t"), SLOT, None);
    old_owner.advance_to(5.0).await;
    let released = old_owner.engine.release(key("t"), 1 << 20).await;
    let new_owner = assigned_harness(&["new", "same"], |_| respond("a 2\n"));
    new_owner.engine.own(key("t"), SLOT + 1, released.state);
    new_owner.advance_to(13.0).await;
    let expected = [
        "a shard=new @12.5 2",
        "a shard=old @12.5 stale",
        "a shard=same @12.5 2",
        "up shard=new @12.5 1",
        "up shard=old @12.5 stale",
        "up shard=same @12.5 1",
    ];
    assert_eq!(sorted(new_owner.take_samples()), expected);
    new_owner.advance_to(23.0).await;
    assert_eq!(new_owner.take_samples().len(), 4, "staleness markers are sent only once");
}

#[tokio::test(start_paused = true)]
async fn release_waits_for_all_running_scrapes() {
    let mut request_count = 0;
    let harness = assigned_harness(&["1", "2", "3"], move |_| {
        request_count += 1;
        MockResponse::Delayed(Duration::from_secs(request_count), "a 1\n".to_owned())
    });
    harness.engine.own(key("t"), SLOT, None);
    harness.advance_to(3.7).await;
    let released = harness.engine.release(key("t"), 1 << 20).await;
    assert_eq!(harness.clock.now_ms() - EPOCH, 5500, "the slowest of the three scrapes takes 3s");
    let handovers = Handover::decode(&released.state.unwrap()).unwrap();
    assert_eq!(handovers.iter().map(|target| target.live.len()).collect::<Vec<_>>(), [1, 1, 1]);
    assert_eq!((harness.take_samples().len(), harness.engine.overview().owned), (6, 0));
}

#[tokio::test(start_paused = true)]
async fn handover_state_survives_release_before_first_scrape() {
    let first = assigned_harness(&["1"], |_| respond("a 1\n"));
    first.engine.own(key("t"), SLOT, None);
    first.advance_to(5.0).await;
    let released = first.engine.release(key("t"), 1 << 20).await;
    let second = assigned_harness(&["1"], |_| respond(""));
    second.engine.own(key("t"), SLOT + 9, released.state);
    second.advance_to(1.0).await;
    let released = second.engine.release(key("t"), 1 << 20).await;
    let third = assigned_harness(&["1"], |_| respond("b 1\n"));
    third.engine.own(key("t"), SLOT + 1, released.state);
    third.advance_to(13.0).await;
    assert_eq!(third.take_samples(), ["b shard=1 @12.5 1", "a shard=1 @12.5 stale", "up shard=1 @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn label_change_replaces_target_and_keeps_key() {
    let harness = assigned_harness(&["1"], |_| respond("a 1\n"));
    harness.engine.own(key("t"), SLOT, None);
    harness.advance_to(5.0).await;
    harness.take_samples();
    let sync_result = harness.engine.set_targets(vec![variant("2")]);
    assert_eq!(sync_result.keys.to_vec(), [(key("t"), 10_000)], "the keys are unchanged");
    harness.advance_to(12.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new(), "no slot is scraped with both label sets");
    harness.advance_to(13.0).await;
    let expected =
        ["a shard=1 @12.5 stale", "a shard=2 @12.5 1", "up shard=1 @12.5 stale", "up shard=2 @12.5 1"];
    assert_eq!(sorted(harness.take_samples()), expected);
    harness.advance_to(23.0).await;
    assert_eq!(harness.take_samples(), ["a shard=2 @22.5 1", "up shard=2 @22.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn target_added_to_owned_key_starts_at_next_slot() {
    let harness = assigned_harness(&["1"], |_| respond("a 1\n"));
    harness.engine.own(key("t"), SLOT, None);
    harness.advance_to(5.0).await;
    assert_eq!(harness.take_samples().len(), 2);
    harness.engine.set_targets(vec![variant("1"), variant("2")]);
    harness.advance_to(12.0).await;
    assert_eq!(harness.take_samples(), Vec::<String>::new());
    harness.advance_to(13.0).await;
    assert_eq!(
        sorted(harness.take_samples()),
        ["a shard=1 @12.5 1", "a shard=2 @12.5 1", "up shard=1 @12.5 1", "up shard=2 @12.5 1"]
    );
}

#[tokio::test(start_paused = true)]
async fn target_released_mid_scrape_gets_no_stale_markers() {
    let harness =
        assigned_harness(&["1"], |_| MockResponse::Delayed(Duration::from_secs(4), "a 1\n".to_owned()));
    harness.engine.own(key("t"), SLOT, None);
    harness.advance_to(3.0).await;
    let released = harness.engine.release(key("t"), 1 << 20);
    harness.advance_to(3.5).await;
    harness.engine.set_targets(vec![]);
    assert!(released.await.state.is_some());
    harness.advance_to(60.0).await;
    assert_eq!(
        harness.take_samples(),
        ["a shard=1 @2.5 1", "up shard=1 @2.5 1"],
        "another node continues the target"
    );
}

#[tokio::test(start_paused = true)]
async fn key_change_with_same_labels_continues_series() {
    let harness = Harness::with_target("a 1\nb 2\n");
    harness.advance_to(5.0).await;
    harness.take_samples();
    let changed = Config { metrics_path: "/other".to_owned(), ..config() };
    let sync_result = harness.engine.reload(changed, None).unwrap();
    assert_ne!(sync_result.keys.to_vec()[0].0, key("t"));
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["a @12.5 1", "b @12.5 2", "up @12.5 1"]);
    harness.advance_to(80.0).await;
    assert!(harness.take_samples().iter().all(|line| !line.ends_with("stale")), "the series are the same");
    assert!(harness.status().owned);
}

#[tokio::test(start_paused = true)]
async fn excluded_url_parameter_does_not_change_key() {
    let key_labels = KeyLabels { excluded: vec!["__param_sig".to_owned()], ..KeyLabels::default() };
    let harness =
        Harness::new(Config { ownership: Ownership::Assigned, key_labels, ..config() }, |request| {
            respond(&format!("a{{q=\"{}\"}} 1\n", request.uri().query().unwrap()))
        });
    let signed = |sig: &str| vec![[("__address__", "t"), ("__param_sig", sig)].into_iter().collect()];
    let [(key, _)] = harness.engine.set_targets(signed("1")).keys.to_vec()[..] else {
        panic!("expected one key")
    };
    harness.engine.own(key, SLOT, None);
    harness.advance_to(5.0).await;
    assert_eq!(harness.take_samples(), ["a q=sig=1 @2.5 1", "up @2.5 1"]);
    assert_eq!(harness.engine.set_targets(signed("2")).keys.to_vec()[0].0, key);
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["a q=sig=2 @12.5 1", "a q=sig=1 @12.5 stale", "up @12.5 1"]);
}

#[tokio::test(start_paused = true)]
async fn removed_target_ends_only_the_series_that_one_with_equal_labels_lacks() {
    let with_path = |path: &str| Labels::from_iter([("__address__", "t"), ("__metrics_path__", path)]);

    for (kept, ended) in [("/a", "b"), ("/b", "a")] {
        let harness = Harness::new(config(), |request| {
            respond(&format!("shared 1\n{} 1\n", &request.uri().path()[1..]))
        });
        harness.engine.set_targets(vec![with_path("/a"), with_path("/b")]);
        harness.advance_to(3.0).await;

        harness.engine.set_targets(vec![with_path(kept)]);
        harness.advance_to(30.0).await;

        let mut markers = harness.take_samples();
        markers.retain(|line| line.ends_with("stale"));
        assert_eq!(markers, [format!("{ended} @12.5 stale")]);
    }
}

#[tokio::test(start_paused = true)]
async fn renumbered_targets_with_equal_labels_do_not_end_each_others_series() {
    let harness = Harness::new(config(), |request| respond(&format!("{} 1\n", &request.uri().path()[1..])));
    let with_path =
        |name| Labels::from_iter([("__address__", "t"), ("__metrics_path__", &format!("/{name}"))]);

    let steps = [
        ("abc", ""),
        ("bc", "a"),
        ("abc", ""),
        ("ac", "b"),
        ("abc", ""),
        ("ab", "c"),
        ("bc", "a"),
        ("ca", "b"),
    ];
    for (step, (names, ended)) in (1..).zip(steps) {
        harness.engine.set_targets(names.chars().map(with_path).collect());
        harness.advance_to(f64::from(step * 20)).await;

        let samples = harness.take_samples();
        let markers = samples.iter().filter(|line| line.ends_with("stale"));
        assert_eq!(markers.map(|line| &line[..1]).collect::<String>(), ended, "{names}");
    }
}

#[tokio::test(start_paused = true)]
async fn series_that_remaining_targets_share_continue_through_renumbering() {
    // Each pair of targets shares one series.
    let page = |name: &str| {
        ["ab", "ac", "bc"]
            .iter()
            .filter(|pair| pair.contains(name))
            .map(|pair| format!("{pair} 1\n"))
            .collect::<Vec<_>>()
            .concat()
    };
    let with_path =
        |name| Labels::from_iter([("__address__", "t"), ("__metrics_path__", &format!("/{name}"))]);

    for (before, after) in
        [("abc", "ab"), ("abc", "ac"), ("abc", "bc"), ("ab", "bc"), ("ab", "ac"), ("ac", "bc")]
    {
        let harness = Harness::new(config(), move |request| respond(&page(&request.uri().path()[1..])));
        harness.engine.set_targets(before.chars().map(with_path).collect());
        harness.advance_to(3.0).await;

        harness.engine.set_targets(after.chars().map(with_path).collect());
        harness.advance_to(100.0).await;

        let mut markers = harness.take_samples();
        markers.retain(|line| line.ends_with("stale"));
        assert_eq!(markers, [""; 0], "{before} to {after}");
    }
}

/// A node that has just started can know an endpoint before its pod, and so with other labels.
#[tokio::test(start_paused = true)]
async fn series_continue_if_the_new_owner_briefly_has_other_labels() {
    for moves_again in [false, true] {
        let old_owner = assigned_harness(&["1"], |_| respond("a 1\nb 1\n"));
        old_owner.engine.own(key("t"), SLOT, None);
        old_owner.advance_to(5.0).await;
        let state = old_owner.engine.release(key("t"), 1 << 20).await.state;

        let mut owner = assigned_harness(&["2"], |_| respond("a 1\n"));
        owner.engine.own(key("t"), SLOT + 1, state);
        owner.advance_to(6.0).await;

        if moves_again {
            let state = owner.engine.release(key("t"), 1 << 20).await.state;
            owner = assigned_harness(&["1"], |_| respond("a 1\n"));
            owner.engine.own(key("t"), SLOT + 1, state);
        } else {
            owner.engine.set_targets(vec![variant("1")]);
        }
        owner.advance_to(13.0).await;

        let expected = ["a shard=1 @12.5 1", "b shard=1 @12.5 stale", "up shard=1 @12.5 1"];
        assert_eq!(sorted(owner.take_samples()), expected, "moves again: {moves_again}");
    }
}
