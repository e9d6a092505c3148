//! Reloads the configuration when it changes on disk.
//!
//! File system events trigger the check. Polling covers the cases without events: network file systems,
//! exhausted watches and a retargeted symlink in a parent directory. The application handles SIGHUP and HTTP
//! reloads.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use fs_watch::Watcher;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};

use crate::controller::{Controller, WeakController};
use crate::error::{LoadError, log_reload_warnings};
use crate::source::{Source, SourceError};

/// The timing of the watcher.
#[derive(Clone, Copy)]
pub(crate) struct WatchTiming {
    /// The debounce period. Editors and Kubernetes change files in several steps.
    debounce: Duration,
    /// The maximum debounce delay, for a directory that changes constantly.
    max_debounce: Duration,
    /// The polling interval, which applies even without events.
    poll: Duration,
    /// Returns the directories to watch for events.
    dirs: fn(&Path) -> BTreeSet<PathBuf>,
}

pub(crate) const DEFAULT_TIMING: WatchTiming = WatchTiming {
    debounce: Duration::from_millis(250),
    max_debounce: Duration::from_secs(2),
    poll: Duration::from_secs(10),
    dirs: watch_dirs,
};

impl WatchTiming {
    /// Waits until no event has arrived for the debounce period, or until the maximum delay has passed.
    pub async fn wait_for_quiet(&self, watcher: &Watcher) {
        let end = Instant::now() + self.max_debounce;
        while Instant::now() < end {
            let debounce = (Instant::now() + self.debounce).min(end);
            if timeout_at(debounce, watcher.changed()).await.is_err() {
                return;
            }
        }
    }
}

/// Watches the file or directory of `source`, and loads it whenever its content differs from the last attempt
/// of `controller`. A failed load is retried with a backoff. A file without components never replaces one that has some.
///
/// The task ends when the controller is shut down or its last handle is dropped, or immediately if there is
/// nothing to watch.
#[must_use]
pub fn watch(controller: &Controller, source: &Source) -> JoinHandle<()> {
    start(controller, source, DEFAULT_TIMING)
}

fn start(controller: &Controller, source: &Source, timing: WatchTiming) -> JoinHandle<()> {
    let watch = source.path().map(|path| {
        let mut watch = ConfigWatcher {
            path: path.to_owned(),
            source: source.clone(),
            controller: controller.downgrade(),
            watcher: Watcher::new(),
            timing,
            empty_config_hash: None,
            last_read_error: None,
        };
        // Attach before the task runs, so that no change is missed.
        watch.register_watches();
        watch
    });
    controller.data().spawn(async {
        if let Some(watch) = watch {
            watch.run().await;
        }
    })
}

struct ConfigWatcher {
    path: PathBuf,
    source: Source,
    controller: WeakController,
    watcher: Watcher,
    timing: WatchTiming,
    /// The hash of the configuration if the last check found an empty file.
    empty_config_hash: Option<String>,
    /// The last read error, kept so that it is logged only once.
    last_read_error: Option<String>,
}

impl ConfigWatcher {
    async fn run(mut self) {
        loop {
            tokio::select! {
                () = self.watcher.changed() => self.timing.wait_for_quiet(&self.watcher).await,
                () = sleep(self.timing.poll) => {}
            }
            let Some(controller) = self.controller.upgrade() else { return };
            self.check(&controller).await;
            self.register_watches();
        }
    }

    /// Registers the file system watches. This is repeated because a directory may have been replaced.
    fn register_watches(&mut self) {
        for failure in self.watcher.watch((self.timing.dirs)(&self.path)) {
            tracing::debug!(directory = %failure.dir.display(), error = failure.cause, "file system notifications are unavailable; falling back to polling");
        }
    }

    async fn check(&mut self, controller: &Controller) {
        let source = self.source.clone();
        let Ok(read) = controller.data().spawn_blocking(move || source.reread()).await else { return };
        match read {
            Ok(source) => {
                self.last_read_error = None;
                let status = controller.loads().borrow().clone();
                let is_changed = status.attempted_hash.as_deref() != Some(source.hash());
                let is_retry_due = status.retry_at.is_some_and(|due| due <= Instant::now());
                if (is_changed || is_retry_due) && self.should_load(&source) {
                    load(controller, source, &self.path).await;
                }
            }
            Err(error) => self.log_read_error(&error),
        }
    }

