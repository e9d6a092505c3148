//! The record of the suites that have passed on a commit.
//!
//! The file has a line for each finished run: the commit, the suite, and `passed` or `failed`. The last line
//! of a suite counts. Lines are only appended, so an interruption loses no earlier result.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::run;

const FILE: &str = "suites.txt";
const PASSED: &str = "passed";
const FAILED: &str = "failed";

/// The suites that have passed on the commit of a clean work tree.
pub struct Record {
    repository: PathBuf,
    path: PathBuf,
    commit: String,
    passed: BTreeSet<String>,
}

impl Record {
    /// Reads the record of a repository's commit from `directory`. A work tree with changes has no record.
    ///
    /// # Errors
    /// Fails if the file exists and cannot be read.
    pub fn open(repository: &Path, directory: &Path) -> Result<Option<Self>> {
        let Some(commit) = clean_commit(repository) else { return Ok(None) };

        let path = directory.join(FILE);
        let text = match std::fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text.with_context(|| format!("cannot read {}; delete it", path.display()))?,
        };

        let mut record = Self { repository: repository.to_owned(), path, commit, passed: BTreeSet::new() };
        for line in text.lines() {
            if let [commit, suite, result] = line.split(' ').collect::<Vec<_>>()[..]
                && commit == record.commit
            {
                record.apply(suite, result == PASSED);
            }
        }
        Ok(Some(record))
    }

    /// Returns the abbreviated hash of the commit.
    pub fn commit(&self) -> &str {
        self.commit.get(..9).unwrap_or(&self.commit)
    }

    /// Returns whether the last run of a suite passed.
    pub fn has_passed(&self, suite: &str) -> bool {
        self.passed.contains(suite)
    }

    /// Returns whether the work tree still equals the commit.
    pub fn is_current(&self) -> bool {
        clean_commit(&self.repository).is_some_and(|commit| commit == self.commit)
    }

    /// Stores the result of a suite.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn add(&mut self, suite: &str, has_passed: bool) -> Result<()> {
        let line = format!("{} {suite} {}\n", self.commit, if has_passed { PASSED } else { FAILED });

        let file = File::options().create(true).append(true).open(&self.path);
        file.and_then(|mut file| file.write_all(line.as_bytes()))
            .with_context(|| format!("cannot write {}", self.path.display()))?;

        self.apply(suite, has_passed);
        Ok(())
    }

    fn apply(&mut self, suite: &str, has_passed: bool) {
        if has_passed {
            self.passed.insert(suite.to_owned());
        } else {
            self.passed.remove(suite);
        }
    }
}

/// Returns the commit that is checked out, unless a file differs from it or there is no repository.
fn clean_commit(repository: &Path) -> Option<String> {
    let git =
        |arguments: &[&str]| run::output(Command::new("git").current_dir(repository).args(arguments)).ok();

    let changes = git(&["status", "--porcelain", "--untracked-files=normal"])?;
    let commit = git(&["rev-parse", "HEAD"])?;
    changes.is_empty().then(|| commit.trim().to_owned())
}

/// A repository with one commit, and a directory for its record.
#[cfg(test)]
pub struct TestRepository {
    pub work_tree: tempfile::TempDir,
    target: tempfile::TempDir,
}

#[cfg(test)]
impl TestRepository {
    pub fn new() -> Self {
        let repository =
            Self { work_tree: tempfile::tempdir().unwrap(), target: tempfile::tempdir().unwrap() };
        repository.git("init --quiet");
        repository.commit();
        repository
    }

    pub fn record(&self) -> Option<Record> {
        Record::open(self.work_tree.path(), self.target.path()).unwrap()
    }

    fn commit(&self) {
        self.git("-c user.name=a -c user.email=a@example.com commit --allow-empty --no-gpg-sign -m a");
    }

    fn git(&self, line: &str) {
        run::output(Command::new("git").current_dir(&self.work_tree).args(line.split(' '))).unwrap();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_result_of_a_suite_counts() {
        let repository = TestRepository::new();
        let mut record = repository.record().unwrap();
        for (suite, has_passed) in [("fixed", false), ("broken", true), ("fixed", true), ("broken", false)] {
            record.add(suite, has_passed).unwrap();
        }

        for record in [record, repository.record().unwrap()] {
            assert_eq!(record.passed, BTreeSet::from(["fixed".to_owned()]));
        }
    }

    #[test]
    fn result_belongs_to_one_commit() {
        let repository = TestRepository::new();
        let mut first = repository.record().unwrap();
        first.add("suite", true).unwrap();

        repository.commit();
        assert!(!first.is_current());
        assert!(!repository.record().unwrap().has_passed("suite"));

        repository.git("checkout --quiet HEAD~");
        assert!(repository.record().unwrap().has_passed("suite"));
    }

    #[test]
    fn work_tree_with_changes_has_no_record() {
        let repository = TestRepository::new();
        let record = repository.record().unwrap();
        assert!(record.is_current());

        std::fs::write(repository.work_tree.path().join("new.rs"), "").unwrap();
        assert!(!record.is_current());
        assert!(repository.record().is_none());
    }
}
