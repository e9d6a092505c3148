//! `import.git`: imports custom components from a Git repository.
//!
//! gix implements the Git protocol and object formats, so the `git` program is not required. The transport is
//! the shared HTTP client or the machine's `ssh`. Downloads and large files go through the disk, so the size
//! of a repository does not determine the memory usage.

mod checkout;
mod checksum;
mod fetch;
mod file_names;
mod http;
mod pack;
mod repository;
mod scratch;
mod ssh;
mod transport;
mod tree;
mod workspace;

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use component::remote::Remote;
use component::{ClassifiedError, ErrorKind, ModuleSource, Setup, SourceStatus};
use gix::ObjectId;
use net::HttpUrl;
use syntax::{Block, Secret};
use tokio::time::Instant;

use crate::Exports;
use checkout::Checkout;
use repository::{Repository, Revision, unknown_revision};
use workspace::Workspace;

/// The timeout for resolving and fetching a revision.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);
/// The part of that timeout in which submodules are fetched. The rest is reserved for the checkout.
const SUBMODULE_TIMEOUT: Duration = Duration::from_secs(50);

/// Imports custom components from a Git repository, and polls it for changes.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Repository URL, as for `git clone`: `https://HOST/PATH`, `USER@HOST:PATH`,
    /// `ssh://USER@HOST:PORT/PATH`, `file:///PATH` or a local directory.
    #[syntax(required)]
    pub repository: RepositoryUrl,
    /// Path in the repository of a file, or of a directory whose `*.alloy` files are imported.
    #[syntax(required)]
    pub path: String,
    /// Branch, tag, or full or abbreviated commit hash. Defaults to the branch `main`, or to the repository's
    /// default branch if `main` does not exist.
    pub revision: String,
    /// Interval between checks for new commits. `0s` disables polling.
    #[syntax(default = Duration::from_secs(60))]
    pub pull_frequency: Duration,
    /// Credentials for a repository over HTTP.
    #[syntax(block)]
    pub basic_auth: Option<GitAuth>,
    /// Key for a repository over SSH. Without it, `ssh` uses its agent and the user's keys. The host key must
    /// be in the files that `SSH_KNOWN_HOSTS` names or, if that is unset, in `~/.ssh/known_hosts` or
    /// `/etc/ssh/ssh_known_hosts`.
    #[syntax(block)]
    pub ssh_key: Option<SshKey>,
}

/// Credentials for a repository over HTTP.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GitAuth {
    /// Username for HTTP Basic authentication.
    pub username: String,
    /// Password or access token.
    pub password: Secret,
}

/// The key for a repository over SSH. Without one, `ssh` uses its agent and the user's keys.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SshKey {
    /// SSH username. Defaults to the user in `repository`.
    pub username: String,
    /// Contents of the private key.
    pub key: Secret,
    /// Path of the private key, used if `key` is empty. The file is read for each connection.
    pub key_file: String,
    /// Passphrase of an encrypted private key.
    pub passphrase: Secret,
}

/// The location of a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepositoryUrl(Location);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Location {
    Http(HttpUrl),
    Ssh(ssh::Address),
    /// A directory or a `file://` URL, as written.
    Local(String),
}

impl FromStr for RepositoryUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.starts_with("http://") || text.starts_with("https://") {
            return Ok(Self(Location::Http(text.parse()?)));
        }
        // Both forms of an SSH address contain a colon.
        let is_path = text.starts_with(['/', '.']) || !(text.is_empty() || text.contains(':'));
        let is_local = is_path || text.starts_with("file://");
        Ok(Self(if is_local { Location::Local(text.to_owned()) } else { Location::Ssh(text.parse()?) }))
    }
}

impl fmt::Display for RepositoryUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Location::Http(url) => url.fmt(f),
            Location::Ssh(address) => f.write_str(&address.original),
            Location::Local(text) => f.write_str(text),
        }
    }
}

