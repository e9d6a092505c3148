//! The log of failed scrapes (`scrape_failure_log_file`).
//!
//! Each line is a JSON object with the fields that Prometheus writes, except the source location. As in
//! Prometheus, only failures to retrieve the body are logged, not errors in its content.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use prometheus::IntCounter;
use serde_json::json;
use tokio::sync::mpsc::{self, Receiver, Sender, error::TrySendError};

use super::error::ScrapeError;

/// The maximum number of buffered lines. Further lines are dropped and counted, so that a slow disk cannot
/// delay scrapes.
const MAX_QUEUED_LINES: usize = 1024;

/// The log for one file. A dedicated task writes to the file, and exits when the log is dropped.
#[derive(Debug)]
pub(crate) struct FailureLog {
    path: PathBuf,
    lines: Sender<String>,
    dropped_lines: IntCounter,
}

impl FailureLog {
    /// Returns the log for `path`, or `None` without a path. Reuses the current log if it has the same path.
    ///
    /// # Errors
    /// Fails if the file cannot be opened or created.
    pub(crate) fn open_or_reuse(
        path: Option<&Path>,
        current: Option<&Arc<Self>>,
        dropped_lines: &IntCounter,
    ) -> io::Result<Option<Arc<Self>>> {
        let Some(path) = path else { return Ok(None) };
        match current.filter(|current| current.path == path) {
            Some(current) => Ok(Some(current.clone())),
            None => Self::open(path, dropped_lines.clone()).map(|log| Some(Arc::new(log))),
        }
    }

    fn open(path: &Path, dropped_lines: IntCounter) -> io::Result<Self> {
        open(path)?;
        let (lines, receiver) = mpsc::channel(MAX_QUEUED_LINES);
        attribution::spawn(write_loop(path.to_owned(), receiver, dropped_lines.clone()));
        Ok(Self { path: path.to_owned(), lines, dropped_lines })
    }

    /// Logs a failure to retrieve a body, and ignores other errors. Never blocks.
    pub(crate) fn write(&self, target: &str, error: &ScrapeError) {
        if !is_logged(error) {
            return;
        }
        let time = Timestamp::now().to_string();
        let mut line =
            json!({ "time": time, "level": "ERROR", "msg": error.to_string(), "target": target }).to_string();
        line.push('\n');
        if let Err(TrySendError::Full(_) | TrySendError::Closed(_)) = self.lines.try_send(line) {
            self.dropped_lines.inc();
        }
    }
}

/// Returns whether the error is a failure to retrieve the body.
fn is_logged(error: &ScrapeError) -> bool {
    match error {
        ScrapeError::Timeout { .. }
        | ScrapeError::Url(_)
        | ScrapeError::Transport(_)
        | ScrapeError::Status(_)
        | ScrapeError::Gzip(_)
        | ScrapeError::BodyRead(_)
        | ScrapeError::BodySize { .. } => true,
        ScrapeError::ContentType(_)
        | ScrapeError::Encoding(_)
        | ScrapeError::Series(_)
        | ScrapeError::TargetLimit { .. } => false,
    }
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).open(path)
}

async fn write_loop(path: PathBuf, mut receiver: Receiver<String>, dropped_lines: IntCounter) {
    let mut lines = Vec::new();
    let mut failing = false;
    while receiver.recv_many(&mut lines, MAX_QUEUED_LINES).await > 0 {
        let text = lines.concat();
        let count = lines.len() as u64;
        let path = path.clone();
        lines.clear();

        // The file is reopened for each write, to support log rotation.
        let written = attribution::spawn_blocking(move || open(&path)?.write_all(text.as_bytes())).await;
        let error = match written {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(error) => Some(error.to_string()),
        };

        if let Some(error) = &error {
            dropped_lines.inc_by(count);
            if !failing {
                tracing::warn!(%error, "failed to write the scrape failure log");
            }
        }
        failing = error.is_some();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fetch::TransportError;

    fn counter() -> IntCounter {
        IntCounter::new("lost", "Lost.").unwrap()
    }

    fn failure(text: &str) -> ScrapeError {
        TransportError::new(text).into()
    }

    /// Waits until the file has `count` lines, and returns them.
    async fn lines(path: &Path, count: usize) -> Vec<serde_json::Value> {
        loop {
            let text = std::fs::read_to_string(path).unwrap_or_default();
            if text.lines().count() >= count && text.ends_with('\n') {
                return text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    #[tokio::test]
    async fn logs_retrieval_failures_but_not_content_errors() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("failures.log");
        let log = FailureLog::open_or_reuse(Some(&path), None, &counter()).unwrap().unwrap();
        log.write("http://a/metrics", &ScrapeError::TargetLimit { targets: 2, limit: 1 });
        log.write("http://a/metrics", &crate::series::SeriesError::NoName.into());
        log.write("http://a/metrics", &failure("connection \"refused\"\n"));
        log.write("http://b/metrics", &ScrapeError::Status(http::StatusCode::SERVICE_UNAVAILABLE));
        let lines = lines(&path, 2).await;
        assert_eq!(lines[0]["msg"], "connection \"refused\"\n");
        assert_eq!((&lines[0]["level"], &lines[0]["target"]), (&json!("ERROR"), &json!("http://a/metrics")));
        assert!(lines[0]["time"].as_str().unwrap().parse::<Timestamp>().is_ok());
        assert_eq!(lines[1]["msg"], "server returned HTTP status 503 Service Unavailable");
        assert_eq!(lines.len(), 2);
    }

    #[tokio::test]
    async fn appends_to_existing_file_and_recreates_after_rotation() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("failures.log");
        std::fs::write(&path, "{}\n").unwrap();
        let log = FailureLog::open_or_reuse(Some(&path), None, &counter()).unwrap().unwrap();
        log.write("t", &failure("one"));
        assert_eq!(lines(&path, 2).await[1]["msg"], "one");
        std::fs::rename(&path, dir.path().join("old")).unwrap();
        log.write("t", &failure("two"));
        assert_eq!(lines(&path, 1).await[0]["msg"], "two");
        let reused = FailureLog::open_or_reuse(Some(&path), Some(&log), &counter()).unwrap().unwrap();
        assert!(Arc::ptr_eq(&log, &reused));
        assert!(FailureLog::open_or_reuse(None, Some(&log), &counter()).unwrap().is_none());
    }

    #[tokio::test]
    async fn unwritable_file_fails_on_open_and_is_counted_later() {
        let dir = tempfile::tempdir().unwrap();
        let subdir = dir.path().join("logs");
        assert!(FailureLog::open_or_reuse(Some(&subdir.join("failures.log")), None, &counter()).is_err());
        std::fs::create_dir(&subdir).unwrap();
        let dropped_lines = counter();
        let log = FailureLog::open_or_reuse(Some(&subdir.join("failures.log")), None, &dropped_lines)
            .unwrap()
            .unwrap();
        std::fs::remove_dir_all(&subdir).unwrap();
        log.write("t", &failure("one"));
        while dropped_lines.get() == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    #[tokio::test]
    async fn lines_dropped_on_full_queue_are_counted() {
        let dir = tempfile::tempdir().unwrap();
        let dropped_lines = counter();
        let log = FailureLog::open_or_reuse(Some(&dir.path().join("failures.log")), None, &dropped_lines)
            .unwrap()
            .unwrap();
        // The writer task cannot run until this task yields.
        (0..MAX_QUEUED_LINES + 3).for_each(|_| log.write("t", &failure("x")));
        assert_eq!(dropped_lines.get(), 3);
    }
}
