//! `import.git`: definitions in a repository. Git's protocol is spoken here ([`fetch`]), so that it works
//! without the program `git`: over the HTTP client of every component, or through the machine's `ssh`.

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
use component::{Offer, Setup, Verdict};
use net::{Environment, HttpUrl};
use syntax::{Block, Secret};

use crate::Exports;
use fetch::Repository;

/// How long looking and fetching may take together.
const PATIENCE: Duration = Duration::from_secs(60);

/// Imports custom components from a repository.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// The repository, as for `git clone`: `https://HOST/PATH`, `USER@HOST:PATH` or `ssh://USER@HOST:PORT/PATH`.
    #[syntax(required)]
    pub repository: RepositoryUrl,
    /// The file or folder in it that has the custom components.
    #[syntax(required)]
    pub path: String,
    /// The branch, tag or commit; by default the branch `main`, or the repository's own if there is none.
    pub revision: String,
    /// How often to look for changes; `0s` for never.
    #[syntax(default = Duration::from_secs(60))]
    pub pull_frequency: Duration,
    /// A name and a password.
    #[syntax(block)]
    pub basic_auth: Option<GitAuth>,
    /// A key for SSH. The host must be in `~/.ssh/known_hosts`, `/etc/ssh/ssh_known_hosts`, or else in the
    /// files that `SSH_KNOWN_HOSTS` names.
    #[syntax(block)]
    pub ssh_key: Option<SshKey>,
}

/// A name and a password.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct GitAuth {
    /// The name.
    pub username: String,
    /// The password, or an access token.
    pub password: Secret,
}

/// A key for repositories over SSH. Without one, `ssh` takes those of its agent and of the user.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct SshKey {
    /// The user's name; by default that in `repository`.
    pub username: String,
    /// The private key.
    pub key: Secret,
    /// The file with the private key, unless `key` is given. It is read for each connection.
    pub key_file: String,
    /// The key's passphrase.
    pub passphrase: Secret,
}

/// Where a repository is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepositoryUrl(Place);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    Http(HttpUrl),
    Ssh(ssh::Address),
}

impl FromStr for RepositoryUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_http = text.starts_with("http://") || text.starts_with("https://");
        Ok(Self(if is_http { Place::Http(text.parse()?) } else { Place::Ssh(text.parse()?) }))
    }
}

impl fmt::Display for RepositoryUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Place::Http(url) => url.fmt(f),
            Place::Ssh(address) => f.write_str(&address.written),
        }
    }
}

syntax::impl_text_value!(RepositoryUrl);

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let wrong = match (&self.repository.0, &self.ssh_key) {
            (Place::Http(_), Some(_)) => "ssh_key is for SSH; write the repository as USER@HOST:PATH.git",
            (Place::Ssh(_), _) if self.basic_auth.is_some() => {
                "basic_auth is for HTTP; write the repository as https://HOST/PATH.git, or use ssh_key"
            }
            (_, Some(SshKey { username, .. })) if !ssh::is_user(username) => {
                "username of ssh_key may have letters, digits and ._-+@, and no - in front"
            }
            _ => return Ok(()),
        };
        Err(wrong.to_owned())
    }
}

/// The component.
pub struct Git {
    arguments: Arguments,
    repository: Repository,
    /// Where each commit has a folder of its own: what lies beside a module changes together with it.
    folder: PathBuf,
    /// The commit that was taken last, and what the runtime makes of it.
    last: Option<(String, Offer)>,
    /// The commit that runs, if that is known.
    running: Option<String>,
}

impl Remote for Git {
    const NAME: &'static str = "import.git";
    const WHAT: &'static str = "definitions";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: Arguments, setup: &Setup) -> Result<Self, String> {
        let basic_auth =
            arguments.basic_auth.clone().map(|GitAuth { username, password }| (username, password));
        let folder = setup.data_path().to_owned();
        let repository = match &arguments.repository.0 {
            Place::Http(url) => Repository::Http(http::Http::new(url.parsed(), basic_auth)?),
            Place::Ssh(address) => Repository::Ssh(ssh::Ssh {
                address: address.clone(),
                key: arguments.ssh_key.clone(),
                folder: folder.join("ssh"),
                environment: Environment::of_process(),
            }),
        };
        Ok(Self { arguments, repository, folder, last: None, running: None })
    }

    fn interval(&self) -> Option<Duration> {
        Some(self.arguments.pull_frequency).filter(|every| !every.is_zero())
    }

    async fn read(&mut self) -> Result<Option<Exports>, String> {
        let read = tokio::time::timeout(PATIENCE, self.update()).await;
        let read = read.unwrap_or_else(|_| Err(format!("not fetched within {PATIENCE:?}")));
        read.map_err(|error| format!("{}: {error}", self.repository.place()))
    }
}

impl Git {
    async fn update(&mut self) -> Result<Option<Exports>, String> {
        let found = self.repository.find(&self.arguments.revision).await?;
        if let Some((commit, offer)) = &self.last {
            if *offer.0.verdict.borrow() == Verdict::Adopted {
                self.running = Some(commit.clone());
            }
            if *commit == found.commit {
                return Ok(None);
            }
        }
        let folder = self.folder.join(&found.commit);
        let cached = folder.clone();
        let verified = tokio::task::spawn_blocking(move || checksum::remove_if_corrupt(&cached)).await;
        verified
            .map_err(|error| error.to_string())?
            .map_err(|error| format!("{}: {error}", folder.display()))?;
        if !folder.is_dir() {
            let objects = self.repository.fetch(&found).await?;
            // Others may be in use as long as it is not known which one is.
            let last = self.last.as_ref().map(|(commit, _)| commit.clone());
            let keep =
                self.running.clone().map(|running| [Some(running), last].into_iter().flatten().collect());
            let (commit, into) = (found.commit.clone(), folder.clone());
            let write = move || tree::check_out(&objects, &commit, &into, keep);
            tokio::task::spawn_blocking(write).await.map_err(|error| error.to_string())??;
        }
        let exports = Exports::of(files(&folder, &self.arguments.path)?, folder.display().to_string());
        self.last = Some((found.commit, exports.definitions.clone()));
        Ok(Some(exports))
    }
}

/// The file, or those of a folder whose names end in `.alloy`: names as in the repository, and texts.
fn files(root: &Path, path: &str) -> Result<Vec<(String, String)>, String> {
    let relative = path.trim_matches('/');
    let at = root.join(relative);
    let inside =
        at.canonicalize().ok().filter(|at| root.canonicalize().is_ok_and(|root| at.starts_with(root)));
    let Some(at) = inside else { return Err(format!("{path} is not in the repository")) };
    let mut names = vec![relative.to_owned()];
    if at.is_dir() {
        let entries = std::fs::read_dir(&at).map_err(|error| format!("{path}: {error}"))?;
        let named = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
        names = named.filter(|name| name.ends_with(".alloy") && !name.starts_with('.')).collect();
        names.sort();
        names.iter_mut().for_each(|name| {
            *name = format!("{relative}/{name}").trim_start_matches("./").trim_start_matches('/').to_owned()
        });
        if names.is_empty() {
            return Err(format!("the folder {path} holds no *.alloy files"));
        }
    }
    let read = |name: String| {
        let bytes = std::fs::read(root.join(&name)).map_err(|error| format!("{name}: {error}"))?;
        let text = syntax::source_from_bytes(&name, &bytes).map_err(|error| error.to_string())?.into_owned();
        Ok((name, text))
    };
    names.into_iter().map(read).collect()
}
