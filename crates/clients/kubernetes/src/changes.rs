//! Streams every change of a set of objects without storing them. Use a [`View`](crate::View) for their
//! current state.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::api::Api;
use crate::event::Event;
use crate::lines::{End, Lines};
use crate::object::{Object, read};
use crate::page::Page;
use crate::refusal::Refusal;
use crate::watches::Query;

/// The range of watch durations in seconds: 5 to 10 minutes, as in client-go.
const LASTS: std::ops::Range<u64> = 300..600;
/// The grace period after a watch's timeout. A watch that the server has not ended by then is dead.
const LATE: Duration = Duration::from_secs(30);
/// The maximum number of watch events returned at once.
const BATCH: usize = 500;
/// The delay between watches that the server ends immediately.
const PAUSE: Duration = Duration::from_secs(1);

/// The changes since a version.
pub struct Changes<O> {
    api: Arc<Api>,
    query: Query,
    /// The resource version up to which changes were returned.
    version: Box<str>,
    state: State<O>,
}

enum State<O> {
    /// Listing, with the page to return or the continuation token to request it.
    List(Option<Page<O>>, String),
    Watch(Option<Lines>, Instant),
}

/// A batch of changes.
pub struct Part<O> {
    /// New and changed objects.
    pub objects: Vec<O>,
    /// The resource version from which to resume after them, if there is one.
    pub version: Option<Box<str>>,
}

/// Parses a resource version, which is an increasing number (KEP 5504). A non-numeric version counts as the
/// newest.
fn number(version: &str) -> u64 {
    version.parse().unwrap_or(u64::MAX)
}

impl<O: Object> Changes<O> {
    /// Resumes after `version`. If it is empty or unknown to the server, the first changes are the existing
    /// objects.
    ///
    /// # Errors
    /// Fails if the list request fails.
    pub async fn open(api: Arc<Api>, query: Query, version: &str) -> Result<Self, Refusal> {
        let first = query.page::<O>(&api, "").await?;
        // A server that was restored from a backup continues from an older version.
        let is_known = !version.is_empty() && number(version) <= number(&first.version);
        let (version, state) = match is_known {
            true => (version, State::Watch(None, Instant::now())),
            false => ("", State::List(Some(first), String::new())),
        };
        Ok(Self { api, query, version: version.into(), state })
    }

    /// Waits for changes. Cancel-safe.
    ///
    /// # Errors
    /// Fails if a request fails or its response cannot be parsed.
    pub async fn next(&mut self) -> Result<Part<O>, Refusal> {
        loop {
            match &mut self.state {
                State::List(page @ Some(_), _) => {
                    if let Some(page) = page.take() {
                        return Ok(self.listed(page));
                    }
                }
                State::List(page, next) => match self.query.page(&self.api, next).await {
                    Ok(read) => *page = Some(read),
                    Err(refusal) if refusal.is_gone() && !next.is_empty() => next.clear(),
                    Err(refusal) => return Err(refusal),
                },
                State::Watch(None, from) => {
                    if from.elapsed() < PAUSE {
                        sleep(PAUSE).await;
                    }
                    match self.watch().await {
                        Ok(lines) => self.state = State::Watch(Some(lines), Instant::now()),
                        Err(refusal) => self.refused(refusal)?,
                    }
                }
                State::Watch(Some(lines), _) => {
                    let told = match lines.next().await {
                        Ok(line) => self.told(&line),
                        Err(End::TooLong) => {
                            Err(Refusal::new("a watch event exceeds the maximum object size"))
                        }
                        Err(End::Over | End::Broken | End::Late) => {
                            if let State::Watch(lines, _) = &mut self.state {
                                *lines = None;
                            }
                            continue;
                        }
                    };
                    match told {
                        Ok(part) => return Ok(part),
                        Err(refusal) => self.refused(refusal)?,
                    }
                }
            }
        }
    }

    /// Returns the objects of a list page that were not returned before.
    fn listed(&mut self, page: Page<O>) -> Part<O> {
        let known = if self.version.is_empty() { 0 } else { number(&self.version) };
        let mut objects = page.objects;
        objects.retain(|object| number(&object.meta().version.0) > known);
        objects.sort_by_key(|object| number(&object.meta().version.0));
        if !page.next.is_empty() {
            self.state = State::List(None, page.next);
            return Part { objects, version: None };
        }
        self.version = page.version.clone();
        self.state = State::Watch(None, Instant::now() - PAUSE);
        Part { objects, version: Some(page.version) }
    }

    async fn watch(&mut self) -> Result<Lines, Refusal> {
        let lasts = rand::random_range(LASTS);
        let seconds = lasts.to_string();
        let parameters = vec![
            ("watch", "1"),
            ("allowWatchBookmarks", "true"),
            ("timeoutSeconds", &seconds),
            ("resourceVersion", &self.version),
        ];
        let response = self.query.ask(&self.api, O::RESOURCE, parameters, "PartialObjectMetadata").await?;
        Ok(Lines::new(response.into_body(), Duration::from_secs(lasts) + LATE))
    }

    /// Processes a line of the watch, and any further lines that are already buffered.
    fn told(&mut self, first: &[u8]) -> Result<Part<O>, Refusal> {
        let mut objects = Vec::new();
        self.take(first, &mut objects)?;
        while objects.len() < BATCH
            && let State::Watch(Some(lines), _) = &mut self.state
            && let Some(line) = lines.ready()
        {
            if let Err(refusal) = self.take(&line, &mut objects) {
                self.refused(refusal)?;
                break;
            }
        }
        Ok(Part { objects, version: Some(self.version.clone()) })
    }

    fn take(&mut self, line: &[u8], objects: &mut Vec<O>) -> Result<(), Refusal> {
        let version = match Event::read(line, read::<O>)? {
            Event::Put(object) => {
                let version = object.meta().version.0.clone();
                objects.push(object);
                version
            }
            Event::Gone(meta) | Event::Bookmark(meta) => meta.version.0,
            Event::Unreadable => return Ok(()),
        };
        if !version.is_empty() {
            self.version = version;
        }
        Ok(())
    }

    /// Falls back to a list if the server no longer has the history. Returns other errors.
    fn refused(&mut self, refusal: Refusal) -> Result<(), Refusal> {
        if !refusal.is_gone() {
            return Err(refusal);
        }
        self.state = State::List(None, String::new());
        Ok(())
    }
}
