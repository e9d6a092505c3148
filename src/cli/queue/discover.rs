//! Finds disk queues by their paths: `<component ID>/queue/<endpoint>`.
//!
//! The ID of a component in a module starts with the module's ID, so queues can be at any depth. The
//! directory of an `otelcol.storage.file` component has the same layout as `--storage.path`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::{Context as _, Result};
use clap::Args;
use delivery::Inspection;

use super::record_format::RecordFormat;
use super::tenants::Tenants;

/// The subdirectory of a component that contains one queue per endpoint.
pub const QUEUE_DIR: &str = "queue";
/// The default of `collector run --storage.path`.
const DEFAULT_STORAGE: &str = "data-alloy/";

/// The queues that a command applies to.
#[derive(Args)]
pub struct Selection {
    /// Storage directory of the collector; data-alloy/ if no directory is given
    #[arg(long = "storage.path", env = "COLLECTOR_STORAGE_PATH", value_name = "DIR")]
    storage_path: Option<PathBuf>,
    /// Other directories to search, such as that of an otelcol.storage.file component, or a single queue
    #[arg(value_name = "DIR")]
    directories: Vec<PathBuf>,
    #[command(flatten)]
    filter: Filter,
}

/// Selects queues by name. An empty list selects all.
#[derive(Args, Default)]
pub struct Filter {
    /// Select only the queues of the component with this ID; repeatable
    #[arg(long, value_name = "ID")]
    pub component: Vec<String>,
    /// Select only the queues with this endpoint name, as in the ENDPOINT column; repeatable
    #[arg(long, value_name = "NAME")]
    pub endpoint: Vec<String>,
}

/// The type of component that wrote a queue. It determines the record format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    RemoteWrite,
    Loki,
    Pyroscope,
    OtlpHttp,
    OtlpGrpc,
}

/// A queue directory.
#[derive(Clone, Debug)]
pub struct DiskQueue {
    /// The canonical path.
    pub path: PathBuf,
    pub component: String,
    pub endpoint: String,
    pub writer: Writer,
    /// `metrics`, `logs`, `traces` or `profiles`.
    pub signal: &'static str,
}

impl Selection {
    /// Selects among the queues in these directories.
    pub fn in_directories(directories: Vec<PathBuf>, filter: Filter) -> Self {
        Self { storage_path: None, directories, filter }
    }

    /// Returns the selected queues, ordered by component and endpoint.
    ///
    /// # Errors
    /// A directory cannot be read, or `--component` and `--endpoint` match no queue.
    pub fn queues(&self) -> Result<Vec<DiskQueue>> {
        let mut roots: Vec<&Path> = self.storage_path.iter().chain(&self.directories).map(|p| &**p).collect();
        if roots.is_empty() {
            roots.push(Path::new(DEFAULT_STORAGE));
        }
        let mut queues = Vec::new();
        for root in roots {
            let root = root.canonicalize().with_context(|| {
                format!(
                    "cannot open {}; set --storage.path to the collector's storage directory",
                    root.display()
                )
            })?;
            search(&root, &mut queues)?;
        }
        let Filter { component, endpoint } = &self.filter;
        let matches = |filter: &[String], name: &String| filter.is_empty() || filter.contains(name);
        queues.retain(|queue| matches(component, &queue.component) && matches(endpoint, &queue.endpoint));
        anyhow::ensure!(
            !queues.is_empty() || component.is_empty() && endpoint.is_empty(),
            "no queue matches --component and --endpoint; run `collector queue list` to see the queues"
        );
        queues.sort_by(|a, b| (&a.component, &a.endpoint).cmp(&(&b.component, &b.endpoint)));
        Ok(queues)
    }
}

/// Adds the queues at or below `root` that `queues` does not contain yet. Does not follow symbolic links.
fn search(root: &Path, queues: &mut Vec<DiskQueue>) -> Result<()> {
    let mut pending = vec![root.to_owned()];
    while let Some(directory) = pending.pop() {
        if let Some(queue) = DiskQueue::from_path(&directory, root) {
            if queues.iter().all(|existing| existing.path != queue.path) {
                queues.push(queue);
            }
            continue;
        }
        let entries = match fs::read_dir(&directory) {
            // A running collector removed the directory.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            // The root of a volume has this directory, which only root can read.
            Err(_) if directory.ends_with("lost+found") => continue,
            entries => entries.and_then(Iterator::collect::<io::Result<Vec<_>>>),
        };
        for entry in entries.with_context(|| format!("cannot read {}", directory.display()))? {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                pending.push(entry.path());
            }
        }
    }
    Ok(())
}

