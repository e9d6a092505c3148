//! Tests of the component against a mock program on loopback.

use std::path::Path;

use bytes::Bytes;
use cluster::memory::Network;
use cluster::{Clock, Cluster, Config};
use component::{Services, Target};
use model::profiles::Profile;
use prost::Message as _;
use syntax::{Scope, ToValue as _};
use testkit::CollectedProfiles;
use testkit::server::{Server, build_response};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::*;
use crate::ProfilesReceiver;
use crate::pprof;

fn setup() -> Setup {
    Setup::detached("pyroscope.scrape.x", Path::new("/nowhere"), Services::default())
}

/// Handles ownership events until `count` profiles have arrived.
async fn wait_for_profiles(scrape: &mut Scrape, collected: &CollectedProfiles, count: usize) -> Vec<Profile> {
    loop {
        let mut poll = tokio::time::interval(Duration::from_millis(20));
        tokio::select! {
            Some(event) = scrape.ownership.next_event() => match event {
                ClaimEvent::Start(start) => scrape.on_claim_start(start),
                ClaimEvent::Stop(stop) => scrape.on_claim_stop(stop),
            },
            _ = poll.tick() => {
                if collected.len() >= count {
                    return collected.take();
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    }
}

#[tokio::test]
async fn profiles_are_scraped_and_failures_are_reported() {
    let program = Server::start(|request| match request.uri().path() {
        "/good" => build_response(200, Bytes::from_static(b"\x1f\x8bprofile")),
        _ => build_response(404, Bytes::from_static(b"404 page not found")),
    })
    .await;
    let collected = CollectedProfiles::default();
    let receiver = ProfilesReceiver::new("to");
    receiver.fill(collected.clone());
    let target = [("__address__", program.address().to_string()), ("app", "web".to_owned())];
    let target = Target(target.iter().map(|(name, value)| (*name, value.as_str())).collect());
    let scope =
        Scope::new().with("to", vec![receiver.to_value()].to_value()).with("target", target.to_value());
    let disabled = ["memory", "block", "goroutine", "mutex", "process_cpu"]
        .map(|name| format!("profile.{name} {{\nenabled = false\n}}\n"))
        .concat();
    let source = format!(
        "targets = [target, {{\"app\" = \"none\"}}]\nforward_to = to\nscrape_interval = \"1s\"\nprofiling_config {{\n{disabled}
         profile.custom \"good\" {{\nenabled = true\npath = \"/good\"\n}}
         profile.custom \"bad\" {{\nenabled = true\npath = \"/bad\"\n}}\n}}"
    );
    let setup = setup();
    let (mut scrape, _) = Scrape::build(syntax::decode_str(&source, &scope).unwrap(), &setup).unwrap();
    let profiles = wait_for_profiles(&mut scrape, &collected, 2).await;
    assert_eq!(&profiles[0].body[..], b"\x1f\x8bprofile");
    assert_eq!(
        (profiles[0].labels.get("__name__"), profiles[0].labels.get("app")),
        (Some("good"), Some("web"))
    );

    // The first scrape may start late, so measure the interval from the start of its slot.
    let spec = scrape.specs_by_target.values().flatten().next().unwrap();
    let slots = scrape.ownership.schedule(spec.key, spec).unwrap().slots;
    let first_slot = slots.slot_at(profiles[0].time.cast_unsigned());
    let first_due_ms = slots.instant(first_slot).cast_signed();
    assert!(profiles[1].time >= first_due_ms + 900, "the second scrape must be one interval later");

    scrape.report_health(&setup);
    let health = setup.health().get().message;
    assert!(health.contains("1 of 2 profiles") && health.contains("/bad: status 404"), "{health}");
    assert!(health.contains("1 of 2 targets are invalid: no address"), "{health}");
    let info = scrape.info();
    assert_eq!(info.target.iter().map(|target| target.health.as_str()).collect::<Vec<_>>(), ["down", "up"]);
}

#[tokio::test]
async fn profile_is_dropped_and_counted_under_backpressure() {
    let program = Server::start(|_| build_response(200, Bytes::from_static(b"\x1f\x8bprofile"))).await;
    let queue = testkit::MockQueue::default();
    queue.set_capacity(model::flow::Capacity::Full);
    let (collected, receiver) = (CollectedProfiles::with(queue), ProfilesReceiver::new("to"));
    receiver.fill(collected.clone());
    let disabled = ["memory", "block", "mutex", "process_cpu"]
        .map(|name| format!("profile.{name} {{ enabled = false }}\n"));
    let source = format!(
        "targets = [{{__address__ = \"{}\"}}]\nforward_to = [to]\nscrape_interval = \"1s\"\n\
         profiling_config {{\n{}}}",
        program.address(),
        disabled.concat()
    );
    let (setup, scope) = (setup(), Scope::new().with("to", receiver.to_value()));
    let (mut scrape, _) = Scrape::build(syntax::decode_str(&source, &scope).unwrap(), &setup).unwrap();
    let dropped = scrape.shared.dropped.clone();
    tokio::select! {
        _ = wait_for_profiles(&mut scrape, &collected, 1) => panic!("a full queue accepted a profile"),
        () = testkit::until("a profile is dropped", || dropped.get() > 0) => {}
    }
    scrape.report_health(&setup);
    let health = setup.health().get().message;
    assert!(health.contains("the profile was dropped"), "{health}");
}

#[test]
fn delta_state_round_trips_within_size_limit() {
    let encode_state = |last_time: i64| {
        let mut bytes = vec![1];
        bytes.put_i64_le(last_time);
        bytes
    };
    let state = encode_handover_state(
        [(1, encode_state(5)), (2, Vec::new()), (3, encode_state(7)), (4, vec![1; MAX_STATE_BYTES])]
            .into_iter(),
    );
    let restored = decode_handover_state(&state);
    assert_eq!(restored.len(), 2);
    assert_eq!((restored[&1].to_bytes(), restored[&3].to_bytes()), (encode_state(5), encode_state(7)));
    assert!(
        decode_handover_state(&state[..state.len() - 1]).len() == 1
            && decode_handover_state(&[0; 11]).is_empty()
    );
}

/// A cluster node that runs the component, until it leaves the cluster or the component is removed.
struct Node {
    cluster: Cluster,
    collected: CollectedProfiles,
    remove: Arc<Notify>,
    running: JoinHandle<()>,
}

impl Node {
    fn start(network: &Network, node_number: u8, peers: &[&str], program: &Server) -> Self {
        let cluster = node(network, node_number, peers);
        let collected = CollectedProfiles::default();
        let receiver = ProfilesReceiver::new("to");
        receiver.fill(collected.clone());
        let disabled = ["block", "goroutine", "mutex", "process_cpu"]
            .map(|name| format!("profile.{name} {{\nenabled = false\n}}\n"))
            .concat();
        let source = format!(
            "targets = [{{\"__address__\" = \"{}\"}}]\nforward_to = to\nscrape_interval = \"1s\"
             clustering {{\nenabled = true\n}}\nprofiling_config {{\n{disabled}}}",
            program.address()
        );
        let scope = Scope::new().with("to", vec![receiver.to_value()].to_value());
        let services = Services::default().with(cluster.clone());
        let setup = Setup::detached("pyroscope.scrape.x", Path::new("/nowhere"), services);
        let (mut scrape, _) = Scrape::build(syntax::decode_str(&source, &scope).unwrap(), &setup).unwrap();
        let remove = Arc::new(Notify::new());
        let removed = remove.clone();
        let running = tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = removed.notified() => return scrape.hand_over_targets().await,
                    event = scrape.ownership.next_event() => match event {
                        Some(ClaimEvent::Start(start)) => scrape.on_claim_start(start),
                        Some(ClaimEvent::Stop(stop)) => scrape.on_claim_stop(stop),
                        None => return,
                    },
                }
            }
        });
        Self { cluster, collected, remove, running }
    }
}

