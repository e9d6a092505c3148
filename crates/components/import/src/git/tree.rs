//! Writes the files of commits to a directory. Git attributes, filters and hooks are not applied.

use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use component::ClassifiedError;
use gix::ObjectId;
use gix::config::file::Metadata;
use platform::fs::symlink;

use super::file_names::{is_safe_name, path_from_bytes};
use super::scratch::Scratch;
use super::{describe, fetch, pack};

/// The maximum nesting depth of directories.
const MAX_DEPTH: usize = 64;
/// The maximum size of a checkout, including its submodules.
const MAX_BYTES: usize = 512 << 20;
/// The size that each entry adds to a checkout, which limits the number of empty files and directories.
const ENTRY_BYTES: usize = 512;

/// A submodule that has not been checked out yet.
pub(super) struct Submodule {
    /// The path relative to the root of the checkout.
    pub path: PathBuf,
    pub url: String,
    pub commit: ObjectId,
}

/// An unfinished checkout.
pub(super) struct Tree {
    root: PathBuf,
    scratch: Scratch,
    remaining_bytes: usize,
    /// The paths and targets of symbolic links. They are created last, so that no write follows a link.
    links: Vec<(PathBuf, PathBuf)>,
    /// The paths and commits of the submodules in the commit that is being written.
    gitlinks: Vec<(PathBuf, ObjectId)>,
}

impl Tree {
    /// Starts a checkout in `root`.
    pub fn new(root: PathBuf, scratch: Scratch) -> Self {
        Self { root, scratch, remaining_bytes: MAX_BYTES, links: Vec::new(), gitlinks: Vec::new() }
    }

    /// Writes a commit of the repository in `objects` to the relative path `dir`. Returns its submodules.
    pub fn add(
        &mut self,
        objects: &Path,
        commit: ObjectId,
        dir: &Path,
    ) -> Result<Vec<Submodule>, ClassifiedError> {
        let repository = fetch::open(objects)?;
        let found =
            repository.find_commit(commit).map_err(|_| format!("the repository has no commit {commit}"))?;
        self.gitlinks.clear();
        self.write(&repository, found.tree_id().map_err(describe)?.detach(), dir, 0)?;
        if self.gitlinks.is_empty() {
            return Ok(Vec::new());
        }
        // As in Git, a submodule that `.gitmodules` does not list remains an empty directory.
        let text = fs::read(self.root.join(dir).join(".gitmodules")).unwrap_or_default();
        let config = gix::config::File::from_bytes_no_includes(&text, Metadata::api(), Default::default())
            .map_err(|error| describe(error).context(".gitmodules"))?;
        let mut submodules = Vec::new();
        for section in config.sections_by_name("submodule").into_iter().flatten() {
            let (Some(path), Some(url)) = (section.value("path"), section.value("url")) else { continue };
            let path = dir.join(path_from_bytes(path.as_slice()));
            if let Some(index) = self.gitlinks.iter().position(|(gitlink, _)| *gitlink == path) {
                let (path, commit) = self.gitlinks.swap_remove(index);
                submodules.push(Submodule { path, url: url.to_string(), commit });
            }
        }
        Ok(submodules)
    }

    fn write(
        &mut self,
        repository: &gix::Repository,
        id: ObjectId,
        dir: &Path,
        depth: usize,
    ) -> Result<(), ClassifiedError> {
        if depth > MAX_DEPTH {
            return Err(format!("{} is nested more than {MAX_DEPTH} directories deep", dir.display()).into());
        }
        fs::create_dir_all(self.root.join(dir)).map_err(|error| self.io_error(dir, &error))?;
        let tree = repository.find_tree(id).map_err(describe)?;
        let entries = tree.decode().map_err(describe)?.entries;
        for entry in entries {
            self.scratch.check_interrupt().map_err(describe)?;
            self.reserve(ENTRY_BYTES)?;
            let name = path_from_bytes(entry.filename);
            let text = name.to_string_lossy().to_lowercase();
            if !is_safe_name(&text, cfg!(windows)) {
                return Err(format!("the repository contains an unsafe file name: {text:?}").into());
            }
            let (path, id) = (dir.join(name), entry.oid.to_owned());
            if entry.mode.is_tree() {
                self.write(repository, id, &path, depth + 1)?;
            } else if entry.mode.is_commit() {
                fs::create_dir_all(self.root.join(&path)).map_err(|error| self.io_error(&path, &error))?;
                self.gitlinks.push((path, id));
            } else if entry.mode.is_link() {
                let blob = repository.find_blob(id).map_err(describe)?;
                self.reserve(blob.data.len())?;
                self.links.push((path, path_from_bytes(&blob.data)));
            } else {
                self.write_file(repository, id, &path)?;
            }
        }
        Ok(())
    }

    fn write_file(
        &mut self,
        repository: &gix::Repository,
        id: ObjectId,
        path: &Path,
    ) -> Result<(), ClassifiedError> {
        let full_path = self.root.join(path);

        // gix rejects an object if it, or one of its delta bases, is too large for the memory limit.
        if let Ok(blob) = repository.find_blob(id) {
            self.reserve(blob.data.len())?;
            return fs::write(full_path, &blob.data).map_err(|error| self.io_error(path, &error));
        }

        let header = repository.find_header(id).map_err(describe)?;
        if !header.kind().is_blob() {
            return Err(format!("the object of {} is not a file", path.display()).into());
        }
        self.reserve(usize::try_from(header.size()).unwrap_or(usize::MAX))?;

        pack::read_large_object(repository, id, &self.scratch)
            .and_then(|mut content| content.copy_to(&mut fs::File::create(full_path)?))
            .map_err(|error| self.io_error(path, &error))
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), String> {
        self.remaining_bytes = self.remaining_bytes.checked_sub(bytes).ok_or_else(|| {
            format!("the checkout exceeds {} MiB; move the modules to a smaller repository", MAX_BYTES >> 20)
        })?;
        Ok(())
    }

    fn io_error(&self, path: &Path, error: &io::Error) -> ClassifiedError {
        let message = format!("{}: {error}", self.root.join(path).display());
        net::classify(error).error(message)
    }

    /// Creates the symbolic links whose targets exist in the checkout. Returns the paths of the others.
    pub fn create_links(self) -> io::Result<Vec<PathBuf>> {
        let root = self.root.canonicalize()?;
        // Links can point to links, so all of them must exist before any is resolved.
        let (mut created, mut omitted) = (Vec::new(), Vec::new());
        for (path, target) in self.links {
            // On Windows, resolving a link to a network share would connect to its host.
            if matches!(target.components().next(), Some(Component::Prefix(_))) {
                omitted.push(path);
                continue;
            }
            // As in Alloy, an absolute target is relative to the root of the repository.
            let target = target.strip_prefix("/").map_or_else(|_| target.clone(), |rest| root.join(rest));
            if symlink(target, root.join(&path)).is_ok() {
                created.push(path);
            } else {
                omitted.push(path);
            }
        }
        let resolved: Vec<Option<PathBuf>> =
            created.iter().map(|path| root.join(path).canonicalize().ok()).collect();
        for (path, target) in created.into_iter().zip(resolved) {
            fs::remove_file(root.join(&path))?;
            let Some(target) = target.as_deref().and_then(|target| target.strip_prefix(&root).ok()) else {
                omitted.push(path);
                continue;
            };
            // A direct, relative link stays inside the checkout when the directory is renamed.
            let mut relative = PathBuf::from(".");
            relative.extend(path.components().skip(1).map(|_| ".."));
            relative.extend(target.components());
            symlink(relative, root.join(&path))?;
        }
        Ok(omitted)
    }
}
