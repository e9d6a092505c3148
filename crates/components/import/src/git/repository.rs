//! Resolves revisions and obtains their objects from a remote or local repository.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use component::ClassifiedError;
use gix::ObjectId;
use net::Environment;

use super::http::Http;
use super::ssh::Ssh;
use super::transport::{self, Server};
use super::workspace::Workspace;
use super::{Arguments, GitAuth, Location, RepositoryUrl, blocking, fetch};

/// The minimum length of an abbreviated commit ID, as in Git.
const MIN_ID_LENGTH: usize = 4;

/// The source of a module or submodule.
pub(super) enum Repository {
    Remote(Server),
    Local(PathBuf),
}

/// A revision and the request that fetches it.
#[derive(Default)]
pub(super) struct Revision {
    /// The commit, or `None` if only the history can determine it.
    pub commit: Option<ObjectId>,
    /// The expression that selects the commit in the history. It contains no reference names.
    pub expression: String,
    /// The objects to request: an annotated tag, a commit, or the targets of all references.
    pub wants: Vec<ObjectId>,
    is_shallow: bool,
    advertisement: Bytes,
}

impl Repository {
    /// Creates the client for the configured repository. `dir` is the component's data directory.
    pub fn new(arguments: &Arguments, dir: &Path) -> Result<Self, String> {
        Self::at(&arguments.repository.0, arguments.basic_auth.clone(), arguments, dir)
    }

    fn at(
        location: &Location,
        basic_auth: Option<GitAuth>,
        arguments: &Arguments,
        dir: &Path,
    ) -> Result<Self, String> {
        Ok(match location {
            Location::Http(url) => {
                let credentials = basic_auth.map(|GitAuth { username, password }| (username, password));
                Self::Remote(Server::Http(Http::new(url.parsed(), credentials)?))
            }
            Location::Ssh(address) => Self::Remote(Server::Ssh(Ssh {
                address: address.clone(),
                key: arguments.ssh_key.clone(),
                dir: dir.join("ssh"),
                environment: Environment::from_process(),
            })),
            Location::Local(text) => Self::Local(text.strip_prefix("file://").unwrap_or(text).into()),
        })
    }

    /// Creates the client for a submodule of this repository from its URL in `.gitmodules`.
    pub fn submodule(&self, url: &str, arguments: &Arguments, dir: &Path) -> Result<Self, String> {
        let location = if url.starts_with("./") || url.starts_with("../") {
            match self {
                Self::Remote(Server::Http(http)) => Location::Http(http.join(url)?),
                Self::Remote(Server::Ssh(ssh)) => Location::Ssh(ssh.address.join(url)?),
                Self::Local(path) => return Ok(Self::Local(path.join(url))),
            }
        } else {
            url.parse::<RepositoryUrl>().map_err(|error| format!("its URL {error}"))?.0
        };
        match (self, &location) {
            (Self::Remote(_), Location::Local(_)) => {
                Err("a remote repository cannot have a local submodule; use a URL in .gitmodules".to_owned())
            }
            (Self::Remote(Server::Http(http)), Location::Http(url)) => {
                Ok(Self::Remote(Server::Http(http.related(url.parsed())?)))
            }
            _ => Self::at(&location, None, arguments, dir),
        }
    }

    /// Returns the repository's URL without credentials.
    pub fn redacted_url(&self) -> String {
        match self {
            Self::Remote(Server::Http(http)) => http.url.to_string(),
            Self::Remote(Server::Ssh(ssh)) => ssh.address.original.clone(),
            Self::Local(path) => path.display().to_string(),
        }
    }

    /// Resolves a revision as a tag, a branch, another reference or a commit, in this order.
    pub async fn resolve(&mut self, revision: &str) -> Result<Revision, ClassifiedError> {
        let revision = revision.to_owned();
        match self {
            Self::Local(path) => {
                let path = path.clone();
                blocking(move || resolve_local(&path, &revision)).await
            }
            Self::Remote(server) => {
                let advertisement = server.advertisement().await?;
                let resolved = transport::run_offline(advertisement.clone(), move |mut transport| {
                    resolve_remote(&fetch::handshake(&mut transport)?, &revision)
                });
                Ok(Revision { advertisement, ..resolved.await? })
            }
        }
    }