    /// Whether to load this content. A file that is rewritten in place is briefly empty, so an empty file is
    /// ignored once. If it is still empty at the next check and components are running, the load is rejected
    /// with a warning.
    fn should_load(&mut self, source: &Source) -> bool {
        let empty_config_hash =
            source.files().any(|(_, text)| text.trim().is_empty()).then(|| source.hash().to_owned());
        let should_accept = empty_config_hash.is_none() || empty_config_hash == self.empty_config_hash;
        self.empty_config_hash = empty_config_hash;
        should_accept
    }

    fn log_read_error(&mut self, error: &SourceError) {
        let message = error.to_string();
        if self.last_read_error.as_ref() != Some(&message) {
            tracing::warn!(
                error = message,
                "failed to read the watched configuration; keeping the previous one"
            );
            self.last_read_error = Some(message);
        }
    }
}

async fn load(controller: &Controller, source: Source, path: &Path) {
    let config = path.display().to_string();
    let attempts = || controller.loads().borrow().attempts;
    let attempts_before = attempts();
    let outcome = controller.load_changed(source).await;
    if attempts() == attempts_before {
        return; // A retry has failed with the error that is already logged.
    }
    log_reload_warnings(&outcome, &config, None);

    match outcome {
        Ok(report) => {
            tracing::info!(config, components = report.components, "configuration changed and was reloaded");
        }
        Err(LoadError::Stopped) => {}
        Err(error @ LoadError::Emptied { .. }) => {
            tracing::warn!(
                config,
                error = error.to_string(),
                "changed configuration was not loaded; keeping the previous one"
            );
        }
        Err(error) if error.is_applied() => {
            tracing::error!(
                config,
                error = error.to_string(),
                "configuration changed and was reloaded with errors"
            );
        }
        Err(error) => tracing::error!(
            config,
            error = error.to_string(),
            "failed to load the changed configuration; keeping the previous one"
        ),
    }
}

