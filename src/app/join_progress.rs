//! Prints the progress of `collector join` to stderr. On failure, prints the peer, the failed step and a
//! remedy.

use std::time::Duration;

use cluster::{Cluster, JoinEvent};
use scrape::TargetRegistry;

use crate::cli::print_stderr as say;

/// The delay after admission before the target count is printed, since keys arrive within a few gossip
/// rounds. If peers hold all targets, the first handover takes longer: it waits until the placement table
/// includes this node.
const SHARE_DELAY: Duration = Duration::from_secs(2);
const FIRST_SHARE_TIMEOUT: Duration = Duration::from_secs(20);

/// Prints events until the node is admitted and has its share. Later events appear in the log.
pub async fn print_progress(cluster: Cluster, targets: TargetRegistry) {
    let mut events = cluster.join_events();
    loop {
        match events.recv().await {
            Ok(event) => {
                say(format_args!("join: {}", describe(&event)));
                if event == JoinEvent::Admitting {
                    tokio::time::sleep(SHARE_DELAY).await;
                    say(format_args!("join: {}", wait_for_share(&targets).await));
                    return;
                }
            }
            Err(tokio::sync::broadcast::error::RecvError::Lagged(_)) => {}
            Err(tokio::sync::broadcast::error::RecvError::Closed) => return,
        }
    }
}

/// Waits until this node owns a target, or until a timeout, and describes its share.
async fn wait_for_share(targets: &TargetRegistry) -> String {
    let deadline = tokio::time::Instant::now() + FIRST_SHARE_TIMEOUT;
    loop {
        let (owned, total) = targets.counts();
        if owned > 0 || total == 0 {
            return format!("owns {owned} of {total} targets");
        }
        if tokio::time::Instant::now() > deadline {
            return format!("owns none of {total} targets yet; run `collector cluster nodes` to see why");
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn describe(event: &JoinEvent) -> String {
    match event {
        JoinEvent::Resolved { address, addrs } => {
            let addrs: Vec<String> = addrs.iter().map(ToString::to_string).collect();
            format!(
                "{address} resolved to {}",
                if addrs.is_empty() { "nothing".to_owned() } else { addrs.join(", ") }
            )
        }
        JoinEvent::Reached { addr, name } => format!("reached {name} at {addr}"),
        JoinEvent::Failed { peer, step, cause, remedy } => {
            format!("{peer} failed at step {}: {cause}; {remedy}", step.as_str())
        }
        JoinEvent::Waiting { unaccounted } if unaccounted.is_empty() => {
            "waiting for the other nodes, which are still discovering peers".to_owned()
        }
        JoinEvent::Waiting { unaccounted } => {
            format!("no node is reachable at {}; retrying", unaccounted.join(", "))
        }
        JoinEvent::Ring { nodes: 1, new_cluster: true, .. } => {
            "started a new cluster: no other node is reachable".to_owned()
        }
        JoinEvent::Ring { nodes, same_config, new_cluster } => {
            let verb = if *new_cluster { "started" } else { "joined" };
            let matching_nodes =
                if same_config == nodes { "all".to_owned() } else { format!("{same_config} of them") };
            format!("{verb} a cluster of {nodes} nodes, {matching_nodes} with this configuration")
        }
        JoinEvent::BelowSize { participants, wanted } => {
            format!("waiting for the cluster to reach {wanted} nodes; it has {participants}")
        }
        JoinEvent::Admitting => "ready to accept targets".to_owned(),
        JoinEvent::Superseded { cause } => format!("lost cluster membership: {cause}"),
        other => format!("{other:?}"),
    }
}
