//! The CPU time and heap memory of components, for the overview and the component pages.

use std::cmp::Reverse;

use attribution::{CostOwner, Usage};
use runtime::ComponentInfo;

use super::page::{self, Column, Line, Part, Table, text};

/// The number of components that are listed for each resource.
const TOP_COMPONENTS: usize = 5;

/// Describes the usage of one component.
pub(super) fn summary_line(id: &str) -> Option<Line> {
    let usage = CostOwner::find(id)?.usage();
    Some(text(format!(
        "Estimated usage on this node: {} of memory, {} of CPU time",
        memory(usage),
        cpu(usage)
    )))
}

/// Lists the components that use the most memory or CPU time.
pub(super) fn overview_section(components: &[ComponentInfo]) -> Part {
    let usages = components.iter().filter_map(|info| Some((&*info.id, CostOwner::find(&info.id)?.usage())));
    let row = |name: Line, usage: Usage| vec![name, text(memory(usage)), text(cpu(usage))];
    let mut rows: Vec<_> = largest(usages.collect())
        .into_iter()
        .map(|(id, usage)| row(vec![page::component(id)], usage))
        .collect();
    rows.push(row(text("Unattributed"), CostOwner::UNATTRIBUTED.usage()));
    let table = Table {
        id: "resources",
        columns: vec![Column::text("Component"), Column::numeric("Memory"), Column::numeric("CPU time")],
        rows,
        empty: Line::new(),
    };
    Part::Section("Top resource usage on this node", vec![Part::Table(table)])
}

/// Selects the top components of each resource, sorted by memory.
fn largest(mut usages: Vec<(&str, Usage)>) -> Vec<(&str, Usage)> {
    usages.sort_by_key(|(_, usage)| Reverse(usage.cpu));
    let top_cpu: Vec<&str> = usages.iter().take(TOP_COMPONENTS).map(|(id, _)| *id).collect();
    usages.sort_by_key(|(_, usage)| Reverse(usage.live_bytes));
    let ranked = usages.into_iter().enumerate();
    ranked
        .filter(|(rank, (id, _))| *rank < TOP_COMPONENTS || top_cpu.contains(id))
        .map(|(_, entry)| entry)
        .collect()
}

fn memory(usage: Usage) -> String {
    format!("{:.1} MiB", usage.live_bytes as f64 / f64::from(1_u32 << 20))
}

fn cpu(usage: Usage) -> String {
    format!("{:.1} s", usage.cpu.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn lists_top_memory_and_top_cpu_users() {
        let ids = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"];
        let usages = ids.into_iter().zip(0_u64..).map(|(id, rank)| {
            (id, Usage { cpu: Duration::from_secs(rank), live_bytes: 100 - rank, allocated_bytes: 0 })
        });
        let listed: String = largest(usages.collect()).into_iter().map(|(id, _)| id).collect();
        assert_eq!(listed, "abcdeghijk");
    }
}
