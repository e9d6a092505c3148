//! `otelcol.storage.file`: where exporters keep what waits. Their queues are on disk anyway; one with a
//! storage tells senders that telemetry is safe only when it is there.

use std::any::Any;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Component as Part, Path, PathBuf};
use std::time::Duration;

use component::{BuildError, Component, Context, Event, RunError, Setup};
use syntax::{Block, Capsule, FromValue, ToValue, Value, ValueError};

use crate::output::DebugMetrics;

/// The capsule's name in messages.
const HANDLER: &str = "otelcol.ExtensionHandler";

/// A place to keep what waits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Storage {
    /// Empty for the exporter's own folder.
    folder: PathBuf,
    /// Whether queues in it are synchronised.
    pub(crate) fsync: bool,
}

impl Storage {
    /// The folder for what an exporter would keep in `own`.
    pub(crate) fn place(&self, own: &Path) -> PathBuf {
        if self.folder.as_os_str().is_empty() {
            return own.to_owned();
        }
        // As below `--storage.path`, from the component's folder on.
        let is_component = |part: &Part<'_>| part.as_os_str().to_string_lossy().starts_with("otelcol.");
        let parts: Vec<_> = own.components().collect();
        let from = parts.iter().position(is_component).unwrap_or(parts.len().saturating_sub(3));
        self.folder.join(parts[from..].iter().collect::<PathBuf>())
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

    fn stand_in() -> Option<Self> {
        Some(Self::default())
    }
}

impl ToValue for Storage {
    fn to_value(&self) -> Value {
        Value::capsule(self.clone())
    }
}

/// Keeps what waits in files.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// The folder; by default, exporters keep what waits below `--storage.path`.
    pub directory: String,
    /// Whether the folder is made if it is missing.
    #[syntax(default = true)]
    pub create_directory: bool,
    /// The rights that it is made with, less the process's umask.
    #[syntax(default = "0750")]
    pub directory_permissions: String,
    /// Has no effect.
    #[syntax(default = Duration::from_secs(1))]
    pub timeout: Duration,
    /// Whether what was written is synchronised each second, so that it survives a loss of power too.
    pub fsync: bool,
    /// Has no effect: files that are not needed any more are removed.
    #[syntax(block)]
    pub compaction: Compaction,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

/// How files shrink. None of it has an effect.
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

/// What it exports.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// For the argument `storage` of others.
    #[syntax(required)]
    pub handler: Storage,
}

/// The component.
pub struct File;

impl File {
    fn exports(arguments: &Arguments) -> Result<Exports, BuildError> {
        let folder = PathBuf::from(&arguments.directory);
        let failed =
            |error: std::io::Error| BuildError::new(format!("directory {:?}: {error}", arguments.directory));
        if arguments.create_directory {
            let mode =
                u32::from_str_radix(&arguments.directory_permissions, 8).ok().filter(|mode| *mode <= 0o777);
            let mode =
                mode.ok_or_else(|| BuildError::new("directory_permissions must be octal, as \"0750\""))?;
            // The exporter's queue tries again, and tells of a disk that does not work.
            drop(DirBuilder::new().recursive(true).mode(mode).create(&folder));
        } else if !arguments.directory.is_empty() {
            std::fs::read_dir(&folder).map_err(failed)?;
        }
        Ok(Exports { handler: Storage { folder, fsync: arguments.fsync } })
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
                    Err(error) => context.health().refused(error),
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
    fn the_folder_has_its_rights_and_queues_in_it_are_synchronised() {
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("new");
        let source = format!("directory = {folder:?}\ndirectory_permissions = \"0700\"\nfsync = true");
        let storage = File::exports(&decode_str(&source, &Scope::new()).unwrap()).unwrap().handler;
        assert_eq!(folder.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        let queue = SendingQueue { storage: Some(storage), ..SendingQueue::defaults().unwrap() };
        let config = queue.config(otlp::Kind::Logs, "", Path::new("own"), &Retry::defaults().unwrap());
        assert!(config.buffer.disk.unwrap().fsync);
    }
}
