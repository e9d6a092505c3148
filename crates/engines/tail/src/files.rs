//! The set of files that a component tails, and the polling round over them.

use std::hash::BuildHasher as _;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use hashbrown::{DefaultHashBuilder, HashMap, HashSet, HashTable};
use model::Labels;
use model::flow::{Consume, Downstream as _, Room};
use model::logs::Logs;

use crate::bundle::Bundle;
use crate::content::Buffer;
use crate::follow::{Follower, Kind, Trouble, nanoseconds};
use crate::known::Known;
use crate::lines::TextProblem;
use crate::options::Options;
use crate::positions::Positions;
use crate::reader::Round;

/// The retry interval under backpressure.
const FULL: Duration = Duration::from_millis(50);
/// The delay before the next round per file that has grown, up to four times the usual interval. Fetching new
/// data from a file costs as much as a hundred lines.
const REST: Duration = Duration::from_millis(10);
/// The interval at which the positions of deleted files are removed.
const CLEAN: Duration = Duration::from_secs(3600);
/// How long a removed target is still read. Its last lines may have been written just before, for example by
/// a container that exited.
const LEAVING: Duration = Duration::from_secs(2);

/// A file to tail: its path, and the labels of its lines.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    /// The path of the file.
    pub path: Arc<str>,
    /// The labels.
    pub labels: Labels,
}

/// Receives progress notifications for files.
pub trait Observer {
    /// Called after lines of a path were forwarded. `read` and `size` are in bytes.
    fn read(&mut self, path: &Arc<str>, lines: u64, read: u64, size: u64);

    /// Called when a path is no longer tailed.
    fn left(&mut self, path: &str);
}

/// The state of a tailed file.
#[derive(Clone, Debug)]
pub struct FileState<'a> {
    /// The path of the file.
    pub path: &'a str,
    /// The labels of its lines.
    pub labels: &'a Labels,
    /// The read offset, or `None` if the file is not being read.
    pub offset: Option<u64>,
    /// The reason why the file is not being read.
    pub trouble: Option<&'a Trouble>,
    /// Why its lines may not be what its author intended.
    pub text_problem: Option<TextProblem>,
}

/// The follower of a removed target.
struct Leaving {
    follower: Box<Follower>,
    until: Instant,
    /// Whether it has done its last read.
    is_finished: bool,
}

/// Files that are followed.
pub struct Files {
    known: Known,
    options: Options,
    /// By path and labels.
    followers: HashTable<Box<Follower>>,
    hasher: DefaultHashBuilder,
    /// Removed targets that are still read until a deadline. A path is briefly missing during a rotation.
    leaving: HashMap<Target, Leaving>,
    buffer: Buffer,
    bundle: Bundle,
    cleaned: Instant,
    cut: u64,
    unsaved: Option<io::Error>,
}

impl Files {
    /// Resumes from the positions stored in `folder`.
    ///
    /// # Errors
    /// Fails if the positions cannot be read.
    pub fn open(folder: &Path, options: Options) -> io::Result<Self> {
        let now = Instant::now();
        Ok(Self {
            known: Known::new(Positions::open(folder)?),
            options,
            followers: HashTable::new(),
            hasher: DefaultHashBuilder::default(),
            leaving: HashMap::new(),
            buffer: Buffer::default(),
            bundle: Bundle::default(),
            cleaned: now,
            cut: 0,
            unsaved: None,
        })
    }

    /// Returns the position store, whose entries need not refer to files.
    #[must_use]
    pub fn positions(&self) -> &Positions {
        &self.known.positions
    }

    /// Changes the options. Open files are kept unless the format or the encoding changes.
    pub fn set_options(&mut self, options: Options, now: Instant) {
        let is_same = options.format == self.options.format && options.encoding == self.options.encoding;
        self.options = Options { began: self.options.began, ..options };
        if !is_same {
            // Removed targets finish with their old options.
            let leaving = std::mem::take(&mut self.leaving);
            let targets: Vec<Target> = self.followers.drain().map(|follower| target(&follower)).collect();
            self.follow(targets, now);
            self.leaving.extend(leaving);
        }
    }

    /// Replaces the set of targets.
    pub fn follow(&mut self, targets: impl IntoIterator<Item = Target>, now: Instant) {
        self.follow_each(now, |want| {
            targets.into_iter().for_each(|target| want(&target.path, &target.labels))
        });
    }

    /// Replaces the set of targets with the paths and labels that `tell` yields, so that they need not all be
    /// in memory at once.
    pub fn follow_each(&mut self, now: Instant, tell: impl FnOnce(&mut dyn FnMut(&str, &Labels))) {
        self.followers.iter_mut().for_each(|follower| follower.is_wanted = false);
        let mut last = None;
        tell(&mut |path, labels| self.want(path, labels, &mut last, now));
        for follower in self.followers.extract_if(|follower| !follower.is_wanted) {
            self.leaving
                .insert(target(&follower), Leaving { follower, until: now + LEAVING, is_finished: false });
        }
    }

    /// Adds or keeps a target. `last` caches the labels of the previous path, which are usually the same.
    fn want(&mut self, path: &str, labels: &Labels, last: &mut Option<Arc<Kind>>, now: Instant) {
        let Self { followers, leaving, hasher, options, .. } = self;
        let entry = followers.entry(
            hasher.hash_one((path, labels)),
            |follower| &*follower.path == path && follower.kind.labels == *labels,
            |follower| hasher.hash_one((&*follower.path, &follower.kind.labels)),
        );
        let new = || {
            let target = Target { path: path.into(), labels: labels.clone() };
            if let Some(leaving) = leaving.remove(&target) {
                return leaving.follower;
            }
            let kind = last.take().filter(|kind| kind.labels == *labels);
            let own = || Arc::new(Kind { about: (options.about)(labels).into(), labels: target.labels });
            Box::new(Follower::new(target.path, kind.unwrap_or_else(own), now))
        };
        let follower = entry.or_insert_with(new).into_mut();
        follower.is_wanted = true;
        follower.reconsider();
        *last = Some(follower.kind.clone());
    }

