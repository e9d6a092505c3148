//! `local.file`: exports a file's contents and watches it for changes.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use component::{BuildError, ClassifiedError, Component, Context, Event, RunError, Setup};
use fs_watch::{Watcher, parent_dir};
use prometheus::Gauge;
use syntax::{Block, OptionalSecret};
use tokio::time::{Instant, sleep_until};

/// The maximum file size. Files that are used in expressions are normally much smaller.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// How long to wait after a change for the writer to finish, as in Alloy.
const DEBOUNCE: Duration = Duration::from_millis(30);
/// The minimum interval between event-triggered reads, because other files in the directory may change
/// constantly.
const MIN_READ_INTERVAL: Duration = Duration::from_millis(100);

syntax::text_enum! {
    /// How file changes are detected.
    pub enum Detector {
        /// File system events, and polling every `poll_frequency`.
        Fsnotify = "fsnotify",
        /// Only polling every `poll_frequency`.
        Poll = "poll",
    }
}

/// Exports the contents of a file, up to 16 MiB, to other components, and updates them when the file changes.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Path of the file on disk to watch.
    #[syntax(required)]
    pub filename: String,
    /// How changes are detected: `fsnotify` uses file system events in addition to polling, and `poll` only
    /// polls.
    #[syntax(default = Detector::Fsnotify)]
    pub detector: Detector,
    /// Interval at which the file is read again. With `fsnotify`, this catches changes that produced no
    /// event. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub poll_frequency: Duration,
    /// Export the contents as a secret, which is never displayed.
    pub is_secret: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.poll_frequency.is_zero() {
            Err("poll_frequency must be greater than 0".to_owned())
        } else {
            Ok(())
        }
    }
}

/// The exports of `local.file`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Exports {
    /// The contents of the file; a secret if `is_secret` is set.
    #[syntax(required)]
    pub content: OptionalSecret,
}

/// The `local.file` component.
pub struct LocalFile {
    arguments: Arguments,
    watcher: Watcher,
    last_accessed: Gauge,
    /// The error of the last read, kept so that it is logged once.
    failure: Option<ClassifiedError>,
}

impl Component for LocalFile {
    const NAME: &'static str = "local.file";
    type Arguments = Arguments;
    type Exports = Exports;

    /// Reads the file immediately, because dependent components need its contents to be evaluated.
    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, Exports), BuildError> {
        let last_accessed = Gauge::new(
            "local_file_timestamp_last_accessed_unix_seconds",
            "Time of the last successful read, in seconds since the epoch.",
        )
        .map_err(BuildError::new)?;
        setup.registry().register(Box::new(last_accessed.clone())).map_err(BuildError::new)?;
        let mut watcher = Watcher::new();
        watch(&mut watcher, &arguments); // Watch first, so that no change is missed.
        let content = read(Path::new(&arguments.filename))?;
        last_accessed.set(now());
        let exports = Exports { content: to_optional_secret(content, &arguments) };
        Ok((Self { arguments, watcher, last_accessed, failure: None }, exports))
    }

    async fn run(mut self, mut context: Context<Self>) -> Result<(), RunError> {
        context.health().healthy("read file");
        let mut last_read = Instant::now();
        loop {
            let mut is_update = false;
            tokio::select! {
                event = context.next() => match event {
                    Event::Update(arguments) => (self.arguments, is_update) = (arguments, true),
                    Event::Debug(_) => continue,
                    Event::Stop(_) => return Ok(()),
                },
                () = self.watcher.changed() => sleep_until((Instant::now() + DEBOUNCE).max(last_read + MIN_READ_INTERVAL)).await,
                () = sleep_until(last_read + self.arguments.poll_frequency) => {}
            }
            last_read = Instant::now();
            watch(&mut self.watcher, &self.arguments);
            self.reload(&mut context).await;
            // The component keeps polling a new file that it cannot read, but a start would fail with it.
            match &self.failure {
                Some(error) if is_update => context.health().update_failed(error.clone()),
                Some(_) => {}
                None => context.health().clear_update_failure(),
            }
        }
    }
}

impl LocalFile {
    async fn reload(&mut self, context: &mut Context<Self>) {
        let path = PathBuf::from(&self.arguments.filename);
        // The file may be on a network file system, so the read can block.
        let content = attribution::spawn_blocking(move || read(&path))
            .await
            .unwrap_or_else(|error| Err(format!("failed to read file: {error}").into()));
        match content {
            Ok(content) => {
                self.last_accessed.set(now());
                context.export(Exports { content: to_optional_secret(content, &self.arguments) });
                context.health().healthy("read file");
                self.failure = None;
            }
            Err(error) => {
                if self.failure.as_ref() != Some(&error) {
                    tracing::error!(
                        component_id = context.setup().id(),
                        error = error.message,
                        "failed to reload the file; keeping the previous content"
                    );
                }
                context.health().broken(error.clone());
                self.failure = Some(error);
            }
        }
    }
}

/// Watches the file's directory if the detector is `fsnotify`. If that fails, polling still applies.
fn watch(watcher: &mut Watcher, arguments: &Arguments) {
    let dir = (arguments.detector == Detector::Fsnotify).then(|| parent_dir(Path::new(&arguments.filename)));
    for unwatched in watcher.watch(dir) {
        tracing::debug!(dir = %unwatched.dir.display(), error = unwatched.cause, "failed to watch the directory; changes are detected only every poll_frequency");
    }
}

/// Reads a file as text, in any encoding that editors commonly save. Whitespace is kept because it may be
/// significant; consumers of credentials trim trailing newlines themselves.
fn read(path: &Path) -> Result<String, ClassifiedError> {
    read_text(path).map_err(|error| error.context(format_args!("failed to read file: {}", path.display())))
}

fn read_text(path: &Path) -> Result<String, ClassifiedError> {
    let mut content = Vec::new();
    File::open(path)?.take(MAX_FILE_BYTES + 1).read_to_end(&mut content)?;
    if content.len() as u64 > MAX_FILE_BYTES {
        return Err(format!("the file is larger than {MAX_FILE_BYTES} bytes").into());
    }

    let text = syntax::decode_text(&content).map_err(|error| format!("the file {error}"))?;
    Ok(text.into_owned())
}

fn to_optional_secret(content: String, arguments: &Arguments) -> OptionalSecret {
    if arguments.is_secret { OptionalSecret::hidden(content) } else { OptionalSecret::plain(content) }
}

fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}