impl DiskQueue {
    /// Returns the queue at `path` if the path is that of a queue. Component IDs are relative to `root`.
    fn from_path(path: &Path, root: &Path) -> Option<Self> {
        let endpoint = path.file_name()?.to_str()?;
        let mut component = path.parent().filter(|parent| parent.ends_with(QUEUE_DIR))?.parent()?;
        // `otelcol.exporter.loadbalancing` runs its exporter in this subdirectory.
        if component.ends_with("backends") {
            component = component.parent()?;
        }
        let local_id = component.file_name()?.to_str()?;
        // OTLP endpoints are named `<signal>`, or `<signal>-<address>` for load balancing.
        let otlp_signal =
            || ["traces", "metrics", "logs"].into_iter().find(|name| endpoint.starts_with(name));
        let (writer, signal) = match local_id.rsplit_once('.')?.0 {
            "prometheus.remote_write" => (Writer::RemoteWrite, "metrics"),
            "loki.write" => (Writer::Loki, "logs"),
            "pyroscope.write" => (Writer::Pyroscope, "profiles"),
            // These exporters queue OTLP requests, and convert them only when they send them.
            "otelcol.exporter.awss3" | "otelcol.exporter.kafka" | "otelcol.exporter.syslog" => {
                (Writer::OtlpHttp, otlp_signal()?)
            }
            "otelcol.exporter.otlphttp" => (Writer::OtlpHttp, otlp_signal()?),
            "otelcol.exporter.otlp" | "otelcol.exporter.loadbalancing" => (Writer::OtlpGrpc, otlp_signal()?),
            _ => return None,
        };
        let id = component.strip_prefix(root).ok().and_then(Path::to_str).filter(|id| !id.is_empty());
        let component = id.unwrap_or(local_id).replace(std::path::MAIN_SEPARATOR, "/");
        Some(Self { path: path.to_owned(), component, endpoint: endpoint.to_owned(), writer, signal })
    }

    /// Reads every record of the queue without modifying it.
    ///
    /// # Errors
    /// This build lacks the component that wrote the queue. Unreadable files are part of the inspection.
    pub fn inspect(&self) -> Result<Inspection> {
        Ok(self.inspect_by_tenant()?.0)
    }

    /// Like [`Self::inspect`], and also returns the data of each tenant.
    pub fn inspect_by_tenant(&self) -> Result<(Inspection, Tenants)> {
        let format = RecordFormat::of(self.writer).with_context(|| {
            format!(
                "this partial build cannot read the queue of {}; select other queues with --component, or \
                 run `cargo install --locked --path .` in the repository to get all components",
                self.component
            )
        })?;

        Ok((format.inspect)(&self.path))
    }

    /// Whether no unacknowledged item is left. Reads only the newest file.
    pub fn is_empty(&self) -> bool {
        RecordFormat::of(self.writer).is_some_and(|format| matches!((format.rows_on_disk)(&self.path), Ok(0)))
    }

    /// The JSON fields that identify the queue, followed by the fields of the object `fields`.
    pub fn to_json(&self, mut fields: serde_json::Value) -> serde_json::Value {
        fields["component"] = self.component.as_str().into();
        fields["endpoint"] = self.endpoint.as_str().into();
        fields["signal"] = self.signal.into();
        fields["path"] = self.path.to_string_lossy().into();
        fields
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn discovered(directories: Vec<PathBuf>) -> Vec<String> {
        let selection = Selection::in_directories(directories, Filter::default());
        let line = |queue: &DiskQueue| format!("{} {} {}", queue.component, queue.endpoint, queue.signal);
        selection.queues().unwrap().iter().map(line).collect()
    }

    #[test]
    fn queues_are_found_in_modules_and_behind_load_balancers() {
        let storage = tempfile::tempdir().unwrap();
        let nested = "lib.a.x/inner.y/loki.write.w/queue/main";
        for path in [
            "prometheus.remote_write.w/queue/1a2b3c/partitions/00ff",
            nested,
            "otelcol.exporter.loadbalancing.lb/backends/queue/traces-tempo_4317-00ff",
            "otelcol.exporter.awss3.s/queue/metrics",
            "otelcol.exporter.kafka.k/queue/logs",
            "otelcol/otelcol.exporter.otlp.out/queue/logs",
            "loki.source.file.f/queue/other",
        ] {
            fs::create_dir_all(storage.path().join(path)).unwrap();
        }
        let expected = [
            "lib.a.x/inner.y/loki.write.w main logs",
            "otelcol.exporter.awss3.s metrics metrics",
            "otelcol.exporter.kafka.k logs logs",
            "otelcol.exporter.loadbalancing.lb traces-tempo_4317-00ff traces",
            "otelcol/otelcol.exporter.otlp.out logs logs",
            "prometheus.remote_write.w 1a2b3c metrics",
        ];
        assert_eq!(discovered(vec![storage.path().into(), storage.path().join("otelcol")]), expected);
        assert_eq!(discovered(vec![storage.path().join(nested)]), ["loki.write.w main logs"]);
    }
}