    /// Polls the files that are due and forwards their new lines. Returns the delay until the next round.
    pub fn round(&mut self, now: Instant, next: &dyn Consume<Logs>, observer: &mut dyn Observer) -> Duration {
        let Self { known, options, followers, leaving, buffer, bundle, .. } = self;
        let time = nanoseconds(SystemTime::now());
        let path_label = options.path_label;
        let mut round =
            Round { next, buffer, bundle, path_label, now: time, lines: 0, cut: 0, unsaved: None };
        let (mut soon, mut grown) = (None, 0);
        let leaving_now = leaving.values_mut().filter(|leaving| !leaving.is_finished);
        let leaving_now = leaving_now.map(|leaving| (&mut leaving.follower, leaving.until <= now));
        for (follower, is_last) in due(followers, now).map(|follower| (follower, false)).chain(leaving_now) {
            if follower.next_look <= now {
                follower.look(known, options, now);
            } else if !follower.has_more && !is_last {
                continue;
            }
            if next.room(()) != Room::Free || follower.readers.iter().any(|reader| reader.is_paused()) {
                soon.get_or_insert(FULL.min(options.min_pause));
                follower.has_more = true;
                continue;
            }
            let lines = round.lines;
            follower.read(known, options, now, is_last, &mut round);
            if follower.has_more {
                soon = Some(Duration::ZERO);
            }
            if let Some(reader) = follower.readers.back().filter(|_| round.lines > lines) {
                grown += 1;
                observer.read(
                    &follower.path,
                    round.lines - lines,
                    reader.offset,
                    reader.seen.0.max(reader.offset),
                );
            }
        }
        round.flush(&mut known.positions);
        self.cut += round.cut;
        self.unsaved = round.unsaved;
        self.end_round(now, observer);
        let usual = self.options.min_pause;
        soon.unwrap_or_else(|| (REST * grown).clamp(usual, usual.saturating_mul(4)))
    }

    fn end_round(&mut self, now: Instant, observer: &mut dyn Observer) {
        self.note();
        let mut left = HashSet::new();
        // Keep followers with unacknowledged lines, which the next follower of the path would otherwise read
        // again.
        self.leaving.retain(|target, Leaving { follower, until, is_finished }| {
            *is_finished |= *until <= now && !follower.has_more;
            let stays = !*is_finished || !follower.is_settled();
            if !stays {
                left.insert(target.path.clone());
            }
            stays
        });
        if !left.is_empty() {
            // A path may be followed with other labels.
            for follower in &self.followers {
                left.remove(&follower.path);
            }
            left.iter().for_each(|path| observer.left(path));
        }
        if self.cleaned + CLEAN <= now {
            self.cleaned = now;
            self.known.clean(now);
        }
        if let Err(error) = self.known.positions.save() {
            self.unsaved = Some(error);
        }
    }

    /// Updates the positions for acknowledged lines.
    fn note(&mut self) {
        let leaving = self.leaving.values_mut().map(|leaving| &mut leaving.follower);
        let readers = self.followers.iter_mut().chain(leaving).flat_map(|follower| &mut follower.readers);
        for reader in readers.filter(|reader| reader.has_news()) {
            reader.note(&mut self.known.positions);
        }
    }

    /// Saves the positions of acknowledged lines. Returns whether all lines are acknowledged.
    pub fn settle(&mut self) -> bool {
        self.note();
        self.unsaved = self.known.positions.save().err();
        let leaving = self.leaving.values().map(|leaving| &leaving.follower);
        self.followers.iter().chain(leaving).all(|follower| follower.is_settled())
    }

    /// Returns the state of each file.
    pub fn states(&self) -> impl Iterator<Item = FileState<'_>> {
        self.followers.iter().map(|follower| FileState {
            path: &follower.path,
            labels: &follower.kind.labels,
            offset: follower.readers.back().map(|reader| reader.offset),
            trouble: follower.trouble.as_deref(),
            text_problem: follower.text_problem,
        })
    }

    /// Why positions could not be written in the last round.
    #[must_use]
    pub fn unsaved(&self) -> Option<&io::Error> {
        self.unsaved.as_ref()
    }

    /// Returns the number of parts of overlong lines since the last call.
    pub fn take_cut(&mut self) -> u64 {
        std::mem::take(&mut self.cut)
    }
}

/// Returns the followers that are due, with shorter paths first if any is new. `app.log` recognizes
/// `app.log.1` as its copy, which would otherwise look like a new file.
fn due(followers: &mut HashTable<Box<Follower>>, now: Instant) -> impl Iterator<Item = &mut Box<Follower>> {
    let mut due: Vec<_> =
        followers.iter_mut().filter(|follower| follower.has_more || follower.next_look <= now).collect();
    if due.iter().any(|follower| follower.readers.is_empty()) {
        due.sort_unstable_by_key(|follower| follower.path.len());
    }
    due.into_iter()
}

fn target(follower: &Follower) -> Target {
    Target { path: follower.path.clone(), labels: follower.kind.labels.clone() }
}
