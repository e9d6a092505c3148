//! Warns about the settings of a host exporter's collector that does not run.

use syntax::Diagnostic;
use syntax::ast::{Block, Body, Expr, ExprKind};

/// The blocks of `prometheus.exporter.unix` and their collectors. Blocks of collectors that are not
/// implemented have a warning of their own.
const UNIX_BLOCKS: [(&str, &str); 16] = [
    ("arp", "arp"),
    ("bcache", "bcache"),
    ("cpu", "cpu"),
    ("disk", "diskstats"),
    ("filesystem", "filesystem"),
    ("hwmon", "hwmon"),
    ("ipvs", "ipvs"),
    ("netclass", "netclass"),
    ("netdev", "netdev"),
    ("netstat", "netstat"),
    ("powersupply", "powersupplyclass"),
    ("sysctl", "sysctl"),
    ("systemd", "systemd"),
    ("tapestats", "tapestats"),
    ("textfile", "textfile"),
    ("vmstat", "vmstat"),
];

/// The collectors among [`UNIX_BLOCKS`] that run only on request.
const OFF_BY_DEFAULT: [&str; 2] = ["sysctl", "systemd"];

/// Lints the blocks of a component.
pub(crate) fn lint(component: &str, block: &Block, warnings: &mut Vec<Diagnostic>) {
    if component == "prometheus.exporter.unix" {
        warnings.extend(unused_settings(&block.body).unwrap_or_default());
    }
}

/// Returns `None` if an expression selects the collectors.
fn unused_settings(exporter: &Body) -> Option<Vec<Diagnostic>> {
    let enabled = literal_list(exporter, "enable_collectors")?;
    let selected = literal_list(exporter, "set_collectors")?;
    let disabled = literal_list(exporter, "disable_collectors")?;
    let argument = if selected.is_empty() { "enable_collectors" } else { "set_collectors" };

    let check = |block: &Block| {
        let (_, collector) = UNIX_BLOCKS.into_iter().find(|(name, _)| block.full_name() == *name)?;

        // A collector in `disable_collectors` is off deliberately.
        let is_listed = enabled.iter().chain(&selected).chain(&disabled).any(|name| name == collector);
        let runs_by_default = selected.is_empty() && !OFF_BY_DEFAULT.contains(&collector);
        if is_listed || runs_by_default {
            return None;
        }

        let message = format!("the `{collector}` collector is not enabled, so this block has no effect");
        let finding = Diagnostic::warning(block.file(), block.header_span(), message);
        Some(finding.with_help(Some(format!("add \"{collector}\" to `{argument}`"))))
    };
    Some(exporter.blocks().filter_map(check).collect())
}

/// Returns the strings of a list, which is empty by default, or `None` if they are not all literals.
fn literal_list(body: &Body, name: &str) -> Option<Vec<String>> {
    match body.attribute(name).map(|list| &list.value.kind) {
        None => Some(Vec::new()),
        Some(ExprKind::Array(items)) => items.iter().map(Expr::string_literal).collect(),
        Some(_) => None,
    }
}
