//! `collector cluster simulate`: previews the effect of adding or removing nodes.

use anyhow::{Result, bail};
use clap::Args;
use serde_json::Value;
use url::form_urlencoded::byte_serialize;

use super::client::ClientArgs;
use super::table::table;

/// The maximum number of moves in the table. JSON output has all of them.
const MAX_LISTED: usize = 20;

/// Show how targets would move if nodes were added or removed
#[derive(Args)]
pub(super) struct Simulate {
    /// Nodes to add: a count, or comma-separated names; repeatable
    #[arg(long, value_name = "N|NAMES")]
    add: Vec<String>,
    /// Nodes to remove, as comma-separated names; repeatable
    #[arg(long, value_name = "NAMES")]
    remove: Vec<String>,
    #[command(flatten)]
    asked: ClientArgs,
}

impl Simulate {
    pub(super) async fn run(&self) -> Result<String> {
        let data = self.asked.get_data(&format!("/api/v1/cluster/simulate?{}", self.query()?)).await?;
        self.asked.format_output(&data, render)
    }

    fn query(&self) -> Result<String> {
        if self.add.is_empty() && self.remove.is_empty() {
            bail!("specify a change: --add N, --add NAMES or --remove NAMES");
        }
        let counts: Vec<usize> = self.add.iter().filter_map(|add| add.trim().parse().ok()).collect();
        let add = match counts.len() {
            0 => self.add.join(","),
            count if count == self.add.len() => counts.into_iter().fold(0, usize::saturating_add).to_string(),
            _ => bail!("--add was given both a number and names; use only numbers or only names"),
        };
        let encode = |text: String| byte_serialize(text.as_bytes()).collect::<String>();
        Ok(format!("add={}&remove={}", encode(add), encode(self.remove.join(","))))
    }
}

fn render(data: &Value) -> String {
    let list = |name: &str| data[name].as_array().map_or(&[][..], Vec::as_slice);
    let nodes = list("nodes").iter().map(|node| {
        let [before, after] = ["before", "after"].map(|side| &node[side]);
        [
            to_string_or_empty(&node["name"]),
            number(&before["targets"]),
            number(&after["targets"]),
            load(&before["load"]),
            load(&after["load"]),
        ]
    });
    let mut text = table(["NODE", "TARGETS NOW", "AFTER", "LOAD/S NOW", "AFTER"], nodes.collect());
    let moves = list("moves");
    let total: u64 = list("nodes").iter().filter_map(|node| node["before"]["load"].as_u64()).sum();
    let moved = data["movedLoad"].as_u64().unwrap_or_default();
    let percent = (moved * 100).checked_div(total).unwrap_or_default();
    let targets = if moves.len() == 1 { "target" } else { "targets" };
    text.push_str(&format!("\n{} {targets} with {percent}% of the load would move\n", moves.len()));
    if !moves.is_empty() {
        let rows = moves.iter().take(MAX_LISTED).map(|target_move| {
            let target = if to_string_or_empty(&target_move["scrapeUrl"]).is_empty() {
                &target_move["key"]
            } else {
                &target_move["scrapeUrl"]
            };
            [
                to_string_or_empty(target),
                to_string_or_empty(&target_move["from"]),
                to_string_or_empty(&target_move["to"]),
                load(&target_move["load"]),
            ]
        });
        text.push('\n');
        text.push_str(&table(["TARGET", "FROM", "TO", "LOAD/S"], rows.collect()));
    }
    if moves.len() > MAX_LISTED {
        text.push_str(&format!("… and {} more; use --output json to list all\n", moves.len() - MAX_LISTED));
    }
    text
}

fn to_string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn number(value: &Value) -> String {
    value.as_u64().map_or_else(|| "-".to_owned(), |number| number.to_string())
}

/// Formats a per-minute load as samples per second.
fn load(value: &Value) -> String {
    value.as_u64().map_or_else(|| "-".to_owned(), |per_minute| format!("{:.1}", per_minute as f64 / 60.0))
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[test]
    fn repeated_flags_accumulate() {
        #[derive(Parser)]
        #[command(args_override_self = true)]
        struct TestCli {
            #[command(flatten)]
            simulate: Simulate,
        }
        let query =
            |flags: &str| TestCli::parse_from(format!("simulate {flags}").split(' ')).simulate.query();
        assert_eq!(query("--remove n0 --remove n1,n2").unwrap(), "add=&remove=n0%2Cn1%2Cn2");
        assert_eq!(query("--add 1 --add 2").unwrap(), "add=3&remove=");
        assert_eq!(query("--add a --add b").unwrap(), "add=a%2Cb&remove=");
        assert!(query("--add 1 --add b").unwrap_err().to_string().contains("both a number and names"));
    }

    #[test]
    fn renders_nodes_before_and_after_with_moves() {
        let data = json!({
            "nodes": [
                { "name": "n0", "before": { "targets": 3, "load": 6_000 }, "after": { "targets": 2, "load": 3_600 } },
                { "name": "n1", "before": null, "after": { "targets": 1, "load": 2_400 } },
            ],
            "moves": [{ "scrapePool": "p", "key": "ab", "scrapeUrl": "http://a", "from": "n0", "to": "n1", "load": 2_400 }],
            "movedLoad": 2_400,
        });
        let expected = "\
NODE  TARGETS NOW  AFTER  LOAD/S NOW  AFTER
n0    3            2      100.0       60.0
n1    -            1      -           40.0

1 target with 40% of the load would move

TARGET    FROM  TO  LOAD/S
http://a  n0    n1  40.0
";
        assert_eq!(render(&data), expected);
    }
}