syntax::impl_text_value!(RepositoryUrl);

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let problem = match (&self.repository.0, &self.ssh_key) {
            (Location::Http(_), Some(_)) => "ssh_key is for SSH; write the repository as USER@HOST:PATH.git",
            (Location::Ssh(_), _) if self.basic_auth.is_some() => {
                "basic_auth is for HTTP; write the repository as https://HOST/PATH.git, or use ssh_key"
            }
            (Location::Local(_), key) if key.is_some() || self.basic_auth.is_some() => {
                "a local repository needs no credentials; remove basic_auth and ssh_key, or write the \
                 repository as https://HOST/PATH.git or USER@HOST:PATH.git"
            }
            (_, Some(SshKey { username, .. })) if !ssh::is_user(username) => {
                "username in ssh_key may contain only letters, digits and ._-+@, and must not start with -"
            }
            _ => return Ok(()),
        };
        Err(problem.to_owned())
    }
}

/// The `import.git` component.
pub struct Git {
    arguments: Arguments,
    repository: Repository,
    /// The directory of checkouts. Each commit has its own, so that a module and the files next to it change
    /// together.
    dir: PathBuf,
    /// The most recently exported commit and its module source, which holds the runtime's load result.
    last_exported: Option<(String, ModuleSource)>,
    /// The commit that the runtime is running, if known.
    running: Option<String>,
    /// The last search of the history, which is too expensive to repeat for each poll.
    last_search: Option<Search>,
}

/// The result of searching the history for a revision.
struct Search {
    expression: String,
    wants: Vec<ObjectId>,
    commit: Option<ObjectId>,
}

impl Remote for Git {
    const NAME: &'static str = "import.git";
    const VALUE_DESCRIPTION: &'static str = "definitions";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, ClassifiedError> {
        let dir = setup.data_path().to_owned();
        let repository = Repository::new(&arguments, &dir)?;
        Ok(Self { arguments, repository, dir, last_exported: None, running: None, last_search: None })
    }

    fn interval(&self) -> Option<Duration> {
        Some(self.arguments.pull_frequency).filter(|interval| !interval.is_zero())
    }

    async fn read(&mut self) -> Result<Option<Exports>, ClassifiedError> {
        let read = tokio::time::timeout(FETCH_TIMEOUT, self.update()).await;
        let read = read.unwrap_or_else(|_| {
            Err(ErrorKind::Timeout.error(format!("fetch timed out after {FETCH_TIMEOUT:?}")))
        });
        read.map_err(|error| error.context(self.repository.redacted_url()))
    }
}

impl Git {
    async fn update(&mut self) -> Result<Option<Exports>, ClassifiedError> {
        let submodule_deadline = Instant::now() + SUBMODULE_TIMEOUT;
        let revision = self.repository.resolve(&self.arguments.revision).await?;
        let workspace = Workspace::new(&self.dir);
        let (id, objects) = self.find_commit(&revision, &workspace).await?;
        let id = id.ok_or_else(|| unknown_revision(&self.arguments.revision))?;
        let commit = id.to_string();
        if let Some((exported, source)) = &self.last_exported {
            if *source.0.status.borrow() == SourceStatus::Accepted {
                self.running = Some(exported.clone());
            }
            if *exported == commit {
                return Ok(None);
            }
        }
        let dir = self.dir.join(&commit);
        let cached = dir.clone();
        blocking(move || {
            checksum::remove_if_corrupt(&cached)
                .map_err(|error| net::classified(error).context(cached.display()))
        })
        .await?;
        if !checkout::is_complete(&dir) {
            let objects = match objects {
                Some(objects) => objects,
                None => self.repository.fetch(&revision, &workspace).await?,
            };
            // Delete no checkout until the running commit is known, because any of them may be in use.
            if let Some(running) = self.running.clone() {
                let (cache, mut keep) = (self.dir.clone(), vec![running, commit.clone()]);
                keep.extend(self.last_exported.as_ref().map(|(exported, _)| exported.clone()));
                blocking(move || {
                    checkout::remove_others(&cache, &keep)
                        .map_err(|error| net::classified(error).context(cache.display()))
                })
                .await?;
            }
            let checkout = Checkout {
                arguments: &self.arguments,
                repository: &self.repository,
                workspace: &workspace,
                cache: &self.dir,
                submodule_deadline,
            };
            checkout.run(objects, id).await?;
        }
        let exports = Exports::from_files(files(&dir, &self.arguments.path)?, dir.display().to_string());
        self.last_exported = Some((commit, exports.definitions.clone()));
        Ok(Some(exports))
    }

