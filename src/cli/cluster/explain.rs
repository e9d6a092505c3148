//! `collector cluster explain TARGET`: everything that the cluster knows about a target.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use anyhow::Result;
use clap::Args;
use serde_json::Value;
use url::form_urlencoded::byte_serialize;

use super::client::ClientArgs;
use super::explanation::{Basis, Candidate, ExplainedTarget, Explanation, Phase, View};
use super::table::printable;
use super::target_list::Health;

/// Show everything about a target
#[derive(Args)]
pub(super) struct Explain {
    /// The target's URL, address, instance, job, pod or Service, or a part of its URL or of a label
    target: String,
    #[command(flatten)]
    asked: ClientArgs,
}

impl Explain {
    pub(super) async fn run(&self) -> Result<String> {
        let target: String = byte_serialize(self.target.as_bytes()).collect();
        let data: Value = self.asked.search(&format!("/api/v1/cluster/explain?target={target}")).await?;
        self.asked.format_data(&data, |explanation: &Explanation| render(explanation).unwrap_or_default())
    }
}

fn render(explanation: &Explanation) -> Result<String, fmt::Error> {
    let mut text = String::new();

    for (index, target) in explanation.targets.iter().enumerate() {
        if index > 0 {
            text.push('\n');
        }
        write_target(&mut text, target)?;
    }

    let omitted = explanation.found.saturating_sub(explanation.targets.len());
    if omitted > 0 {
        writeln!(text, "\n{omitted} more targets match; use a more specific query")?;
    }

    if !explanation.dropped.is_empty() {
        text.push('\n');
    }
    for dropped in &explanation.dropped {
        writeln!(text, "{}", printable(dropped))?;
    }
    Ok(text)
}

fn write_target(text: &mut String, target: &ExplainedTarget) -> fmt::Result {
    writeln!(text, "{}  ({})", printable(&target.scrape_url), printable(&target.scrape_pool))?;
    write_health(text, target)?;
    write_owner(text, &target.views)?;
    write_placement(text, target)?;

    let interval = format_seconds(target.schedule.interval_ms);
    let phase = format_seconds(target.schedule.phase_ms);
    write_line(text, "scraped", format!("every {interval} at offset {phase}, on any node"))?;

    write_line(text, "key", &target.key)?;
    write_path(text, target)?;
    write_line(text, "labels", format_labels(&target.labels))?;

    let preferred_node = target.candidates.first().map(|first| first.node.as_str());
    for view in target.views.iter().filter(|view| view.proposes.as_deref() != preferred_node) {
        let proposed_node = view.proposes.as_deref().unwrap_or_default();
        write_line(text, "differs", format!("{} proposes {proposed_node}", view.node))?;
    }
    Ok(())
}

/// Writes the target's health, which matters most when data is missing.
fn write_health(text: &mut String, target: &ExplainedTarget) -> fmt::Result {
    let health = match &target.health {
        // There is no owner, or its version does not report health.
        None | Some(Health::Unknown) => {
            return write_line(
                text,
                "health",
                "unknown: not scraped yet, or its owner does not report health",
            );
        }
        Some(health) => health.as_str(),
    };

    let time = target.last_scrape.as_deref().unwrap_or_default();
    let duration = target.last_scrape_duration.unwrap_or_default();
    let samples = target.samples.unwrap_or_default();
    write_line(
        text,
        "health",
        format!("{health}; last scraped {time} in {duration:.3} s, {samples} samples"),
    )?;

    match target.last_error.as_deref() {
        None | Some("") => Ok(()),
        Some(error) => write_line(text, "error", error),
    }
}

/// Writes which node owns the target, since when, and why.
fn write_owner(text: &mut String, views: &[View]) -> fmt::Result {
    let mut owners = views.iter().filter(|view| view.phase == Phase::Held).peekable();
    if owners.peek().is_none() {
        let no_owner =
            if views.is_empty() { "this node (clustering is disabled)" } else { "currently unassigned" };
        write_line(text, "node", no_owner)?;
    }

    for owner in owners {
        let since = owner.since.as_ref().map(|since| format!(", since {since}")).unwrap_or_default();
        write_line(text, "node", format!("{}{since}: {}", owner.node, owner.reason))?;
    }

    for view in views {
        if let Phase::Other(transition) = &view.phase {
            write_line(text, "", format!("{}: {transition}", view.node))?;
        }
    }
    Ok(())
}

/// Writes the zones, the reason for the assignment, and the next candidates.
fn write_placement(text: &mut String, target: &ExplainedTarget) -> fmt::Result {
    if let Some((target_zone, owner_zone)) = zones(target) {
        write_line(text, "zone", node_state::ownership::compare_zones(target_zone, owner_zone))?;
    }

    let Some((first, others)) = target.candidates.split_first() else { return Ok(()) };
    write_line(text, "reason", placement_reason(target, first))?;

    if others.is_empty() {
        write_line(text, "next", "none: there is no other node")?;
    } else {
        let names: Vec<&str> = others.iter().map(|candidate| candidate.node.as_str()).collect();
        write_line(text, "next", names.join(", "))?;
    }

    for candidate in target.candidates.iter().filter(|candidate| candidate.knows_target == Some(false)) {
        write_line(text, "", format!("{} has not discovered it", candidate.node))?;
    }
    Ok(())
}

