//! Keeps the labels of `target_info` from the samples of a scrape until its staleness markers and its report
//! series, such as `up`, arrive in separate batches. All batches then have the same resource.

use hashbrown::HashMap;
use parking_lot::Mutex;

/// The size at which the cache is cleared. Entries accumulate only for sources that send no report.
const MAX_BYTES: usize = 4 << 20;
/// The approximate memory overhead of a label or a target.
const OVERHEAD_BYTES: usize = 128;

/// The `target_info` labels of one target.
#[derive(Clone)]
pub(super) struct TargetInfo {
    /// Job and instance.
    key: [String; 2],
    labels: Vec<(String, String)>,
}

impl TargetInfo {
    pub fn new(key: [&str; 2], labels: &[(&str, &str)]) -> Self {
        let labels = labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        Self { key: key.map(str::to_owned), labels }
    }

    /// Returns the labels of the target with this job and instance.
    pub fn find<'a>(targets: &'a [Self], key: [&str; 2]) -> Vec<(&'a str, &'a str)> {
        let Some(target) = targets.iter().find(|target| target.key == key) else { return Vec::new() };
        target.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect()
    }

    fn size(&self) -> usize {
        let labels: usize =
            self.labels.iter().map(|(name, value)| name.len() + value.len() + OVERHEAD_BYTES).sum();
        labels + self.key[0].len() + self.key[1].len() + OVERHEAD_BYTES
    }
}

/// The targets of each source's latest batch.
#[derive(Default)]
pub(super) struct TargetInfoCache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    /// The targets and their size.
    by_source: HashMap<u64, (Vec<TargetInfo>, usize)>,
    bytes: usize,
}

impl Entries {
    fn remove(&mut self, source: u64) -> Vec<TargetInfo> {
        let (targets, bytes) = self.by_source.remove(&source).unwrap_or_default();
        self.bytes -= bytes;
        targets
    }
}

impl TargetInfoCache {
    pub fn insert(&self, source: u64, targets: Vec<TargetInfo>) {
        let bytes: usize = targets.iter().map(TargetInfo::size).sum();
        if targets.is_empty() || bytes > MAX_BYTES {
            return;
        }
        let mut entries = self.0.lock();
        entries.remove(source);
        if entries.bytes + bytes > MAX_BYTES {
            *entries = Entries::default();
        }
        entries.bytes += bytes;
        entries.by_source.insert(source, (targets, bytes));
    }

    pub fn get(&self, source: u64) -> Vec<TargetInfo> {
        self.0.lock().by_source.get(&source).map(|(targets, _)| targets.clone()).unwrap_or_default()
    }

    pub fn take(&self, source: u64) -> Vec<TargetInfo> {
        self.0.lock().remove(source)
    }
}