    /// Returns the commit of a revision if it exists, and the directory of the history if it was fetched.
    async fn find_commit(
        &mut self,
        revision: &Revision,
        workspace: &Workspace,
    ) -> Result<(Option<ObjectId>, Option<PathBuf>), ClassifiedError> {
        if revision.commit.is_some() {
            return Ok((revision.commit, None));
        }
        // A match stays valid. A failed search is repeated only after the references change.
        if let Some(search) = &self.last_search
            && search.expression == revision.expression
            && (search.commit.is_some() || search.wants == revision.wants)
        {
            return Ok((search.commit, None));
        }
        let objects = self.repository.fetch(revision, workspace).await?;
        let (dir, expression) = (objects.clone(), revision.expression.clone());
        let commit = blocking(move || Ok(fetch::find_commit(&fetch::open(&dir)?, &expression))).await?;
        self.last_search =
            Some(Search { expression: revision.expression.clone(), wants: revision.wants.clone(), commit });
        Ok((commit, Some(objects)))
    }
}

/// Runs a job on a blocking thread.
async fn blocking<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, ClassifiedError> + Send + 'static,
) -> Result<T, ClassifiedError> {
    attribution::spawn_blocking(job).await.map_err(net::classified)?
}

/// Formats an error of gix with its causes.
fn describe(error: impl std::error::Error + 'static) -> ClassifiedError {
    let mut message = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let text = cause.to_string();
        if !message.contains(&text) {
            message = format!("{message}: {text}");
        }
        source = cause.source();
    }

    net::classify(&error).error(message)
}

/// Reads the file at `path`, or the `*.alloy` files in that directory. Returns their repository paths and
/// contents.
fn files(root: &Path, path: &str) -> Result<Vec<(String, String)>, ClassifiedError> {
    let relative = path.trim_matches('/');
    let full_path = root.join(relative);
    let contained_path = full_path
        .canonicalize()
        .ok()
        .filter(|full_path| root.canonicalize().is_ok_and(|root| full_path.starts_with(root)));
    let Some(full_path) = contained_path else {
        return Err(
            format!("{path} is not in the repository, or is a symbolic link to a path outside it").into()
        );
    };
    let mut names = vec![relative.to_owned()];
    if full_path.is_dir() {
        let entries = std::fs::read_dir(&full_path).map_err(|error| net::classified(error).context(path))?;
        let entries = entries.flatten().filter(|entry| !entry.path().is_dir());
        let file_names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
        names = file_names.filter(|name| name.ends_with(".alloy") && !name.starts_with('.')).collect();
        names.sort();
        for name in &mut names {
            *name = format!("{relative}/{name}").trim_start_matches("./").trim_start_matches('/').to_owned();
        }
        if names.is_empty() {
            return Err(format!("the directory {path} contains no *.alloy files").into());
        }
    }
    let read = |name: String| {
        let bytes = std::fs::read(root.join(&name)).map_err(|error| net::classified(error).context(&name))?;
        let text = syntax::source_from_bytes(&name, &bytes).map_err(|error| error.to_string())?.into_owned();
        Ok((name, text))
    };
    names.into_iter().map(read).collect()
}
