//! Computes the evaluation order and detects cycles with Tarjan's algorithm, which yields strongly connected
//! components with dependencies before their dependants.

use std::cell::LazyCell;
use std::collections::HashMap;
use std::sync::Arc;

use syntax::{Diagnostic, Diagnostics};

use super::{Dependency, Kind, PlannedNode};

/// The maximum number of references that are listed for a cycle.
const MAX_LISTED_REFERENCES: usize = 8;

/// Returns the evaluation order: dependencies first, settings before components, and otherwise source order.
/// Reports every cycle. The order within a cycle is arbitrary.
pub(super) fn order(nodes: &[PlannedNode], findings: &mut Diagnostics) -> Vec<usize> {
    let index = LazyCell::new(|| {
        nodes.iter().enumerate().map(|(index, node)| (&node.id, index)).collect::<HashMap<&Arc<str>, usize>>()
    });
    let edges: Vec<Vec<usize>> = nodes
        .iter()
        .map(|node| {
            node.dependencies.iter().filter_map(|dependency| index.get(&dependency.id).copied()).collect()
        })
        .collect();
    let mut roots: Vec<usize> = (0..nodes.len()).collect();
    roots.sort_by_key(|root| nodes.get(*root).is_none_or(|node| matches!(node.kind, Kind::Component(_))));
    let groups = Tarjan::run(&edges, &roots);
    let is_cycle =
        |group: &&Vec<usize>| group.len() > 1 || group.iter().any(|node| edges[*node].contains(node));
    for group in groups.iter().filter(is_cycle) {
        findings.extend(cycle_diagnostics(nodes, group));
    }
    groups.into_iter().flatten().collect()
}

/// Returns the diagnostics for a strongly connected component.
fn cycle_diagnostics(nodes: &[PlannedNode], group: &[usize]) -> Vec<Diagnostic> {
    let mut sorted = group.to_vec();
    sorted.sort_unstable();
    let members: Vec<&PlannedNode> = sorted.iter().filter_map(|index| nodes.get(*index)).collect();
    let mut diagnostics: Vec<Diagnostic> = members
        .iter()
        .filter_map(|node| {
            Some((node, node.dependencies.iter().find(|dependency| dependency.id == node.id)?))
        })
        .map(|(node, self_reference)| {
            Diagnostic::error(node.block.file(), self_reference.span, format!("self reference: {}", node.id))
                .with_help(Some("a component cannot use its own exports; refer to another component"))
        })
        .collect();
    if members.len() > 1 {
        diagnostics.extend(cycle(&members));
    }
    diagnostics
}

fn cycle(members: &[&PlannedNode]) -> Option<Diagnostic> {
    let first_edge_in_cycle = |node: &PlannedNode| -> Option<Dependency> {
        let is_in_cycle = |dependency: &&Dependency| {
            dependency.id != node.id && members.iter().any(|member| member.id == dependency.id)
        };
        node.dependencies.iter().find(is_in_cycle).cloned()
    };
    let links: Vec<(&PlannedNode, Dependency)> =
        members.iter().filter_map(|node| Some((*node, first_edge_in_cycle(node)?))).collect();
    let references = links.iter().take(MAX_LISTED_REFERENCES).map(|(node, to)| {
        let start = to.span.start;
        format!("{} refers to {} at {}:{start}", node.id, to.id, node.block.file())
    });
    let help = references.collect::<Vec<_>>().join(", ");
    let ids: Vec<&str> = members.iter().map(|node| &*node.id).collect();
    let (first, to) = links.first()?;
    Some(
        Diagnostic::error(first.block.file(), to.span, format!("cycle: {}", ids.join(", ")))
            .with_help(Some(help)),
    )
}

/// An iterative version of Tarjan's algorithm, because a long chain of references could overflow the stack.
struct Tarjan<'a> {
    edges: &'a [Vec<usize>],
    state: Vec<NodeState>,
    /// Nodes whose group is not complete yet.
    stack: Vec<usize>,
    groups: Vec<Vec<usize>>,
    visit_count: usize,
}

#[derive(Clone, Copy, Default)]
struct NodeState {
    /// The position in the visit order, or `None` if the node has not been visited.
    visit_index: Option<usize>,
    /// The lowest visit index of a reachable open node.
    low_link: usize,
    is_on_stack: bool,
}

impl<'a> Tarjan<'a> {
    fn run(edges: &'a [Vec<usize>], roots: &[usize]) -> Vec<Vec<usize>> {
        let mut search = Self {
            edges,
            state: vec![NodeState::default(); edges.len()],
            stack: vec![],
            groups: vec![],
            visit_count: 0,
        };
        for root in roots {
            if search.state[*root].visit_index.is_none() {
                search.visit(*root);
            }
        }
        search.groups
    }

    fn visit(&mut self, root: usize) {
        self.enter(root);
        // Each node on the current path, with the number of its edges that have been followed.
        let mut path = vec![(root, 0)];
        while let Some((node, followed)) = path.last_mut() {
            let node = *node;
            let next = self.edges[node].get(*followed).copied();
            *followed += 1;
            match next {
                Some(to) => match self.state[to].visit_index {
                    None => {
                        self.enter(to);
                        path.push((to, 0));
                    }
                    Some(entered) if self.state[to].is_on_stack => self.update_low_link(node, entered),
                    Some(_) => {}
                },
                None => {
                    path.pop();
                    if let Some((parent, _)) = path.last() {
                        self.update_low_link(*parent, self.state[node].low_link);
                    }
                    self.leave(node);
                }
            }
        }
    }

    fn enter(&mut self, node: usize) {
        self.visit_count += 1;
        self.state[node] =
            NodeState { visit_index: Some(self.visit_count), low_link: self.visit_count, is_on_stack: true };
        self.stack.push(node);
    }

    fn update_low_link(&mut self, node: usize, entered: usize) {
        self.state[node].low_link = self.state[node].low_link.min(entered);
    }

    fn leave(&mut self, node: usize) {
        if Some(self.state[node].low_link) != self.state[node].visit_index {
            return;
        }
        let begin = self.stack.iter().rposition(|open| *open == node).unwrap_or_default();
        let group = self.stack.split_off(begin);
        group.iter().for_each(|member| self.state[*member].is_on_stack = false);
        self.groups.push(group);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(edges: &[&[usize]]) -> Vec<Vec<usize>> {
        let edges: Vec<Vec<usize>> = edges.iter().map(|to| to.to_vec()).collect();
        let roots: Vec<usize> = (0..edges.len()).collect();
        let mut groups = Tarjan::run(&edges, &roots);
        groups.iter_mut().for_each(|group| group.sort_unstable());
        groups
    }

    #[test]
    fn dependencies_come_first_and_order_is_otherwise_kept() {
        assert_eq!(groups(&[&[2], &[], &[3], &[]]), [[3], [2], [0], [1]]);
    }

    #[test]
    fn only_cycle_members_form_a_group() {
        assert_eq!(groups(&[&[1], &[2], &[1, 3], &[]]), [vec![3], vec![1, 2], vec![0]]);
        assert_eq!(groups(&[&[1], &[2], &[0], &[4], &[3]]), [vec![0, 1, 2], vec![3, 4]]);
    }

    #[test]
    fn a_very_long_chain_does_not_exhaust_the_stack() {
        let edges: Vec<Vec<usize>> = (0..200_000).map(|index| vec![index + 1]).chain([vec![]]).collect();
        let components = Tarjan::run(&edges, &[0]);
        assert_eq!(components.len(), 200_001);
        assert_eq!(components[0], [200_000]);
    }
}
