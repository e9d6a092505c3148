//! Redirects the targets of a `prometheus.scrape` that have the address of the agent itself.

use std::net::SocketAddr;

use sandbox::modules::Location;
use syntax::ast::Block;
use syntax::quoted;

use crate::edit::{Edits, attribute};

/// The names of the own host that need no lookup.
const OWN_HOSTS: &str = r"|(?i:localhost)\.?|127\.[0-9.]+|0\.0\.0\.0|\[::1?\]";
/// Matches `<address>;<path>` for the own metrics at the in-memory address, which serves all exporters.
const IN_MEMORY: &str = r"alloy\.internal:12345;(?:|/metrics|.*/prometheus\.exporter\.self\.[^/]+/metrics)";

/// Passes the targets through rules that replace Alloy's default address with that of `proxy`. Targets may
/// be known only at run time. Their `instance` label keeps the configured address.
pub fn redirect(scrape: &Block, location: &Location<'_>, proxy: SocketAddr, edits: &mut Edits) {
    let Some(targets) = attribute(scrape, "targets") else { return };
    let targets = location.source(scrape, targets.value.span.range());
    let label = format!("collector_compare_{}", scrape.label().unwrap_or_default());
    let [before_host, after_host] =
        [format!("(?:{OWN_HOSTS}|"), format!("):12345;.*|{IN_MEMORY}")].map(|text| quoted(&text));

    let rule = |sources: &str, regex: &str, target: &str, replacement: &str| {
        format!(
            "rule {{\nsource_labels = [{sources}]\nregex = {regex}\ntarget_label = \"{target}\"\n\
             replacement = \"{replacement}\"\n}}\n"
        )
    };
    let is_own = format!("{before_host} + constants.hostname + {after_host}");
    let rules = [
        rule(r#""__address__", "__metrics_path__""#, &is_own, "__tmp_own", "1"),
        rule(r#""__tmp_own", "instance", "__address__""#, r#""1;;(.*)""#, "instance", "$1"),
        rule(r#""__tmp_own""#, r#""1""#, "__address__", &proxy.to_string()),
        rule(r#""__tmp_own""#, r#""1""#, "__scheme__", "http"),
    ];

    edits.insert_before(
        scrape,
        &format!("discovery.relabel \"{label}\" {{\ntargets = {targets}\n{}}}", rules.concat()),
    );
    edits.set(scrape, "targets", &format!("discovery.relabel.{label}.output"));
}
