//! Assembles the checkout of a commit with its submodules, and moves it into the cache.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use component::{ClassifiedError, ErrorKind};
use gix::ObjectId;
use tokio::time::{Instant, timeout_at};

use super::repository::Repository;
use super::tree::{Submodule, Tree};
use super::workspace::Workspace;
use super::{Arguments, blocking, checksum, files};

/// The maximum number of submodules, including nested ones.
const MAX_SUBMODULES: usize = 100;
/// The file that marks a checkout with all its submodules and symbolic links. Earlier versions omitted both.
const COMPLETE: &str = ".git/complete";

/// Returns whether `dir` is a checkout that does not need to be fetched again.
pub(super) fn is_complete(dir: &Path) -> bool {
    dir.join(COMPLETE).is_file()
}

/// The inputs of a checkout.
pub(super) struct Checkout<'a> {
    pub arguments: &'a Arguments,
    pub repository: &'a Repository,
    pub workspace: &'a Workspace,
    /// The directory of all checkouts.
    pub cache: &'a Path,
    /// The time after which the remaining submodules are skipped.
    pub submodule_deadline: Instant,
}

impl Checkout<'_> {
    /// Checks out a commit of the repository in `objects`, replacing any earlier checkout of it.
    pub async fn run(&self, objects: PathBuf, commit: ObjectId) -> Result<(), ClassifiedError> {
        let staging = self.workspace.unique_path();
        let tree = Tree::new(staging.clone(), self.workspace.scratch());
        let (tree, submodules) = add(tree, objects, commit, PathBuf::new()).await?;
        let (tree, failure) = self.add_submodules(tree, submodules).await?;
        let (root, path) = (staging.clone(), self.arguments.path.clone());
        blocking(move || finish(tree, &root, &path, failure)).await?;
        // These renames are not in a blocking task, which could race with the removal of the workspace.
        let dir = self.cache.join(commit.to_string());
        let with_path = |error: io::Error| net::classified(error).context(dir.display());
        if dir.exists() {
            fs::rename(&dir, self.workspace.unique_path()).map_err(with_path)?;
        }
        fs::rename(staging, &dir).map_err(with_path)
    }

    /// Adds submodules recursively. Skips those that cannot be fetched, because the module may not need
    /// them, and returns the first such error.
    async fn add_submodules(
        &self,
        mut tree: Tree,
        submodules: Vec<Submodule>,
    ) -> Result<(Tree, Option<ClassifiedError>), ClassifiedError> {
        // Each submodule is paired with its parent, unless that is the configured repository.
        let mut pending: Vec<(Option<Arc<Repository>>, Submodule)> =
            submodules.into_iter().map(|submodule| (None, submodule)).collect();
        let (mut failure, mut count) = (None, 0);
        while let Some((parent, submodule)) = pending.pop() {
            count += 1;
            if count > MAX_SUBMODULES {
                let error: ClassifiedError =
                    format!("the repository has more than {MAX_SUBMODULES} submodules").into();
                tracing::warn!(%error, "skipping the remaining submodules");
                return Ok((tree, failure.or(Some(error))));
            }
            let fetch = self.fetch_submodule(parent.as_deref().unwrap_or(self.repository), &submodule);
            let fetched = timeout_at(self.submodule_deadline, fetch).await;
            match fetched.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("fetch timed out"))) {
                Ok((repository, objects)) => {
                    let (extended, nested) = add(tree, objects, submodule.commit, submodule.path).await?;
                    tree = extended;
                    let repository = Arc::new(repository);
                    pending.extend(nested.into_iter().map(|nested| (Some(Arc::clone(&repository)), nested)));
                }
                Err(error) => {
                    let error = error.context(format_args!("submodule {}", submodule.path.display()));
                    tracing::warn!(%error, "skipping a submodule that cannot be fetched");
                    failure = failure.or(Some(error));
                }
            }
        }
        Ok((tree, failure))
    }

    async fn fetch_submodule(
        &self,
        parent: &Repository,
        submodule: &Submodule,
    ) -> Result<(Repository, PathBuf), ClassifiedError> {
        let mut repository = parent.submodule(&submodule.url, self.arguments, self.cache)?;
        let revision = repository.resolve(&submodule.commit.to_string()).await?;
        let objects = repository.fetch(&revision, self.workspace).await?;
        let commit = submodule.commit;
        let objects = blocking(move || {
            let exists = super::fetch::open(&objects)?.has_object(commit).map_err(super::describe)?;
            if exists { Ok(objects) } else { Err(format!("the repository has no commit {commit}").into()) }
        });
        Ok((repository, objects.await?))
    }
}

async fn add(
    mut tree: Tree,
    objects: PathBuf,
    commit: ObjectId,
    dir: PathBuf,
) -> Result<(Tree, Vec<Submodule>), ClassifiedError> {
    blocking(move || {
        let submodules = tree.add(&objects, commit, &dir)?;
        Ok((tree, submodules))
    })
    .await
}

/// Creates the links and the checksum. Fails if the module at `path` may need a submodule that was skipped.
fn finish(
    tree: Tree,
    root: &Path,
    path: &str,
    submodule_failure: Option<ClassifiedError>,
) -> Result<(), ClassifiedError> {
    let with_path = |error: io::Error| net::classified(error).context(root.display());
    let omitted = tree.create_links().map_err(with_path)?;
    if let Some(first) = omitted.first() {
        let (count, first) = (omitted.len(), first.display());
        tracing::warn!(count, %first, "omitting symbolic links whose targets are not in the repository");
    }
    checksum::write(root).map_err(with_path)?;
    let Some(failure) = submodule_failure else {
        return fs::write(root.join(COMPLETE), "").map_err(with_path);
    };
    let omits_module = omitted.iter().any(|link| link.extension().is_some_and(|suffix| suffix == "alloy"));
    if omits_module || files(root, path).is_err() { Err(failure) } else { Ok(()) }
}

/// Removes the checkouts of all commits that are not in `keep`.
pub(super) fn remove_others(cache: &Path, keep: &[String]) -> io::Result<()> {
    for existing in fs::read_dir(cache)?.flatten() {
        let name = existing.file_name().to_string_lossy().into_owned();
        // Earlier versions wrote unfinished checkouts to `<commit>.next`.
        let is_commit = ObjectId::from_hex(name.trim_end_matches(".next").as_bytes()).is_ok();
        if is_commit && !keep.contains(&name) {
            fs::remove_dir_all(existing.path())?;
        }
    }
    Ok(())
}
