//! `otelcol.storage.file`: the storage location of exporter queues.
//!
//! Exporter queues always use the disk. A queue that references a storage additionally acknowledges data only
//! after it is written or delivered.

use std::any::Any;
use std::fs::DirBuilder;
use std::path::{Component as Part, Path, PathBuf};
use std::time::Duration;

use component::{BuildError, Component, Context, Event, RunError, Setup};
use platform::fs::DirBuilderExt as _;
use syntax::{Block, Capsule, FromValue, ToValue, Value, ValueError};

use crate::output::DebugMetrics;

/// The capsule's type name in error messages.
const HANDLER: &str = "otelcol.ExtensionHandler";

/// A storage handler, which exporters reference in `sending_queue`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Storage {
    /// The storage directory, or empty to use the exporter's own directory.
    dir: PathBuf,
    /// Whether queues in this storage call `fsync`.
    pub(crate) fsync: bool,
}

impl Storage {
    /// Returns the directory that the configuration specifies, if any.
    pub(crate) fn directory(&self) -> Option<&Path> {
        (!self.dir.as_os_str().is_empty()).then_some(&self.dir)
    }

    /// Returns the directory for the data that an exporter would otherwise keep in `default_dir`.
    pub(crate) fn path_for(&self, default_dir: &Path) -> PathBuf {
        if self.dir.as_os_str().is_empty() {
            return default_dir.to_owned();
        }
        // Mirror the layout below `--storage.path`, starting at the component's directory.
        let is_component = |part: &Part<'_>| part.as_os_str().to_string_lossy().starts_with("otelcol.");
        let parts: Vec<_> = default_dir.components().collect();
        let start = parts.iter().position(is_component).unwrap_or(parts.len().saturating_sub(3));
        self.dir.join(parts[start..].iter().collect::<PathBuf>())
    }
}

impl Capsule for Storage {
    fn type_name(&self) -> &str {
        HANDLER
    }

    fn equals(&self, other: &dyn Capsule) -> bool {
        other.as_any().downcast_ref() == Some(self)
    }

    fn as_any(&self) -> &dyn Any {
        self
    }
}

impl FromValue for Storage {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        syntax::capsule_from_value::<Self>(value, HANDLER).map(|storage| (*storage).clone())
    }

    fn type_name() -> String {
        HANDLER.to_owned()
    }

    fn placeholder() -> Option<Self> {
        Some(Self::default())
    }
}

impl ToValue for Storage {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}

/// Provides durable file storage for exporter queues. An exporter that references it in `sending_queue`
/// acknowledges telemetry only after writing it to disk or delivering it.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Directory for the queues. If empty, each exporter uses its own directory below `--storage.path`.
    pub directory: String,
    /// Create the directory if it does not exist. If `false`, a missing directory is an error.
    #[syntax(default = true)]
    pub create_directory: bool,
    /// Octal permissions of a newly created directory, reduced by the process's umask.
    #[syntax(default = "0750")]
    pub directory_permissions: String,
    /// Has no effect: the queue does not wait for a file lock.
    #[syntax(default = Duration::from_secs(1), ignored)]
    pub timeout: Duration,
    /// Call `fsync` every second, so that written data also survives a power failure.
    pub fsync: bool,
    /// Has no effect: queue files are deleted as soon as they are no longer needed.
    #[syntax(block, ignored)]
    pub compaction: Compaction,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Compaction settings. They are accepted for compatibility and have no effect.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Compaction {
    /// Has no effect.
    pub on_start: bool,
    /// Has no effect.
    pub on_rebound: bool,
    /// Has no effect.
    pub directory: String,
    /// Has no effect.
    #[syntax(default = 100_i64)]
    pub rebound_needed_threshold_mib: i64,
    /// Has no effect.
    #[syntax(default = 10_i64)]
    pub rebound_trigger_threshold_mib: i64,
    /// Has no effect.
    #[syntax(default = 65_536_i64)]
    pub max_transaction_size: i64,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(5))]
    pub check_interval: Duration,
    /// Has no effect.
    pub cleanup_on_start: bool,
}

/// The exports of `otelcol.storage.file`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// Handler to pass to the `storage` argument in an exporter's `sending_queue` block.
    #[syntax(required)]
    pub handler: Storage,
}

/// The `otelcol.storage.file` component.
pub struct File;

impl File {
    fn exports(arguments: &Arguments) -> Result<Exports, BuildError> {
        let dir = PathBuf::from(&arguments.directory);
        let failed = |error: std::io::Error| {
            net::classified(error).context(format_args!("directory {:?}", arguments.directory))
        };
        if arguments.create_directory {
            let mode =
                u32::from_str_radix(&arguments.directory_permissions, 8).ok().filter(|mode| *mode <= 0o777);
            let mode =
                mode.ok_or_else(|| BuildError::new("directory_permissions must be octal, such as \"0750\""))?;
            // Errors are ignored: the exporter's queue retries and reports disk failures.
            drop(DirBuilder::new().recursive(true).mode(mode).create(&dir));
        } else if !arguments.directory.is_empty() {
            std::fs::read_dir(&dir).map_err(failed)?;
        }
        Ok(Exports { handler: Storage { dir, fsync: arguments.fsync } })
    }
}

impl Component for File {
    const NAME: &'static str = "otelcol.storage.file";
    type Arguments = Arguments;
    type Exports = Exports;

    fn build(arguments: Arguments, _: &Setup) -> Result<(Self, Exports), BuildError> {
        Ok((Self, Self::exports(&arguments)?))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("ready");
        loop {
            match context.next().await {
                Event::Update(arguments) => match Self::exports(&arguments) {
                    Ok(exports) => {
                        context.export(exports);
                        context.health().healthy("ready");
                    }
                    Err(error) => context.health().reject_update(error),
                },
                Event::Debug(_) => {}
                Event::Stop(_) => return Ok(()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use syntax::{Scope, decode_str};

    use super::*;
    use crate::exporter::{Retry, SendingQueue};

    #[test]
    fn directory_permissions_and_fsync_are_applied() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("new");
        let source = format!("directory = {dir:?}\ndirectory_permissions = \"0700\"\nfsync = true");
        let storage = File::exports(&decode_str(&source, &Scope::new()).unwrap()).unwrap().handler;
        assert_eq!(dir.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        let queue = SendingQueue { storage: Some(storage), ..SendingQueue::defaults().unwrap() };
        let config = queue.config(otlp::Kind::Logs, "", Path::new("own"), &Retry::defaults().unwrap());
        assert_eq!(config.buffer.disk.unwrap().fsync, delivery::SyncPolicy::Always);
    }
}