fn node(network: &Network, node_number: u8, peers: &[&str]) -> Cluster {
    let config =
        Config::new(format!("node-{node_number}"), format!("10.0.0.{node_number}:1").parse().unwrap());
    let config = config.joining(peers.iter().copied()).unwrap();
    let (metrics, runtime) = (prometheus::Registry::new(), tokio::runtime::Handle::current());
    let cluster = Cluster::start_in_memory(config, network, Clock::system(), &metrics, &runtime).unwrap();
    cluster.participate();
    cluster
}

/// Returns the total number of allocated objects in the profiles.
fn allocated(profiles: &[Profile]) -> i64 {
    let count = |profile: &Profile| {
        let decompressed =
            net::BodyEncoding::Http(net::Encoding::Gzip).decompress(&profile.body, 1 << 20).unwrap();
        let pprof = pprof::Pprof::decode(Bytes::from(decompressed.into_owned())).unwrap();
        let values =
            pprof.sample.iter().map(|sample| pprof::Sample::decode(sample.clone()).unwrap().value[0]);
        values.sum::<i64>()
    };
    profiles.iter().map(count).sum()
}

#[tokio::test]
async fn deltas_are_complete_after_owner_leaves_cluster() {
    assert_handover_keeps_deltas(async |leaving| {
        let _report = leaving.cluster.leave(Duration::from_secs(10)).await;
    })
    .await;
}

