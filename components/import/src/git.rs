//! `import.git`: imports custom components from a Git repository.
//!
//! The Git protocol is implemented in [`fetch`], so the `git` program is not required. The transport is the
//! shared HTTP client or the machine's `ssh`.

mod checksum;
mod fetch;
mod http;
mod pack;
mod ssh;
mod tree;

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use component::remote::Remote;
use component::{ModuleSource, Setup, SourceStatus};
use net::{Environment, HttpUrl};
use syntax::{Block, Secret};

use crate::Exports;
use fetch::Repository;

/// The timeout for resolving and fetching a revision.
const FETCH_TIMEOUT: Duration = Duration::from_secs(60);

/// Imports custom components from a Git repository, and polls it for changes.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Repository URL, as for `git clone`: `https://HOST/PATH`, `USER@HOST:PATH` or
    /// `ssh://USER@HOST:PORT/PATH`.
    #[syntax(required)]
    pub repository: RepositoryUrl,
    /// Path in the repository of a file, or of a directory whose `*.alloy` files are imported.
    #[syntax(required)]
    pub path: String,
    /// Branch, tag or full commit hash. Defaults to the branch `main`, or to the repository's default branch
    /// if `main` does not exist.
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
}

impl FromStr for RepositoryUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_http = text.starts_with("http://") || text.starts_with("https://");
        Ok(Self(if is_http { Location::Http(text.parse()?) } else { Location::Ssh(text.parse()?) }))
    }
}

impl fmt::Display for RepositoryUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Location::Http(url) => url.fmt(f),
            Location::Ssh(address) => f.write_str(&address.original),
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
}

impl Remote for Git {
    const NAME: &'static str = "import.git";
    const VALUE_DESCRIPTION: &'static str = "definitions";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, String> {
        let basic_auth =
            arguments.basic_auth.clone().map(|GitAuth { username, password }| (username, password));
        let dir = setup.data_path().to_owned();
        let repository = match &arguments.repository.0 {
            Location::Http(url) => Repository::Http(http::Http::new(url.parsed(), basic_auth)?),
            Location::Ssh(address) => Repository::Ssh(ssh::Ssh {
                address: address.clone(),
                key: arguments.ssh_key.clone(),
                dir: dir.join("ssh"),
                environment: Environment::from_process(),
            }),
        };
        Ok(Self { arguments, repository, dir, last_exported: None, running: None })
    }

    fn interval(&self) -> Option<Duration> {
        Some(self.arguments.pull_frequency).filter(|interval| !interval.is_zero())
    }

    async fn read(&mut self) -> Result<Option<Exports>, String> {
        let read = tokio::time::timeout(FETCH_TIMEOUT, self.update()).await;
        let read = read.unwrap_or_else(|_| Err(format!("fetch timed out after {FETCH_TIMEOUT:?}")));
        read.map_err(|error| format!("{}: {error}", self.repository.redacted_url()))
    }
}

impl Git {
    async fn update(&mut self) -> Result<Option<Exports>, String> {
        let revision = self.repository.resolve(&self.arguments.revision).await?;
        if let Some((commit, source)) = &self.last_exported {
            if *source.0.status.borrow() == SourceStatus::Accepted {
                self.running = Some(commit.clone());
            }
            if *commit == revision.commit {
                return Ok(None);
            }
        }
        let dir = self.dir.join(&revision.commit);
        let cached = dir.clone();
        let verified = tokio::task::spawn_blocking(move || checksum::remove_if_corrupt(&cached)).await;
        verified
            .map_err(|error| error.to_string())?
            .map_err(|error| format!("{}: {error}", dir.display()))?;
        if !dir.is_dir() {
            let objects = self.repository.fetch(&revision).await?;
            // Delete no checkout until the running commit is known, because any of them may be in use.
            let last_exported = self.last_exported.as_ref().map(|(commit, _)| commit.clone());
            let keep = self
                .running
                .clone()
                .map(|running| [Some(running), last_exported].into_iter().flatten().collect());
            let (commit, checkout_dir) = (revision.commit.clone(), dir.clone());
            let write = move || tree::check_out(&objects, &commit, &checkout_dir, keep);
            tokio::task::spawn_blocking(write).await.map_err(|error| error.to_string())??;
        }
        let exports = Exports::from_files(files(&dir, &self.arguments.path)?, dir.display().to_string());
        self.last_exported = Some((revision.commit, exports.definitions.clone()));
        Ok(Some(exports))
    }
}

/// Reads the file at `path`, or the `*.alloy` files in that directory. Returns their repository paths and
/// contents.
fn files(root: &Path, path: &str) -> Result<Vec<(String, String)>, String> {
    let relative = path.trim_matches('/');
    let full_path = root.join(relative);
    let contained_path = full_path
        .canonicalize()
        .ok()
        .filter(|full_path| root.canonicalize().is_ok_and(|root| full_path.starts_with(root)));
    let Some(full_path) = contained_path else { return Err(format!("{path} is not in the repository")) };
    let mut names = vec![relative.to_owned()];
    if full_path.is_dir() {
        let entries = std::fs::read_dir(&full_path).map_err(|error| format!("{path}: {error}"))?;
        let file_names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
        names = file_names.filter(|name| name.ends_with(".alloy") && !name.starts_with('.')).collect();
        names.sort();
        for name in &mut names {
            *name = format!("{relative}/{name}").trim_start_matches("./").trim_start_matches('/').to_owned();
        }
        if names.is_empty() {
            return Err(format!("the directory {path} contains no *.alloy files"));
        }
    }
    let read = |name: String| {
        let bytes = std::fs::read(root.join(&name)).map_err(|error| format!("{name}: {error}"))?;
        let text = syntax::source_from_bytes(&name, &bytes).map_err(|error| error.to_string())?.into_owned();
        Ok((name, text))
    };
    names.into_iter().map(read).collect()
}
