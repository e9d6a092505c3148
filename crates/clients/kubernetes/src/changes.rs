//! Streams every change of a set of objects without storing them. Use a [`View`](crate::View) for their
//! current state.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::api::Api;
use crate::error::RequestError;
use crate::event::Event;
use crate::object::Object;
use crate::oldest_changes::OldestChanges;
use crate::page::Page;
use crate::watch_stream::{WatchEnd, WatchStream};
use crate::watches::Query;

/// The maximum number of changes returned at once.
const MAX_BATCH: usize = 500;
/// The delay between watches that the server ends immediately.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The changes since a version.
pub struct Changes<O> {
    api: Arc<Api>,
    query: Query,
    /// The resource version up to which changes were returned.
    version: Box<str>,
    state: State<O>,
    /// The objects of the current list that have not been returned yet.
    listed: OldestChanges<O>,
}

enum State<O> {
    /// Listing, with the page to return or the continuation token to request it.
    List(Option<Page<O>>, String),
    /// Returning the objects of a finished list, which has this version.
    Listed(Box<str>),
    Watch(Option<WatchStream>, Instant),
}

/// A batch of changes.
pub struct ChangeBatch<O> {
    /// New and changed objects.
    pub objects: Vec<O>,
    /// The resource version from which to resume after them, if there is one.
    pub version: Option<Box<str>>,
    /// Whether more objects of a list follow.
    pub is_partial_list: bool,
}

/// Parses a resource version, which is an increasing number (KEP 5504). A non-numeric version counts as the
/// newest.
fn parse_version(version: &str) -> u64 {
    version.parse().unwrap_or(u64::MAX)
}

impl<O: Object> Changes<O> {
    /// Resumes after `version`. If it is empty or unknown to the server, the first changes are the existing
    /// objects.
    ///
    /// # Errors
    /// Fails if the list request fails.
    pub async fn open(api: Arc<Api>, query: Query, version: &str) -> Result<Self, RequestError> {
        let first_page = query.page::<O>(&api, "").await?;
        // A server that was restored from a backup continues from an older version.
        let is_known = !version.is_empty() && parse_version(version) <= parse_version(&first_page.version);
        let (version, state) = match is_known {
            true => (version, State::Watch(None, Instant::now())),
            false => ("", State::List(Some(first_page), String::new())),
        };
        Ok(Self { api, query, version: version.into(), state, listed: OldestChanges::default() })
    }

    /// Waits for changes. Cancel-safe.
    ///
    /// # Errors
    /// Fails if a request fails or its response cannot be parsed.
    pub async fn next(&mut self) -> Result<ChangeBatch<O>, RequestError> {
        loop {
            match &mut self.state {
                State::List(page @ Some(_), _) => {
                    if let Some(page) = page.take() {
                        self.process_page(page);
                    }
                }
                State::List(page, next) => match self.query.page(&self.api, next).await {
                    Ok(read) => *page = Some(read),
                    Err(error) if error.is_gone() && !next.is_empty() => {
                        next.clear();
                        self.listed = OldestChanges::default();
                    }
                    Err(error) => return Err(error),
                },
                State::Listed(list_version) => {
                    let list_version = list_version.clone();
                    return Ok(self.next_listed(list_version));
                }
                State::Watch(None, started) => {
                    if started.elapsed() < RECONNECT_DELAY {
                        sleep(RECONNECT_DELAY).await;
                    }
                    match WatchStream::open(&self.api, &self.query, O::RESOURCE, Some(&self.version)).await {
                        Ok(lines) => self.state = State::Watch(Some(lines), Instant::now()),
                        Err(error) => self.handle_error(error)?,
                    }
                }
                State::Watch(Some(lines), _) => {
                    let result = match lines.next().await {
                        Ok(line) => self.read_batch(&line),
                        Err(WatchEnd::Failed(error)) => Err(error),
                        Err(WatchEnd::Completed | WatchEnd::Interrupted) => {
                            if let State::Watch(lines, _) = &mut self.state {
                                *lines = None;
                            }
                            continue;
                        }
                    };
                    match result {
                        Ok(batch) => return Ok(batch),
                        Err(error) => self.handle_error(error)?,
                    }
                }
            }
        }
    }

    /// Collects the objects of a list page that were not returned before.
    fn process_page(&mut self, page: Page<O>) {
        let last_version = if self.version.is_empty() { 0 } else { parse_version(&self.version) };
        let objects = page.objects.into_iter().map(|object| (parse_version(object.meta().version()), object));
        self.listed.add_page(objects.filter(|(version, _)| *version > last_version));

        self.state =
            if page.next.is_empty() { State::Listed(page.version) } else { State::List(None, page.next) };
    }

    /// Returns the oldest remaining objects of a finished list.
    fn next_listed(&mut self, list_version: Box<str>) -> ChangeBatch<O> {
        let objects = self.listed.take_oldest(MAX_BATCH);
        let next_version = self.listed.next_version();

        if next_version.is_none() {
            let finished = std::mem::take(&mut self.listed);
            if !finished.is_truncated() {
                self.version = list_version.clone();
                self.state = State::Watch(None, Instant::now() - RECONNECT_DELAY);
                return ChangeBatch { objects, version: Some(list_version), is_partial_list: false };
            }
            self.state = State::List(None, String::new());
        }

        // Resuming from a version that the next object shares would skip that object.
        let last_version = objects.last().map(|object| Box::<str>::from(object.meta().version()));
        let version = last_version.filter(|version| Some(parse_version(version)) != next_version);
        if let Some(version) = &version {
            self.version.clone_from(version);
        }
        ChangeBatch { objects, version, is_partial_list: true }
    }

    /// Processes a line of the watch, and any further lines that are already buffered.
    fn read_batch(&mut self, first_line: &[u8]) -> Result<ChangeBatch<O>, RequestError> {
        let mut objects = Vec::new();
        self.process_event(first_line, &mut objects)?;
        while objects.len() < MAX_BATCH
            && let State::Watch(Some(lines), _) = &mut self.state
            && let Some(line) = lines.next_buffered()
        {
            if let Err(error) = self.process_event(&line, &mut objects) {
                self.handle_error(error)?;
                break;
            }
        }
        Ok(ChangeBatch { objects, version: Some(self.version.clone()), is_partial_list: false })
    }

    fn process_event(&mut self, line: &[u8], objects: &mut Vec<O>) -> Result<(), RequestError> {
        let version = match Event::read(line, O::RESOURCE, O::from_json)? {
            Event::Applied(object) => {
                let version = Box::<str>::from(object.meta().version());
                objects.push(object);
                version
            }
            Event::Deleted(meta) | Event::Bookmark(meta) => meta.version().into(),
            Event::Unreadable => return Ok(()),
        };
        if !version.is_empty() {
            self.version = version;
        }
        Ok(())
    }

    /// Falls back to a list if the server no longer has the history. Returns other errors.
    fn handle_error(&mut self, error: RequestError) -> Result<(), RequestError> {
        if !error.is_gone() {
            return Err(error);
        }
        self.state = State::List(None, String::new());
        Ok(())
    }
}
