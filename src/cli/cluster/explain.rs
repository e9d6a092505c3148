//! `collector cluster explain TARGET`: everything that the cluster knows about a target.

use std::fmt::{self, Write as _};

use anyhow::Result;
use clap::Args;
use serde_json::Value;
use url::form_urlencoded::byte_serialize;

use super::client::ClientArgs;
use super::table::printable;

/// Show everything about a target
#[derive(Args)]
pub(super) struct Explain {
    /// The target's URL, address, instance or job, or a part of its URL
    target: String,
    #[command(flatten)]
    asked: ClientArgs,
}

impl Explain {
    pub(super) async fn run(&self) -> Result<String> {
        let target: String = byte_serialize(self.target.as_bytes()).collect();
        let data = self.asked.get_data(&format!("/api/v1/cluster/explain?target={target}")).await?;
        self.asked.format_output(&data, |data| render(data).unwrap_or_default())
    }
}

fn render(data: &Value) -> Result<String, fmt::Error> {
    let mut text = String::new();
    let targets = data["targets"].as_array().map_or(&[][..], Vec::as_slice);
    for (index, target) in targets.iter().enumerate() {
        if index > 0 {
            text.push('\n');
        }
        write_target(&mut text, target)?;
    }
    let omitted = data["found"].as_u64().unwrap_or_default().saturating_sub(targets.len() as u64);
    if omitted > 0 {
        writeln!(text, "\n{omitted} more targets match; use a more specific query")?;
    }
    for (index, dropped) in data["dropped"].as_array().into_iter().flatten().enumerate() {
        writeln!(text, "{}{}", if index == 0 { "\n" } else { "" }, printable(as_str_or_empty(dropped)))?;
    }
    Ok(text)
}

fn write_target(text: &mut String, target: &Value) -> fmt::Result {
    writeln!(
        text,
        "{}  ({})",
        as_str_or_empty(&target["scrapeUrl"]),
        as_str_or_empty(&target["scrapePool"])
    )?;
    write_health(text, target)?;
    let views = target["views"].as_array().map_or(&[][..], Vec::as_slice);
    write_owner(text, views)?;
    let zones = admin::describe_zones(target);
    if let Some(zones) = &zones {
        write_line(text, "zone", printable(zones))?;
    }
    let candidates = target["candidates"].as_array().map_or(&[][..], Vec::as_slice);
    if let Some(first) = candidates.first() {
        write_line(text, "reason", placement_reason(first, zones.is_some()))?;
        let next: Vec<&str> =
            candidates[1..].iter().map(|candidate| as_str_or_empty(&candidate["node"])).collect();
        write_line(
            text,
            "next",
            if next.is_empty() { "none: there is no other node".to_owned() } else { next.join(", ") },
        )?;
        for unknown_node in candidates.iter().filter(|candidate| candidate["knowsTarget"] == false) {
            write_line(
                text,
                "",
                format!("{} has not discovered it", as_str_or_empty(&unknown_node["node"])),
            )?;
        }
    }
    let (interval, phase) = (
        target["slots"]["intervalMs"].as_u64().unwrap_or(0),
        target["slots"]["phaseMs"].as_u64().unwrap_or(0),
    );
    write_line(
        text,
        "scraped",
        format!("every {} at offset {}, on any node", format_seconds(interval), format_seconds(phase)),
    )?;
    write_line(text, "key", as_str_or_empty(&target["key"]))?;
    write_path(text, target)?;
    write_line(text, "labels", format_labels(&target["labels"]))?;
    let preferred_node = candidates.first().map_or(&Value::Null, |first| &first["node"]);
    for view in views.iter().filter(|view| view["proposes"] != *preferred_node) {
        write_line(
            text,
            "differs",
            format!("{} proposes {}", as_str_or_empty(&view["node"]), as_str_or_empty(&view["proposes"])),
        )?;
    }
    Ok(())
}

