//! Explains an unusual share: a node has no targets, or a few targets dominate its load.

use super::nodes::{NodeRow, NodeState, Shares};

/// A target is heavy if its load is at least an even share divided by this.
const HEAVY_DIVISOR: u64 = 4;
/// The percentage of an even share above which a node needs an explanation. Placement allows 15% more.
const OVERLOAD_PERCENT: u64 = 115;

/// Gives a reason to each node that needs one.
pub(super) fn annotate(nodes: &mut [NodeRow], shares: &Shares) {
    let total: u64 = shares.nodes.values().map(|share| share.load).sum();
    let targets: u64 = nodes.iter().map(|node| node.targets).sum();
    let participants = nodes.iter().filter(|node| node.state == NodeState::Participant).count();
    let even_share = total.checked_div(participants as u64).unwrap_or_default();

    for node in nodes.iter_mut().filter(|node| node.state != NodeState::NotMember) {
        let node_loads =
            shares.nodes.get(&node.name).into_iter().flat_map(|share| &share.largest_loads).copied();
        let heavy_loads: Vec<u64> =
            node_loads.filter(|load| *load > 0 && *load >= even_share / HEAVY_DIVISOR).collect();
        let heavy_load: u64 = heavy_loads.iter().sum();

        node.reason = match node.targets {
            0 if node.state == NodeState::Participant && !shares.nodes.contains_key(&node.name) => {
                Some("did not respond, so its targets are unknown".to_owned())
            }
            0 => Some(reason_for_no_targets(node, targets as usize, participants, total)),
            _ if heavy_load * 100 > even_share * OVERLOAD_PERCENT => Some(format!(
                "{} {}% of the cluster's load",
                count_phrase(heavy_loads.len()),
                heavy_load * 100 / total
            )),
            _ => None,
        };
    }
}

fn count_phrase(targets: usize) -> String {
    if targets == 1 { "1 target accounts for".to_owned() } else { format!("{targets} targets account for") }
}

fn reason_for_no_targets(node: &NodeRow, targets: usize, participants: usize, total: u64) -> String {
    match (&node.state, node.known) {
        (NodeState::Terminating, _) => "leaving; its targets have been handed over".to_owned(),
        (NodeState::Participant, Some(0)) => "discovered no targets in clustered components".to_owned(),
        (NodeState::Participant, _) if node.differs => {
            "discovered different targets than the other nodes".to_owned()
        }
        (NodeState::Participant, _) if targets < participants => {
            format!("there are fewer targets ({targets}) than nodes ({participants})")
        }
        (NodeState::Participant, _) if total == 0 => {
            "no target has been scraped yet, so target costs are unknown".to_owned()
        }
        (NodeState::Participant, _) => "receives its share within a minute of joining".to_owned(),
        _ => "not a participant yet; see its log for the reason".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str, targets: u64) -> NodeRow {
        NodeRow {
            name: name.to_owned(),
            state: NodeState::Participant,
            known: Some(40),
            targets,
            ..NodeRow::default()
        }
    }

    fn targets(loads: &[(&str, u64)]) -> Shares {
        let mut shares = Shares::default();
        for &(owner, load) in loads {
            let share = shares.nodes.entry(owner.to_owned()).or_default();
            share.load += load;
            share.largest_loads.push(load);
        }
        shares
    }

    fn reasons(mut nodes: Vec<NodeRow>, shares: &Shares) -> Vec<Option<String>> {
        annotate(&mut nodes, shares);
        nodes.into_iter().map(|node| node.reason).collect()
    }

    #[test]
    fn only_the_node_with_a_heavy_target_gets_a_reason() {
        let loads = [("a", 84), ("b", 4), ("b", 4), ("c", 4), ("c", 4)];
        let expected = [Some("1 target accounts for 84% of the cluster's load".to_owned()), None, None];
        assert_eq!(reasons(vec![node("a", 1), node("b", 2), node("c", 2)], &targets(&loads)), expected);
    }

    #[test]
    fn counts_heavy_targets_and_ignores_even_loads() {
        let loads = [("a", 100), ("a", 100), ("a", 1), ("b", 100), ("c", 99)];
        let expected = [Some("2 targets account for 50% of the cluster's load".to_owned()), None, None];
        assert_eq!(reasons(vec![node("a", 3), node("b", 1), node("c", 1)], &targets(&loads)), expected);
        assert_eq!(
            reasons(vec![node("a", 1), node("b", 1)], &targets(&[("a", 10), ("b", 11)])),
            [None, None]
        );
    }

    #[test]
    fn node_without_targets_always_has_a_reason() {
        let loads = targets(&[("a", 1), ("a", 1), ("a", 1), ("b", 0)]);
        let reason = |change: fn(&mut NodeRow)| {
            let mut idle = node("b", 0);
            change(&mut idle);
            reasons(vec![node("a", 3), idle], &loads)[1].clone().unwrap()
        };
        assert!(reason(|_| {}).contains("within a minute"));
        assert!(reason(|node| node.name = "silent".to_owned()).contains("did not respond"));
        assert!(reason(|node| node.known = Some(0)).contains("discovered no targets"));
        assert!(reason(|node| node.differs = true).contains("different targets"));
        assert!(reason(|node| node.state = NodeState::Terminating).contains("leaving"));
        assert!(reason(|node| node.state = NodeState::Viewer).contains("not a participant yet"));
        let with_few_targets = reasons(vec![node("a", 1), node("b", 0)], &targets(&[("a", 5), ("b", 0)]));
        assert_eq!(with_few_targets[1].as_deref(), Some("there are fewer targets (1) than nodes (2)"));
    }
}
