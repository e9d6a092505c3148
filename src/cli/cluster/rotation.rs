//! The cluster keys below the table of `collector cluster nodes`, which show the progress of a rotation.

use std::collections::BTreeMap;

use super::nodes::{NodeRow, NodeState};

/// The number of nodes that a line names.
const MAX_NAMES: usize = 5;

/// Describes which nodes have which keys. Empty for a cluster without a key.
pub(super) fn progress(nodes: &[NodeRow]) -> String {
    let mut groups: BTreeMap<&[String], Vec<&str>> = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.state != NodeState::NotMember) {
        groups.entry(&node.keys).or_default().push(&node.name);
    }

    match Vec::from_iter(groups.keys().copied())[..] {
        [] | [[]] => String::new(),
        [keys @ [_]] => format!("\nCluster key on all nodes: {}.\n", describe(keys)),
        [keys] => format!(
            "\nCluster keys on all nodes: {}. This step of the rotation is complete.\n",
            describe(keys)
        ),
        _ => {
            let lines = groups.iter().map(|(keys, names)| format!("  {}: {}\n", list(names), describe(keys)));
            let heading =
                "\nThe cluster keys differ. Wait until they match before the next step of a rotation.\n";
            lines.fold(heading.to_owned(), |text, line| text + &line)
        }
    }
}

fn describe(keys: &[String]) -> String {
    match keys {
        [] => "no key".to_owned(),
        [key] => key.clone(),
        [active, accepted @ ..] => format!("{active} is active, {} is also accepted", accepted.join(", ")),
    }
}

fn list(names: &[&str]) -> String {
    match names.split_at_checked(MAX_NAMES) {
        Some((shown, rest @ [_, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the text for nodes with these keys, and for a row of unowned targets.
    fn progress_of(keys: &[&str]) -> String {
        let nodes = keys.iter().zip(1..).map(|(keys, number)| NodeRow {
            name: format!("n{number}"),
            state: NodeState::Participant,
            keys: keys.split_whitespace().map(str::to_owned).collect(),
            ..NodeRow::default()
        });
        progress(&Vec::from_iter(nodes.chain([NodeRow::default()])))
    }

    #[test]
    fn matching_keys_take_one_line() {
        assert_eq!(progress_of(&["", ""]), "");
        assert_eq!(progress_of(&["01d0", "01d0"]), "\nCluster key on all nodes: 01d0.\n");
        assert_eq!(
            progress_of(&["4e37 01d0", "4e37 01d0"]),
            "\nCluster keys on all nodes: 4e37 is active, 01d0 is also accepted. This step of the rotation is complete.\n"
        );
    }

    #[test]
    fn differing_keys_are_listed_with_their_nodes() {
        let expected = "
The cluster keys differ. Wait until they match before the next step of a rotation.
  n8: no key
  n2, n3, n4, n5, n6 and 1 more: 01d0
  n1: 01d0 is active, 4e37 is also accepted
";
        assert_eq!(progress_of(&["01d0 4e37", "01d0", "01d0", "01d0", "01d0", "01d0", "01d0", ""]), expected);
    }
}