/// Writes the target's health, which matters most when data is missing.
fn write_health(text: &mut String, target: &Value) -> fmt::Result {
    let health = match as_str_or_empty(&target["health"]) {
        // There is no owner, or its version does not report health.
        "" | "unknown" => {
            return write_line(
                text,
                "health",
                "unknown: not scraped yet, or its owner does not report health",
            );
        }
        health => health,
    };
    let duration = target["lastScrapeDuration"].as_f64().unwrap_or_default();
    let samples = target["samples"].as_u64().unwrap_or_default();
    write_line(
        text,
        "health",
        format!(
            "{health}; last scraped {} in {duration:.3} s, {samples} samples",
            as_str_or_empty(&target["lastScrape"])
        ),
    )?;
    match as_str_or_empty(&target["lastError"]) {
        "" => Ok(()),
        error => write_line(text, "error", printable(error)),
    }
}

/// Writes which node owns the target, since when, and why.
fn write_owner(text: &mut String, views: &[Value]) -> fmt::Result {
    let mut owners = views.iter().filter(|view| view["stands"] == "held").peekable();
    if owners.peek().is_none() {
        let no_owner =
            if views.is_empty() { "this node (clustering is disabled)" } else { "currently unassigned" };
        write_line(text, "node", no_owner)?;
    }
    for owner in owners {
        let since = owner["since"].as_str().map(|since| format!(", since {since}")).unwrap_or_default();
        write_line(
            text,
            "node",
            format!("{}{since}: {}", as_str_or_empty(&owner["node"]), as_str_or_empty(&owner["reason"])),
        )?;
    }
    for view in
        views.iter().filter(|view| !["held", "left to others"].contains(&as_str_or_empty(&view["stands"])))
    {
        write_line(
            text,
            "",
            format!("{}: {}", as_str_or_empty(&view["node"]), as_str_or_empty(&view["stands"])),
        )?;
    }
    Ok(())
}

/// Explains why a candidate ranks first.
fn placement_reason(candidate: &Value, has_zone: bool) -> String {
    let node = as_str_or_empty(&candidate["node"]);
    match as_str_or_empty(&candidate["because"]) {
        "ring" => format!("the hash ring selects {node}"),
        "table" if has_zone => format!("the placement table assigns {node}, by load and zone"),
        "table" => format!("the placement table assigns {node} to balance load"),
        "backup" => format!("the placement table assigns {node} as the backup for an unavailable node"),
        other => format!("{node}: {other}"),
    }
}

/// Writes the components that the target passed through, and the changes that their rules made.
fn write_path(text: &mut String, target: &Value) -> fmt::Result {
    let hops = target["way"].as_array().map_or(&[][..], Vec::as_slice);
    let names = hops
        .iter()
        .map(|hop| as_str_or_empty(&hop["component"]))
        .chain([as_str_or_empty(&target["scrapePool"])]);
    write_line(text, "from", names.collect::<Vec<_>>().join(" > "))?;
    for hop in hops {
        for step in hop["steps"].as_array().into_iter().flatten() {
            for change in step["changes"].as_array().into_iter().flatten() {
                let rule = &step["rule"];
                let action = as_str_or_empty(&step["action"]);
                let description = match &change["after"] {
                    Value::String(after) => format!("{}={after:?}", as_str_or_empty(&change["label"])),
                    _ => format!("{} removed", as_str_or_empty(&change["label"])),
                };
                write_line(
                    text,
                    "",
                    format!("{} rule {rule} ({action}): {description}", as_str_or_empty(&hop["component"])),
                )?;
            }
        }
    }
    Ok(())
}

fn write_line(text: &mut String, heading: &str, value: impl fmt::Display) -> fmt::Result {
    writeln!(text, "  {heading:<8}  {value}")
}

fn as_str_or_empty(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn format_labels(labels: &Value) -> String {
    let pairs = labels.as_object().into_iter().flatten();
    let pairs: Vec<String> =
        pairs.map(|(name, value)| format!("{name}={:?}", as_str_or_empty(value))).collect();
    format!("{{{}}}", pairs.join(", "))
}

fn format_seconds(ms: u64) -> String {
    format!("{} s", ms as f64 / 1_000.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
        assert_eq!(
            render(&json!({ "targets": [target], "found": 5, "dropped": dropped })).unwrap(),
            expected
        );
    }
}
