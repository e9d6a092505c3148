//! `collector cluster delivery`: the unsent data and delivery errors of each node.

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::client::ClientArgs;
use super::table::table;
use super::watch::Watch;

/// Show each node's unsent data and delivery errors
#[derive(Args)]
pub(super) struct Delivery {
    #[command(flatten)]
    watch: Watch,
    #[command(flatten)]
    asked: ClientArgs,
}

impl Delivery {
    pub(super) async fn run(&self) -> Result<String> {
        self.watch.run(async || self.query_once().await).await
    }

    async fn query_once(&self) -> Result<String> {
        let data = self.asked.get_data("/api/v1/cluster/delivery").await?;
        self.asked.format_output(&data["endpoints"], render)
    }
}

fn render(endpoints: &Value) -> String {
    let endpoints = endpoints.as_array().map_or(&[][..], Vec::as_slice);
    let row = |endpoint: &Value| {
        let text = |field: &str| endpoint[field].as_str().unwrap_or_default().to_owned();
        let count = |field: &str| endpoint[field].as_u64().unwrap_or_default();
        let lag = endpoint["behindSeconds"]
            .as_u64()
            .map_or_else(|| "-".to_owned(), |seconds| format!("{seconds} s"));
        let problem = match (endpoint["healthy"] == true, count("heldSamples")) {
            (false, _) => text("message"),
            (true, 0) => String::new(),
            (true, held) => format!("{held} samples held until another node sends earlier ones"),
        };
        let disk = format!("{:.1} MiB", count("diskBytes") as f64 / f64::from(1 << 20));
        let [pending, lost] = ["waitingSamples", "lostSamples"].map(|field| count(field).to_string());
        [text("node"), text("component"), text("url"), pending, lag, disk, lost, problem]
    };
    let mut rows: Vec<_> = endpoints.iter().map(row).collect();
    rows.sort();
    table(["NODE", "COMPONENT", "ENDPOINT", "PENDING", "LAG", "ON DISK", "LOST", "PROBLEM"], rows)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn problem_column_is_empty_for_healthy_endpoints() {
        let endpoint = |node: &str, healthy: bool, held: u64| {
            json!({ "node": node, "component": "w", "url": "http://r", "waitingSamples": 12, "heldSamples": held, "diskBytes": 3 << 20, "lostSamples": 0,
                "behindSeconds": null, "healthy": healthy, "message": "refused" })
        };
        let expected = "\
NODE  COMPONENT  ENDPOINT  PENDING  LAG  ON DISK  LOST  PROBLEM
n1    w          http://r  12       -    3.0 MiB  0
n2    w          http://r  12       -    3.0 MiB  0     refused
n3    w          http://r  12       -    3.0 MiB  0     7 samples held until another node sends earlier ones
";
        assert_eq!(
            render(&json!([endpoint("n2", false, 7), endpoint("n1", true, 0), endpoint("n3", true, 7)])),
            expected
        );
    }
}
