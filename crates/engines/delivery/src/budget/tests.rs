//! Logs that share a quota or a simulated volume.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use tempfile::TempDir;

use super::*;
use crate::config::{DEFAULT_DISK_BYTES, MIN_DISK_BYTES};
use crate::spool::{Log, Losses};
use crate::testing::Rows;

/// The size of the simulated volume, and its default budget.
const SIZE: u64 = 2_000_000;
const BUDGET: u64 = 1_600_000;
/// The records in one write, and their size on disk.
const RECORDS: usize = 250;
const WRITE: u64 = 44 * RECORDS as u64;

/// A volume of [`SIZE`] bytes that contains the files of its logs and `foreign` bytes of other programs.
struct SimulatedDisk {
    root: TempDir,
    volume: Arc<Volume>,
    foreign: Arc<AtomicU64>,
}

impl SimulatedDisk {
    fn new() -> Self {
        let (root, foreign) = (tempfile::tempdir().unwrap(), Arc::new(AtomicU64::new(0)));
        let (path, other) = (root.path().to_owned(), foreign.clone());
        let measure = move |_: &Path| {
            let files = fs::read_dir(&path)?.flat_map(|log| fs::read_dir(log.unwrap().path()).unwrap());
            let used: u64 = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
            Ok(Space {
                total: SIZE,
                available: SIZE.saturating_sub(used + other.load(Relaxed)),
                is_in_memory: false,
            })
        };
        Self {
            root,
            volume: Volume::new(
                Space { total: SIZE, available: SIZE, is_in_memory: false },
                Box::new(measure),
            ),
            foreign,
        }
    }

    fn quota(&self, max_bytes: Option<u64>) -> Arc<Quota> {
        Quota::on_volume(self.volume.clone(), max_bytes)
    }

    fn log(&self, name: &str, quota: &Arc<Quota>) -> Writer {
        let mut log = Log::open_shared(&self.root.path().join(name), quota).unwrap();
        log.recover(&mut Losses::default()).unwrap();
        Writer { log, losses: Losses::default(), written: 0 }
    }

    fn set_foreign(&self, bytes: u64) {
        self.foreign.store(bytes, Relaxed);
        self.volume.refresh(self.root.path());
    }
}

struct Writer {
    log: Log<Rows>,
    losses: Losses,
    written: u64,
}

impl Writer {
    fn write(&mut self) -> io::Result<()> {
        let row = Rows { source: 1, time: 0, rows: 1 };
        self.log.append(&[(&row, false); RECORDS], &mut self.losses)?;
        self.written += RECORDS as u64;
        self.log.account.set_backlog(0, true);
        Ok(())
    }

    fn fill(&mut self, bytes: u64) {
        (0..bytes / WRITE).for_each(|_| self.write().unwrap());
    }

    /// Does what the log's spool does when it is woken, and checks that every row is stored or counted.
    fn evict(&mut self) {
        self.log.evict(&mut self.losses).unwrap();
        assert_eq!(self.log.unread_samples() + self.losses.dropped, self.written);
    }

    fn must_wait(&self) -> bool {
        self.log.account.needs_backpressure(WRITE)
    }
}

/// Two logs that compete for [`BUDGET`], at the level of the volume and at the level of a quota.
fn competitors() -> [(SimulatedDisk, Writer, Writer); 2] {
    [false, true].map(|share_quota| {
        let disk = SimulatedDisk::new();
        let quota = disk.quota(None);
        let other = if share_quota { quota.clone() } else { disk.quota(None) };
        let (first, second) = (disk.log("first", &quota), disk.log("second", &other));
        (disk, first, second)
    })
}

#[test]
fn log_uses_capacity_unused_by_others() {
    for (_disk, mut first, mut second) in competitors() {
        second.fill(BUDGET / 10);
        first.fill(BUDGET / 10 * 9);
        first.evict();
        second.evict();
        assert_eq!((first.losses.dropped, second.losses.dropped), (0, 0));

        first.fill(BUDGET);
        second.evict();
        assert!(first.losses.dropped > 0 && second.losses.dropped == 0);
        assert!(first.log.bytes() + second.log.bytes() <= BUDGET);
    }
}

#[test]
fn size_limit_bounds_all_logs_even_with_larger_quotas() {
    const LIMIT: u64 = 1_400_000;

    for max_bytes in [None, Some(SIZE)] {
        let disk = SimulatedDisk::new();
        disk.volume.ledger.lock().size_limit = Some(LIMIT);
        let mut writers = ["first", "second"].map(|name| disk.log(name, &disk.quota(max_bytes)));

        for _ in 0..SIZE / WRITE {
            writers.iter_mut().for_each(|writer| writer.write().unwrap());
            writers.iter_mut().for_each(Writer::evict);
        }

        let stored: u64 = writers.iter().map(|writer| writer.log.bytes()).sum();
        assert!((LIMIT / 2..=LIMIT / 10 * 8).contains(&stored), "{stored}");
    }
}

