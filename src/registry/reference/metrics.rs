//! Lists a component's metrics for its reference page by building its example. The component does not run, so
//! the list is deterministic, but it omits metrics that appear only with their first value.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, anyhow};
use bytes::Bytes;
use component::exporter::SelfMetrics;
use component::{Host, Registration, Services};
use prometheus::proto::MetricType;
use syntax::{Scope, Stability};

/// Returns a table of the metrics, which is empty if there are none. `storage` is the component's data
/// directory.
pub fn table(registration: &Registration, example: &str, storage: &Path) -> Result<String> {
    let runtime = tokio::runtime::Runtime::new()?;
    let _guard = runtime.enter();
    // Use an ephemeral port, because other instances may be running.
    let is_listen_port = |line: &str| line.trim_start().starts_with("listen_port");
    let text: String = example
        .lines()
        .map(|line| if is_listen_port(line) { "listen_port = 0\n".into() } else { format!("{line}\n") })
        .collect();
    let (file, _) = syntax::parse("example", &text);
    let mut metrics = BTreeMap::new();
    for block in file.body.blocks().filter(|block| block.full_name() == registration.name) {
        let pending_references =
            syntax::references_in_body(&block.body).into_iter().map(|name| name.dotted().into());
        let arguments = registration
            .decode(block, &Scope::new().with_pending(pending_references), Stability::Experimental)
            .map_err(|error| anyhow!("{}: {error}", registration.name))?;
        let host = Host {
            id: block.id().into(),
            module_path: "/".to_owned(),
            local_id: block.id(),
            data_path: storage.join(block.id()),
            configured_paths: Arc::default(),
            services: services(),
            on_export: Arc::new(|_| {}),
        };
        let instance =
            registration.build(&arguments, host).map_err(|error| anyhow!("{}: {error}", block.id()))?;
        for family in instance.control.registry().gather() {
            metrics
                .insert(family.name().to_owned(), (kind(family.get_field_type()), family.help().to_owned()));
        }
    }
    runtime.shutdown_background();
    let mut table = String::new();
    for (name, (kind, help)) in metrics {
        let _ = writeln!(table, "| `{name}` | {kind} | {} |", help.replace('|', "\\|").replace('\n', " "));
    }
    Ok(table)
}

/// Returns the services that components require.
fn services() -> Services {
    let exposition = Arc::new(Bytes::new);
    Services::default().with(SelfMetrics { exposition, memory_addr: "alloy.internal:12345".into() })
}

fn kind(kind: MetricType) -> &'static str {
    match kind {
        MetricType::COUNTER => "counter",
        MetricType::GAUGE => "gauge",
        MetricType::HISTOGRAM => "histogram",
        MetricType::SUMMARY => "summary",
        MetricType::UNTYPED => "untyped",
    }
}