/// Returns the zones of the target and of its owner, if both have one.
fn zones(target: &ExplainedTarget) -> Option<(&str, &str)> {
    target.zone.as_deref().zip(target.owner_zone.as_deref())
}

/// Explains why a candidate ranks first.
fn placement_reason(target: &ExplainedTarget, candidate: &Candidate) -> String {
    let node = &candidate.node;
    let has_zones = zones(target).is_some();

    match &candidate.basis {
        Basis::Ring => format!("the hash ring selects {node}"),
        Basis::Table if has_zones => format!("the placement table assigns {node}, by load and zone"),
        Basis::Table => format!("the placement table assigns {node} to balance load"),
        Basis::Backup => format!("the placement table assigns {node} as the backup for an unavailable node"),
        Basis::Other(rule) => format!("{node}: {rule}"),
    }
}

/// Writes the components that the target passed through, and the changes that their rules made.
fn write_path(text: &mut String, target: &ExplainedTarget) -> fmt::Result {
    let mut names: Vec<&str> = target.path.iter().map(|hop| hop.component.as_str()).collect();
    names.push(&target.scrape_pool);
    write_line(text, "from", names.join(" > "))?;

    for hop in &target.path {
        for step in &hop.steps {
            let rule = format!("{} rule {} ({})", hop.component, step.rule, step.action);

            for change in &step.changes {
                let description = match &change.after {
                    Some(after) => format!("{}={after:?}", change.label),
                    None => format!("{} removed", change.label),
                };
                write_line(text, "", format!("{rule}: {description}"))?;
            }
        }
    }
    Ok(())
}

fn write_line(text: &mut String, heading: &str, value: impl fmt::Display) -> fmt::Result {
    writeln!(text, "  {heading:<8}  {}", printable(&value.to_string()))
}

fn format_labels(labels: &BTreeMap<String, String>) -> String {
    let pairs: Vec<String> = labels.iter().map(|(name, value)| format!("{name}={value:?}")).collect();
    format!("{{{}}}", pairs.join(", "))
}

fn format_seconds(ms: u64) -> String {
    format!("{} s", ms as f64 / 1_000.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::client::decode;
    use super::*;

    #[test]
    fn renders_owner_path_and_next_candidates() {
        let target = json!({
            "scrapeUrl": "http://a:1/metrics",
            "scrapePool": "prometheus.scrape.pods",
            "key": "00000000000000ab",
            "labels": { "instance": "a:1", "job": "pods" },
            "health": "down",
            "lastError": "connection refused",
            "lastScrape": "2023-11-14T22:15:00Z",
            "lastScrapeDuration": 0.0021,
            "samples": 0,
            "slots": { "intervalMs": 15_000, "phaseMs": 11_100 },
            "candidates": [
                { "node": "n1", "because": "table", "knowsTarget": true },
                { "node": "n0", "because": "fallback", "knowsTarget": false },
            ],
            "views": [
                { "node": "n0", "stands": "left to others", "proposes": "n1", "since": null, "reason": "" },
                { "node": "n1", "stands": "held", "proposes": "n1", "since": "2023-11-14T22:13:20Z", "reason": "taken over from n0" },
                { "node": "n2", "stands": "being claimed", "proposes": "n2", "since": null, "reason": "" },
            ],
            "way": [
                { "component": "discovery.file.a", "steps": [] },
                { "component": "discovery.relabel.b", "steps": [
                    { "rule": 2, "action": "replace", "changes": [{ "label": "zone", "before": null, "after": "x" }] },
                    { "rule": 3, "action": "labeldrop", "changes": [{ "label": "tmp", "before": "1", "after": null }] },
                ] },
            ],
        });
        let expected = "\
http://a:1/metrics  (prometheus.scrape.pods)
  health    down; last scraped 2023-11-14T22:15:00Z in 0.002 s, 0 samples
  error     connection refused
  node      n1, since 2023-11-14T22:13:20Z: taken over from n0
            n2: being claimed
  reason    the placement table assigns n1 to balance load
  next      n0
            n0 has not discovered it
  scraped   every 15 s at offset 11.1 s, on any node
  key       00000000000000ab
  from      discovery.file.a > discovery.relabel.b > prometheus.scrape.pods
            discovery.relabel.b rule 2 (replace): zone=\"x\"
            discovery.relabel.b rule 3 (labeldrop): tmp removed
  labels    {instance=\"a:1\", job=\"pods\"}
  differs   n2 proposes n2

4 more targets match; use a more specific query

discovery.relabel.c drops a:1: rule 1
";
        let dropped = ["discovery.relabel.c drops a:1: rule 1"];
        let data = json!({ "targets": [target], "found": 5, "dropped": dropped });
        assert_eq!(render(&decode(&data).unwrap()).unwrap(), expected);
    }

    #[test]
    fn owner_that_reports_no_status_has_unknown_health() {
        let data = json!({ "targets": [{
            "health": null, "lastError": null, "lastScrape": null, "lastScrapeDuration": null, "samples": null,
            "owner": null, "zone": null, "ownerZone": null,
        }] });

        let text = render(&decode(&data).unwrap()).unwrap();

        assert!(text.contains("health    unknown: not scraped yet"), "{text}");
    }
}
