//! Tests of the nodes that share a component without a `clustering` block, and of acknowledgements.

use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;

use component::Locality;
use model::Receipt;

use super::*;

fn writing_to(network: &Network, number: u8, address: &str) -> Node<TailSampling> {
    let mut footprint = Footprint::default();
    footprint.add_address(address);
    Node::start_with(network, number, SAMPLE_ALL, footprint)
}

/// Sends telemetry, and returns where its sender finds the result.
fn send_tracked<T: Routed>(node: &Node<T>, telemetry: Telemetry) -> Arc<OnceLock<bool>> {
    let result = Arc::new(OnceLock::new());
    let reported = result.clone();
    let receipt = Receipt::new(move |is_safe| reported.set(is_safe).unwrap());

    node.send(telemetry.with_origin_and_receipt(Some(origin()), &receipt));
    receipt.acknowledge();
    result
}

#[tokio::test(start_paused = true)]
async fn only_nodes_of_the_same_group_share_traces() {
    let network = Network::new();
    let mut on_host = Footprint::default();
    on_host.restrict(Locality::Host);
    let nodes = [
        writing_to(&network, 1, "http://north"),
        writing_to(&network, 2, "http://north"),
        writing_to(&network, 3, "http://south"),
        Node::start_with(&network, 4, SAMPLE_ALL, on_host),
        Node::start(&network, 5, &format!("{SAMPLE_ALL}\n{DISABLED}")),
    ];
    sleep(SETTLE).await;

    nodes.iter().for_each(|node| node.send(spans(0..40, 1)));
    sleep(31 * SECOND).await;

    let sizes = nodes.each_ref().map(|node| trace_sizes(&node.output()));
    assert_eq!(sizes[..2].concat(), [2; 40]);
    assert_eq!(sizes[2..], [[1; 40]; 3]);
    assert!(nodes.iter().all(|node| node.component.problem().is_none()));
}

#[tokio::test(start_paused = true)]
async fn node_that_starts_to_share_late_enters_the_ring_at_once() {
    let network = Network::new();
    let first = Node::<DeltaToCumulative>::start(&network, 1, "");
    let mut second = Node::<DeltaToCumulative>::start(&network, 2, DISABLED);
    sleep(200 * SECOND).await;

    for settings in [ENABLED, ""] {
        second.reload(settings);
        sleep(SECOND).await;
        assert_eq!((first.ring_nodes(), second.ring_nodes()), (2, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn node_with_another_version_of_the_request_is_rejected_and_left_out() {
    for settings in ["", ENABLED] {
        let network = Network::new();
        let node = Node::<DeltaToCumulative>::start(&network, 1, settings);
        let older = join(&network, 2);
        let requests = Arc::new(AtomicUsize::new(0));
        let counted = requests.clone();
        older.calls().serve(&forward(), move |_| {
            counted.fetch_add(1, Relaxed);
            std::future::ready(Ok(Response::Malformed))
        });

        node.send(deltas(1));
        sleep(300 * SECOND).await;
        assert_eq!((node.output_items(), node.ring_nodes()), (20, 1));
        assert_eq!(node.metric("collector_otelcol_cluster_excluded_nodes"), 1);
        assert!(requests.load(Relaxed) < 15, "{requests:?}");

        let records = write_records(&[Record::<Infallible>::Input(deltas(2).into_parts().remove(0))]);
        let version_1 = compress(&records, vec![1, 0]).unwrap();
        let error = older.calls().ask(&forward(), "node-1", &version_1).await.unwrap_err();
        assert_eq!((error.rejection_kind(), node.output_items()), (Some(RejectionKind::Unsupported), 0));
    }
}

#[tokio::test(start_paused = true)]
async fn node_without_peers_flushes_for_a_stopping_source() {
    let node = Node::<TailSampling>::start(&Network::new(), 1, SAMPLE_ALL);
    sleep(SETTLE).await;
    node.send(spans(0..5, 1));
    node.component.release(Flush::All, &node.next);

    assert_eq!(node.output_items(), 5);
}

#[tokio::test(start_paused = true)]
async fn sender_waits_until_the_owner_has_passed_its_data_on() {
    let network = Network::new();
    let [sender, owner] = [1, 2].map(|number| Node::<DeltaToCumulative>::start(&network, number, ""));
    sleep(SETTLE).await;

    let result = send_tracked(&sender, deltas(1));
    assert_eq!(result.get(), None);
    sleep(SECOND / 20).await;
    let owned = owner.output_items();
    assert_eq!((result.get(), owned > 0), (Some(&true), true));

    *owner.exporter.capacity.lock() = Capacity::Blocked;
    let result = send_tracked(&sender, deltas(2));
    sleep(8 * SECOND).await;
    assert_eq!(result.get(), None);
    *owner.exporter.capacity.lock() = Capacity::Available;
    sleep(SETTLE).await;
    assert_eq!((result.get(), totals_of(10, &owner.output())), (Some(&true), owned));
}

#[tokio::test(start_paused = true)]
async fn message_that_is_sent_again_is_processed_once() {
    let network = Network::new();
    let owner = Node::<TailSampling>::start(&network, 1, SAMPLE_ALL);
    let sender = join(&network, 2);
    sleep(SETTLE).await;

    let terms = Terms::new(None, Footprint::default().group(false)).unwrap();
    let records = write_records(&[Record::<Infallible>::Input(spans([1], 1).into_parts().remove(0))]);
    for (run, number) in [(7, 1), (7, 1), (7, 2), (7, 1), (8, 1)] {
        let header = header("node-2", terms, MessageId { run, number });
        let encoded = header.encode();
        assert_eq!(Header::read(&mut &encoded[..]), Ok(header));

        let response = sender.calls().ask(&forward(), "node-1", &compress(&records, encoded).unwrap()).await;
        assert_eq!(response, Ok(Response::Unsettled));
    }

    sleep(31 * SECOND).await;
    assert_eq!(owner.output_items(), 3);
}