    /// Returns the directory of a repository that contains the revision, fetching it if necessary.
    pub async fn fetch(
        &self,
        revision: &Revision,
        workspace: &Workspace,
    ) -> Result<PathBuf, ClassifiedError> {
        let server = match self {
            Self::Local(path) => return Ok(path.clone()),
            Self::Remote(server) => server,
        };
        let dir = workspace.unique_path();
        let scratch = workspace.scratch();
        let (wants, is_shallow) = (revision.wants.clone(), revision.is_shallow);
        let fetched = server.run(revision.advertisement.clone(), scratch.clone(), move |transport| {
            fetch::fetch(transport, &wants, is_shallow, &dir, &scratch)?;
            Ok(dir)
        });
        fetched.await
    }
}

/// Returns the error for a revision that the repository does not have.
pub(super) fn unknown_revision(revision: &str) -> String {
    format!("unknown branch, tag or commit {revision:?}")
}

/// Splits a revision into a name and an ancestry suffix such as `~2`.
fn split(revision: &str) -> (&str, &str) {
    revision.split_at(revision.find(['~', '^']).unwrap_or(revision.len()))
}

/// Returns the references that a name can mean, in order of precedence.
fn candidates(name: &str) -> Vec<String> {
    if name.is_empty() {
        // Alloy uses `main`, although its documentation names the default branch. Support both.
        return vec!["refs/heads/main".to_owned(), "HEAD".to_owned()];
    }
    let mut names =
        ["refs/tags/", "refs/heads/", "", "refs/"].map(|prefix| format!("{prefix}{name}")).to_vec();
    // Alloy resolves names in a clone, where the branches belong to the remote `origin`.
    for prefix in ["origin/", "remotes/origin/", "refs/remotes/origin/"] {
        names.extend(name.strip_prefix(prefix).map(|branch| format!("refs/heads/{branch}")));
    }
    names
}

fn resolve_local(path: &Path, revision: &str) -> Result<Revision, ClassifiedError> {
    let repository = fetch::open(path).map_err(|error| {
        let message =
            format!("{error}; set the directory of a Git repository, or write https://HOST/PATH.git");
        error.kind.error(message)
    })?;
    let (name, suffix) = split(revision);
    let mut names = candidates(name);
    // A plain name also matches the remote-tracking branches of this repository, so it has the lowest
    // precedence.
    names.sort_by_key(|candidate| candidate == name);
    let commit = names.iter().find_map(|name| fetch::find_commit(&repository, &format!("{name}{suffix}")));
    Ok(Revision { commit: Some(commit.ok_or_else(|| unknown_revision(revision))?), ..Revision::default() })
}

fn resolve_remote(advertisement: &fetch::Advertisement, revision: &str) -> Result<Revision, ClassifiedError> {
    let (name, suffix) = split(revision);
    let references = &advertisement.references;
    let reference = candidates(name)
        .into_iter()
        .find_map(|candidate| references.iter().find(|reference| reference.name == candidate));
    if let Some(reference) = reference {
        return Ok(Revision {
            commit: suffix.is_empty().then_some(reference.commit),
            expression: format!("{}{suffix}", reference.commit),
            wants: vec![reference.target],
            is_shallow: suffix.is_empty(),
            ..Revision::default()
        });
    }
    let is_id =
        (MIN_ID_LENGTH..=40).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_id || references.is_empty() {
        return Err(unknown_revision(revision).into());
    }
    let commit = ObjectId::from_hex(revision.as_bytes()).ok();
    let fetchable = commit.filter(|commit| advertisement.can_fetch(*commit));
    let mut wants: Vec<ObjectId> = match fetchable {
        Some(commit) => vec![commit],
        None => references.iter().map(|reference| reference.target).collect(),
    };
    wants.sort();
    wants.dedup();
    let expression = revision.to_owned();
    Ok(Revision { commit, expression, wants, is_shallow: fetchable.is_some(), ..Revision::default() })
}