#[test]
fn idle_log_above_fair_share_frees_space() {
    for (_disk, mut idle, mut busy) in competitors() {
        idle.fill(BUDGET);
        for _ in 0..BUDGET / WRITE {
            busy.write().unwrap();
            idle.evict();
            assert!(idle.log.bytes() + busy.log.bytes() <= BUDGET);
            assert!(busy.losses.dropped == 0 || busy.written * 44 > BUDGET / 2);
        }
        for log in [&idle.log, &busy.log] {
            assert!(log.bytes() > BUDGET / 10 * 4, "{}", log.bytes());
        }
    }
}

#[test]
fn log_count_does_not_increase_quota_share() {
    let disk = SimulatedDisk::new();
    let (shared, single) = (disk.quota(None), disk.quota(None));
    let mut logs: Vec<Writer> = (0..4).map(|name| disk.log(&name.to_string(), &shared)).collect();
    logs.push(disk.log("single", &single));
    for step in 0..500 {
        logs[step % 5].write().unwrap();
        logs.iter_mut().for_each(Writer::evict);
    }
    assert!(single.used() > BUDGET / 10 * 4, "{}", single.used());
    assert!(shared.used() + single.used() <= BUDGET);
    assert_eq!(shared.used(), logs[..4].iter().map(|writer| writer.log.bytes()).sum::<u64>());
    logs.truncate(4);
    assert_eq!(single.used(), 0);
    assert!(shared.limit() < BUDGET, "the files of a closed log still take up space");
}

#[test]
fn backpressure_starts_before_protected_log_loses_data() {
    for (_disk, mut first, mut second) in competitors() {
        first.log.account.protect();
        second.log.account.protect();
        while !first.must_wait() {
            first.write().unwrap();
        }
        assert!(first.log.bytes() > BUDGET / 10 * 8);
        assert!(!second.must_wait(), "a log without a backlog is not blocked");
        while !second.must_wait() {
            second.write().unwrap();
        }
        first.evict();
        assert_eq!((first.losses.dropped, second.losses.dropped), (0, 0));
    }
}

#[test]
fn protected_log_reclaims_share_from_drop_oldest_log() {
    for (_disk, mut dropping, mut waiting) in competitors() {
        waiting.log.account.protect();
        dropping.fill(BUDGET);
        while !waiting.must_wait() {
            waiting.write().unwrap();
            dropping.evict();
        }
        assert_eq!(waiting.losses.dropped, 0);
        assert!(waiting.log.bytes() > BUDGET / 10 * 4, "{}", waiting.log.bytes());
    }
}

#[test]
fn budget_never_exceeds_free_space() {
    let disk = SimulatedDisk::new();
    let quota = disk.quota(Some(10 * SIZE));
    let (mut first, mut second) = (disk.log("first", &quota), disk.log("second", &disk.quota(None)));
    assert!((BUDGET + 1..SIZE).contains(&quota.limit()), "max_bytes raises the default budget");
    disk.set_foreign(SIZE / 2);
    first.fill(SIZE);
    assert!(first.losses.dropped > 0 && quota.limit() < SIZE / 2);
    for _ in 0..SIZE / WRITE {
        if let Err(error) = second.write() {
            assert_eq!(error.kind(), io::ErrorKind::StorageFull);
            first.evict();
            second.write().unwrap();
        }
        assert!(first.log.bytes() + second.log.bytes() < SIZE / 2);
    }
    assert!(second.log.bytes() > SIZE / 6, "{}", second.log.bytes());
}

#[test]
fn volume_filled_by_other_program_loses_no_stored_data() {
    let disk = SimulatedDisk::new();
    let mut writer = disk.log("log", &disk.quota(None));
    writer.fill(BUDGET / 2);
    disk.set_foreign(SIZE);
    assert_eq!(writer.write().unwrap_err().kind(), io::ErrorKind::StorageFull);
    assert!(writer.must_wait());
    disk.foreign.store(0, Relaxed);
    writer.write().unwrap();
    writer.evict();
    assert_eq!(writer.losses.dropped, 0);
}

#[test]
fn quotas_on_one_file_system_share_a_volume() {
    let root = tempfile::tempdir().unwrap();
    let [first, second] = ["a", "b/c"].map(|name| Quota::new(&root.path().join(name), None).unwrap());
    assert!(Arc::ptr_eq(&first.volume, &second.volume));
    assert!((MIN_DISK_BYTES..=DEFAULT_DISK_BYTES).contains(&first.max_bytes()));
    assert!(first.limit() <= first.max_bytes());
}
