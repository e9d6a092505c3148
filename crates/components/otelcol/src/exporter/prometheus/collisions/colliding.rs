//! The jobs that have had a collision. They are stored, because after a restart the first pod would otherwise
//! write one sample without an instance, and `increase()` would compare it with that of another pod.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hashbrown::HashMap;
use platform::atomic_file::{self, Durability};
use tokio::time::Instant;

use crate::clustering::{Owners, RoutingKey};

/// The file in the component's data directory. It has the key of each job as a little-endian u64.
const FILE: &str = "colliding-jobs";
/// A job is forgotten after this long without exports.
const MAX_IDLE: Duration = Duration::from_secs(3600);
/// Far more jobs than an installation has.
const MAX_JOBS: usize = 100_000;

pub(super) struct CollidingJobs {
    dir: PathBuf,
    jobs: HashMap<RoutingKey, Collision>,
    /// Whether the file is outdated.
    is_changed: bool,
}

struct Collision {
    seen: Instant,
    /// The [`Owners::version`] whose owner has been notified.
    reported_in: Option<Instant>,
}

impl Collision {
    fn new() -> Self {
        Self { seen: Instant::now(), reported_in: None }
    }
}

impl CollidingJobs {
    pub fn load(dir: &Path) -> Self {
        let stored = fs::read(dir.join(FILE)).unwrap_or_default();
        let keys = stored.as_chunks::<8>().0.iter().take(MAX_JOBS).map(|key| RoutingKey::from_le_bytes(*key));

        Self {
            dir: dir.to_owned(),
            jobs: keys.map(|key| (key, Collision::new())).collect(),
            is_changed: false,
        }
    }

    /// Records an export of a job. Returns whether the job has had a collision.
    pub fn touch(&mut self, key: RoutingKey) -> bool {
        self.jobs.get_mut(&key).map(|collision| collision.seen = Instant::now()).is_some()
    }

    /// Adds a job. Returns `false` if there are too many.
    pub fn insert(&mut self, key: RoutingKey) -> bool {
        if !self.jobs.contains_key(&key) && self.jobs.len() < MAX_JOBS {
            self.jobs.insert(key, Collision::new());
            self.is_changed = true;
        }
        self.jobs.contains_key(&key)
    }

    /// Returns the jobs of other owners, once for each ring. They stay here too, for exports that are late.
    pub fn unreported(
        &mut self,
        is_foreign: &dyn Fn(RoutingKey) -> bool,
        owners: &Owners,
    ) -> impl Iterator<Item = RoutingKey> {
        let version = owners.version();

        self.jobs.iter_mut().filter_map(move |(key, collision)| {
            let is_new =
                is_foreign(*key) && std::mem::replace(&mut collision.reported_in, version) != version;
            is_new.then_some(*key)
        })
    }

    pub fn sweep(&mut self) {
        let count = self.jobs.len();
        self.jobs.retain(|_, collision| collision.seen.elapsed() < MAX_IDLE);
        self.is_changed |= self.jobs.len() < count;
    }

    /// Writes the file if it is outdated.
    pub fn store(&mut self) {
        if !std::mem::take(&mut self.is_changed) {
            return;
        }

        let content = Vec::from_iter(self.jobs.keys().flat_map(|key| key.to_le_bytes()));
        let path = self.dir.join(FILE);
        let result = fs::create_dir_all(&self.dir)
            .and_then(|()| atomic_file::replace(&path, &content, Durability::ProcessCrash));

        if let Err(error) = result {
            tracing::warn!(path = %path.display(), %error, "failed to store the jobs that need an instance");
        }
    }
}