#[tokio::test]
async fn deltas_are_complete_after_component_is_removed_from_owner() {
    assert_handover_keeps_deltas(async |leaving| {
        leaving.remove.notify_one();
        (&mut leaving.running).await.unwrap();
    })
    .await;
}

/// Makes the owner of a target give it up, and checks that the other node continues from its state.
async fn assert_handover_keeps_deltas(release_target: impl AsyncFnOnce(&mut Node)) {
    // The mock program allocates one object per request.
    let allocations = Arc::new(std::sync::atomic::AtomicI64::new(0));
    let counter = allocations.clone();
    let program = Server::start(move |_| {
        let count = counter.fetch_add(1, std::sync::atomic::Ordering::SeqCst) + 1;
        build_response(200, pprof::tests::allocations(count, &[("main", [count, count, 0, 0])]))
    })
    .await;
    let network = Network::new();
    let a = Node::start(&network, 1, &[], &program);
    testkit::until("the first node owns the target", || a.collected.len() > 1).await;
    let b = Node::start(&network, 2, &["10.0.0.1:1"], &program);
    testkit::until("both nodes have joined", || a.cluster.peers().len() == 2 && b.cluster.peers().len() == 2)
        .await;
    let owns_target =
        async |node: &Node| node.cluster.owners().await.iter().any(|owner| owner.since_ms.is_some());
    let (mut leaving, remaining) = if owns_target(&b).await { (b, a) } else { (a, b) };
    let before = remaining.collected.len();
    // The next owner can report these allocations only if it receives the previous owner's state.
    allocations.fetch_add(1000, std::sync::atomic::Ordering::SeqCst);
    release_target(&mut leaving).await;
    testkit::until("the remaining node scrapes the target", || remaining.collected.len() > before + 1).await;
    remaining.running.abort();
    leaving.running.abort();
    let profiles = [remaining.collected.take(), leaving.collected.take()].concat();
    // The first request is the baseline, and the profile of the last may still be in flight.
    let (counted, allocations) =
        (allocated(&profiles), allocations.load(std::sync::atomic::Ordering::SeqCst));
    assert!((allocations - 2..allocations).contains(&counted), "{counted} of {allocations}");
}

/// Returns how many targets two nodes on different hosts own in total. Each node gets its own `job` from `jobs`.
async fn owned_targets(address: &str, block: &str, jobs: [&str; 2]) -> usize {
    let (network, clock) = (Network::new(), Clock::virtual_from(Duration::from_secs(1_700_000_000)));

    let own = async |number: usize| {
        let config =
            Config::new(format!("node-{number}"), format!("10.0.0.{}:1", number + 1).parse().unwrap());
        let config = config.joining(["10.0.0.1:1", "10.0.0.2:1"]).unwrap();
        let (metrics, runtime) = (prometheus::Registry::new(), tokio::runtime::Handle::current());
        let cluster = Cluster::start_in_memory(config, &network, clock.clone(), &metrics, &runtime).unwrap();
        cluster.participate();

        let source = format!(
            "targets = [{{__address__ = {address:?}}}]\nforward_to = []\njob_name = {:?}\n{block}",
            jobs[number]
        );
        let services = Services::default().with(cluster.clone());
        let setup = Setup::detached("pyroscope.scrape.x", Path::new("/nowhere"), services);
        let (mut scrape, _) =
            Scrape::build(syntax::decode_str(&source, &Scope::new()).unwrap(), &setup).unwrap();

        // The events are only counted, so nothing is scraped.
        let mut owned = HashSet::new();
        while let Ok(event) = timeout(Duration::from_secs(60), scrape.ownership.next_event()).await {
            match event.unwrap() {
                ClaimEvent::Start(start) => owned.insert(start.key),
                ClaimEvent::Stop(stop) => owned.remove(&stop.key),
            };
        }
        (owned.len(), scrape)
    };

    let (first, second) = tokio::join!(own(0), own(1));
    first.0 + second.0
}

#[tokio::test(start_paused = true)]
async fn nodes_share_only_remote_targets_with_equal_labels_by_default() {
    for (address, block, jobs, expected) in [
        ("shop.invalid:80", "", ["a", "a"], 1),
        ("shop.invalid:80", "", ["a", "b"], 2),
        ("localhost:80", "", ["a", "a"], 2),
        ("shop.invalid:80", "clustering { enabled = false }", ["a", "a"], 2),
        ("localhost:80", "clustering { enabled = true }", ["a", "b"], 1),
    ] {
        assert_eq!(owned_targets(address, block, jobs).await, expected, "{address} {block} {jobs:?}");
    }
}
