//! Obtains modules before a load test starts, by running their components until the first result.

use std::cell::RefCell;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use component::{ErasedArguments, HealthState, Host, ModuleSource, Registration, Services};
use runtime::Families;
use syntax::ast::Block;
use syntax::{FromValue as _, Function, Object, OptionalSecret, Scope, Stability, ToValue as _, Value};

use crate::modules::Module;

/// The components that run if an import refers to them. They only read a document.
pub(crate) const DOCUMENT_READERS: [&str; 3] = ["local.file", "remote.http", "remote.s3"];
/// Longer than the timeout of `import.git`, whose own error is more specific.
const TIMEOUT: Duration = Duration::from_secs(70);
/// Health has no change notification.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Finds and downloads modules as a node would.
pub(crate) struct Fetcher {
    pub(crate) families: Families,
    /// The nodes' additional environment variables.
    pub(crate) environment: HashMap<String, String>,
    /// Where a relative path is looked up, in order.
    pub(crate) directories: Vec<PathBuf>,
    /// Keeps checkouts during the run, because a module can read the files beside it.
    pub(crate) scratch: PathBuf,
    /// The downloads so far, which instances and steps with equal arguments share.
    pub(crate) downloads: RefCell<Vec<Download>>,
}

/// The arguments of a component, and its first exports or its error.
pub(crate) struct Download {
    arguments: Arc<dyn ErasedArguments>,
    exports: Result<Value, String>,
}

impl Fetcher {
    pub(crate) fn registration(&self, name: &str) -> Option<&'static Registration> {
        self.families.iter().copied().flatten().find(|registration| registration.name == name)
    }

    /// Returns the first existing file that a path can mean, or else the path itself.
    pub(crate) fn locate(&self, path: &str) -> PathBuf {
        let mut candidates =
            self.directories.iter().filter(|_| !path.is_empty()).map(|directory| directory.join(path));
        candidates.find(|candidate| candidate.exists()).unwrap_or_else(|| path.into())
    }

    /// Makes `sys.env` return what it returns on the nodes.
    pub(crate) fn add_environment(&self, scope: &mut Scope) {
        let environment = self.environment.clone();
        let function = Value::Function(Function::new("sys.env", move |arguments| {
            let name = arguments.first().and_then(Value::as_str).unwrap_or_default();
            let value = environment.get(name).cloned().or_else(|| std::env::var(name).ok());
            Ok(Value::String(value.unwrap_or_default().as_str().into()))
        }));

        scope.insert_path(&["sys", "env"], function.clone());
        scope.insert("env", function);
    }

    /// Returns the exports of one of the [`DOCUMENT_READERS`].
    pub(crate) fn document(&self, block: &Block, scope: &Scope) -> Result<Value> {
        if block.full_name() != "local.file" {
            return self.exports(block, scope);
        }

        // The component would look up a relative path only in the current directory.
        let filename = block.body.attribute("filename").context("filename is missing")?;
        let filename = syntax::eval(&filename.value, scope).map_err(|errors| anyhow!("{errors}"))?;
        let path = self.locate(&String::from_value(&filename).ok().context("filename must be a string")?);

        let content =
            std::fs::read_to_string(&path).with_context(|| format!("failed to read {}", path.display()))?;
        Ok(Value::object(Object::from_iter([("content", OptionalSecret::plain(content).to_value())])))
    }

    /// Downloads the module of an `import.http` or `import.git`.
    pub(crate) fn module(&self, import: &Block, scope: &Scope) -> Result<Module> {
        let exports = self.exports(import, scope)?.to_object();
        let source = exports.and_then(|exports| exports.get("definitions")?.downcast::<ModuleSource>());
        let source = source.context("the component provides no module")?;

        Ok(Module { files: source.0.files.clone(), directory: source.0.directory.clone() })
    }

    fn exports(&self, block: &Block, scope: &Scope) -> Result<Value> {
        let registration = self.registration(&block.full_name()).context("this build lacks the component")?;
        let arguments = registration
            .decode(block, scope, Stability::Experimental)
            .map_err(|errors| anyhow!("{errors}"))?;

        let mut downloads = self.downloads.borrow_mut();
        if let Some(download) = downloads.iter().find(|download| download.arguments.equals(&*arguments)) {
            return download.exports.clone().map_err(anyhow::Error::msg);
        }

        let exports =
            self.download(registration, arguments.clone(), block.id()).map_err(|error| format!("{error:#}"));
        downloads.push(Download { arguments, exports: exports.clone() });
        exports.map_err(anyhow::Error::msg)
    }

    fn download(
        &self,
        registration: &'static Registration,
        arguments: Arc<dyn ErasedArguments>,
        id: String,
    ) -> Result<Value> {
        let data_path = tempfile::tempdir_in(&self.scratch)?.keep();

        // The caller may be inside a runtime, where it cannot block on another one.
        let thread = std::thread::spawn(move || -> Result<Value> {
            let runtime =
                tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
            runtime.block_on(first_exports(registration, &arguments, id, data_path))
        });
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

async fn first_exports(
    registration: &Registration,
    arguments: &Arc<dyn ErasedArguments>,
    id: String,
    data_path: PathBuf,
) -> Result<Value> {
    let (sender, exports) = std::sync::mpsc::channel();
    let host = Host {
        id: id.as_str().into(),
        module_path: "/".into(),
        local_id: id,
        data_path,
        configured_paths: Arc::default(),
        services: Services::default(),
        on_export: Arc::new(move |value| drop(sender.send(value))),
    };

    let instance = registration.build(arguments, host).map_err(|error| anyhow!("{error}"))?;
    if let Some(exports) = instance.exports {
        return Ok(exports);
    }
    tokio::spawn(instance.run);

    let started = tokio::time::Instant::now();
    while started.elapsed() < TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
        if let Ok(exports) = exports.try_recv() {
            return Ok(exports);
        }

        let health = instance.control.health();
        if health.state == HealthState::Unhealthy {
            bail!("{}", health.message);
        }
    }
    bail!("the download timed out after {TIMEOUT:?}")
}