/// Returns the directories to watch for `path` and its symlink target. A file is watched through its parent,
/// because a watch on the file itself would be lost when it is replaced.
pub(crate) fn watch_dirs(path: &Path) -> BTreeSet<PathBuf> {
    let resolved = path.canonicalize().ok();
    let paths = [Some(path.to_owned()), resolved].into_iter().flatten();
    let directory =
        |path: PathBuf| if path.is_dir() { Some(path) } else { path.parent().map(Path::to_owned) };
    let dirs = paths
        .filter_map(directory)
        .map(|path| if path.as_os_str().is_empty() { PathBuf::from(".") } else { path });
    dirs.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LoadStatus, Options};
    use component::{
        BuildError, Component, Context, NoExports, Registration, Replicas, RunError, Services, Setup,
    };
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::sync::Arc;
    use tokio::runtime::Handle;

    /// Detects changes only through file system events.
    const EVENTS_ONLY: WatchTiming = WatchTiming {
        debounce: Duration::from_millis(20),
        max_debounce: Duration::from_millis(200),
        poll: Duration::from_secs(3600),
        ..DEFAULT_TIMING
    };
    /// Detects changes only through polling.
    const POLLING_ONLY: WatchTiming =
        WatchTiming { poll: Duration::from_millis(20), dirs: |_| BTreeSet::new(), ..DEFAULT_TIMING };

    struct Fixture {
        controller: Controller,
        loads: tokio::sync::watch::Receiver<LoadStatus>,
        task: JoinHandle<()>,
        storage: tempfile::TempDir,
    }

    /// A component that does nothing until it is stopped.
    struct Idle;

    impl Component for Idle {
        const NAME: &'static str = "test.idle";
        type Arguments = NoExports;
        type Exports = NoExports;

        fn build(_: NoExports, _: &Setup) -> Result<(Self, NoExports), BuildError> {
            Ok((Self, NoExports {}))
        }

        async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
            context.stopped().await;
            Ok(())
        }
    }

    static FAMILIES: &[&[Registration]] = &[&[Registration::of::<Idle>(Replicas::Local)]];

    impl Fixture {
        /// Starts watching the configuration that `prepare` creates in a temporary directory.
        async fn start(timing: WatchTiming, prepare: impl FnOnce(&Path) -> PathBuf) -> Self {
            let storage = tempfile::tempdir().unwrap();
            let path = prepare(storage.path());
            let controller = Controller::start(Options {
                families: FAMILIES,
                stability: syntax::Stability::GenerallyAvailable,
                version: String::new(),
                storage: storage.path().join("data"),
                services: Services::default(),
                data: Handle::current(),
                cluster_name: String::new(),
                removal_deadline: Duration::from_secs(1),
                on_logging: Arc::new(|_| {}),
            })
            .unwrap();
            let source = Source::read(&path).unwrap();
            controller.load(source.clone()).await.unwrap();
            let loads = controller.loads();
            let task = start(&controller, &source, timing);
            Self { controller, loads, task, storage }
        }

        /// The status after the next load.
        async fn next_load_status(&mut self) -> LoadStatus {
            self.loads.changed().await.unwrap();
            self.loads.borrow_and_update().clone()
        }

        fn dir(&self) -> &Path {
            self.storage.path()
        }

        /// Replaces `config.alloy` atomically.
        fn replace_config(&self, text: &str) {
            let staging = self.dir().join("data");
            fs::create_dir_all(&staging).unwrap();
            fs::write(staging.join("next"), text).unwrap();
            fs::rename(staging.join("next"), self.dir().join("config.alloy")).unwrap();
        }
    }

    fn plain_file(dir: &Path) -> PathBuf {
        let path = dir.join("config.alloy");
        fs::write(&path, "logging { }").unwrap();
        path
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_file_that_is_written_in_place_is_loaded() {
        let mut fixture = Fixture::start(EVENTS_ONLY, plain_file).await;
        fs::write(fixture.dir().join("config.alloy"), "logging {\n}").unwrap();
        let status = fixture.next_load_status().await;
        assert_eq!((status.attempts, status.error), (2, None));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_file_that_is_replaced_by_renaming_is_loaded_every_time() {
        let mut fixture = Fixture::start(EVENTS_ONLY, plain_file).await;
        for text in ["logging {\n}", "logging {\n\n}"] {
            let next = fixture.dir().join("config.alloy~");
            fs::write(&next, text).unwrap();
            fs::rename(next, fixture.dir().join("config.alloy")).unwrap();
            assert_eq!(fixture.next_load_status().await.error, None);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn config_map_symlink_swap_is_detected() {
        let revision = |dir: &Path, name: &str, text: &str| {
            fs::create_dir(dir.join(name)).unwrap();
            fs::write(dir.join(name).join("config.alloy"), text).unwrap();
        };
        let mut fixture = Fixture::start(EVENTS_ONLY, |dir| {
            revision(dir, "..1", "logging { }");
            symlink("..1", dir.join("..data")).unwrap();
            symlink("..data/config.alloy", dir.join("config.alloy")).unwrap();
            dir.join("config.alloy")
        })
        .await;
        for name in ["..2", "..3"] {
            revision(fixture.dir(), name, &format!("logging {{ }} // {name}"));
            symlink(name, fixture.dir().join("..data_tmp")).unwrap();
            fs::rename(fixture.dir().join("..data_tmp"), fixture.dir().join("..data")).unwrap();
            assert_eq!(fixture.next_load_status().await.error, None);
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_file_in_a_directory_is_loaded() {
        let mut fixture =
            Fixture::start(EVENTS_ONLY, |dir| plain_file(dir).parent().unwrap().to_owned()).await;
        fs::write(fixture.dir().join("other.alloy"), "livedebugging { }").unwrap();
        assert_eq!(fixture.next_load_status().await.error, None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn polling_detects_changes_without_events() {
        let mut fixture = Fixture::start(POLLING_ONLY, |dir| {
            fs::create_dir(dir.join("far")).unwrap();
            let resolved = plain_file(&dir.join("far"));
            symlink("far", dir.join("near")).unwrap();
            dir.join("near").join(resolved.file_name().unwrap())
        })
        .await;
        fs::create_dir(fixture.dir().join("other")).unwrap();
        fs::write(fixture.dir().join("other/config.alloy"), "logging {\n}").unwrap();
        fs::remove_file(fixture.dir().join("near")).unwrap();
        symlink("other", fixture.dir().join("near")).unwrap();
        assert_eq!(fixture.next_load_status().await.error, None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn invalid_file_is_tried_once_and_fixed_file_is_loaded() {
        let mut fixture = Fixture::start(POLLING_ONLY, plain_file).await;
        let running_hash = fixture.controller.config_hash();
        fixture.replace_config("nonsense.block \"a\" { }");
        let broken = fixture.next_load_status().await;
        assert!(broken.error.unwrap().contains("nonsense.block"));
        assert_eq!(broken.running_hash, running_hash);
        // Wait for several polls.
        sleep(POLLING_ONLY.poll * 5).await;
        assert_eq!(fixture.loads.borrow().attempts, 2);
        fixture.replace_config("logging {\n}");
        assert_eq!(fixture.next_load_status().await.error, None);
    }

    #[tokio::test(start_paused = true)]
    async fn failed_load_is_retried_without_a_change() {
        let mut fixture = Fixture::start(POLLING_ONLY, plain_file).await;
        let module = fixture.dir().join("module");
        fixture.replace_config(&format!("import.file \"m\" {{ filename = {module:?} }}"));
        assert!(fixture.next_load_status().await.error.is_some());

        sleep(Duration::from_secs(20)).await;
        assert_eq!(fixture.loads.borrow().attempts, 2);
        fs::write(module, "").unwrap();
        assert_eq!(fixture.next_load_status().await.error, None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn missing_file_is_ignored_until_it_reappears() {
        let mut fixture = Fixture::start(POLLING_ONLY, plain_file).await;
        fs::remove_file(fixture.dir().join("config.alloy")).unwrap();
        sleep(POLLING_ONLY.poll * 5).await;
        assert_eq!(fixture.loads.borrow().attempts, 1);
        fixture.replace_config("logging {\n}");
        assert_eq!(fixture.next_load_status().await.error, None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn empty_file_is_loaded_only_if_it_stays_empty() {
        let mut fixture = Fixture::start(EVENTS_ONLY, |dir| {
            // Creating the staging directory later would be a second event, which can cause a second check.
            fs::create_dir(dir.join("data")).unwrap();
            plain_file(dir)
        })
        .await;

        fixture.replace_config("");
        sleep(EVENTS_ONLY.max_debounce * 2).await;
        assert_eq!(fixture.loads.borrow().attempts, 1);
        // Write repeatedly, because events that arrive together trigger only one check.
        while !fixture.loads.has_changed().unwrap() {
            fixture.replace_config("");
            sleep(EVENTS_ONLY.max_debounce).await;
        }
        assert_eq!(fixture.next_load_status().await.error, None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_file_that_lost_its_components_is_only_loaded_on_request() {
        let mut fixture = Fixture::start(POLLING_ONLY, |dir| {
            let path = plain_file(dir);
            fs::write(&path, "test.idle \"a\" { }").unwrap();
            path
        })
        .await;
        let running_hash = fixture.controller.config_hash();
        for text in ["", "logging { }", "// test.idle \"a\" { }"] {
            fixture.replace_config(text);
            let status = fixture.next_load_status().await;
            assert!(status.error.unwrap().contains("no longer has any components"), "{text:?}");
            assert_eq!(
                (status.running_hash, fixture.controller.components().len()),
                (running_hash.clone(), 1)
            );
        }
        fixture.controller.reload().await.unwrap();
        assert_eq!(fixture.controller.components().len(), 0);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn emptied_file_is_rejected_unless_its_components_moved() {
        let mut fixture = Fixture::start(POLLING_ONLY, |dir| {
            fs::write(dir.join("a.alloy"), "test.idle \"a\" { }").unwrap();
            fs::write(dir.join("config.alloy"), "test.idle \"b\" { }").unwrap();
            dir.to_owned()
        })
        .await;
        fixture.replace_config("");
        assert!(
            fixture
                .next_load_status()
                .await
                .error
                .unwrap()
                .contains("config.alloy no longer has any components")
        );
        assert_eq!(fixture.controller.components().len(), 2);
        // Replace the file atomically, because it could be seen empty during a write.
        let new = fixture.dir().join("new");
        fs::write(&new, "test.idle \"a\" { }\ntest.idle \"b\" { }").unwrap();
        fs::rename(new, fixture.dir().join("a.alloy")).unwrap();
        assert_eq!(fixture.next_load_status().await.error, None);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_watch_ends_with_the_controller() {
        let fixture = Fixture::start(POLLING_ONLY, plain_file).await;
        fixture.controller.shutdown(Duration::from_secs(1)).await;
        fixture.task.await.unwrap();
        let Fixture { controller, task, .. } = Fixture::start(POLLING_ONLY, plain_file).await;
        drop(controller);
        task.await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn string_source_is_not_watched() {
        let fixture = Fixture::start(POLLING_ONLY, plain_file).await;
        start(&fixture.controller, &Source::text("t", ""), POLLING_ONLY).await.unwrap();
    }
}
