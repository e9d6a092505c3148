//! Writes lines to files at a steady rate and rotates them like logrotate. A third of the files are renamed,
//! a third are copied and truncated, and a third are renamed and compressed.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::write::GzEncoder;

use super::line;

/// The interval between writes.
const TICK: Duration = Duration::from_millis(50);
/// How long the writer keeps writing to a file after it is renamed.
const REOPEN_DELAY: Duration = Duration::from_millis(300);
/// The number of rotated files kept per log.
const MAX_ROTATED_FILES: usize = 9;

/// The parameters of the writer.
#[derive(Clone, Copy, Debug)]
pub(super) struct WritePlan {
    pub files: usize,
    pub lines: usize,
    pub rate: usize,
    pub rotate: Duration,
}

/// The progress of the writer.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub written: AtomicUsize,
    pub rotated: AtomicUsize,
    /// Set to stop the writer.
    pub stop: AtomicBool,
}

struct LogFile {
    path: PathBuf,
    file: BufWriter<File>,
    /// When it is rotated next.
    rotate_at: Instant,
    /// When the writer reopens the file after a rename.
    reopen_at: Option<Instant>,
    kind: RotationKind,
}

#[derive(Clone, Copy, PartialEq)]
enum RotationKind {
    Renamed,
    Copied,
    Compressed,
}

/// Writes all lines of a plan, blocking until it is done.
pub(super) fn write(dirs: &[PathBuf], plan: WritePlan, progress: &Arc<Progress>) -> io::Result<()> {
    let started = Instant::now();
    dirs.iter().try_for_each(fs::create_dir_all)?;
    // Each directory gets files with all three kinds of rotation.
    let dir = |file: usize| &dirs[file / 3 % dirs.len()];
    let mut logs = (0..plan.files)
        .map(|file| LogFile::new(dir(file), file, plan, started))
        .collect::<Result<Vec<_>, _>>()?;
    let mut text = String::new();
    let mut written = 0;
    while written < plan.lines && !progress.stop.load(Ordering::Relaxed) {
        let due = (started.elapsed().as_secs_f64() * plan.rate as f64) as usize;
        for number in written..due.min(plan.lines) {
            line::write(&mut text, number);
            writeln!(logs[number % plan.files].file, "{text}")?;
        }
        written = due.min(plan.lines);
        for log in &mut logs {
            log.file.flush()?;
            log.rotate_if_due(plan.rotate, progress)?;
        }
        progress.written.store(written, Ordering::Relaxed);
        std::thread::sleep(TICK);
    }
    // An idle writer still reopens its file after a rename.
    logs.iter_mut().filter(|log| log.reopen_at.is_some()).try_for_each(LogFile::reopen)
}

impl LogFile {
    fn new(dir: &Path, file: usize, plan: WritePlan, started: Instant) -> io::Result<Self> {
        let path = dir.join(format!("{file}.log"));
        // Stagger the rotations.
        let rotate_at = started + plan.rotate + plan.rotate.mul_f64(file as f64 / plan.files as f64);
        let kind = [RotationKind::Renamed, RotationKind::Copied, RotationKind::Compressed][file % 3];
        Ok(Self { file: open(&path)?, path, rotate_at, reopen_at: None, kind })
    }

    /// Performs any rotation or reopening that is due.
    fn rotate_if_due(&mut self, period: Duration, progress: &Progress) -> io::Result<()> {
        let now = Instant::now();
        if self.reopen_at.is_some_and(|reopen_at| reopen_at <= now) {
            self.reopen()?;
        }
        if self.rotate_at > now {
            return Ok(());
        }
        self.rotate_at += period;
        for number in (1..=MAX_ROTATED_FILES).rev() {
            for suffix in ["", ".gz"] {
                match fs::rename(self.rotated_path(number, suffix), self.rotated_path(number + 1, suffix)) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
        }
        for suffix in ["", ".gz"] {
            let _ = fs::remove_file(self.rotated_path(MAX_ROTATED_FILES + 1, suffix));
        }
        if self.kind == RotationKind::Copied {
            fs::copy(&self.path, self.rotated_path(1, ""))?;
            self.file.get_ref().set_len(0)?;
        } else {
            fs::rename(&self.path, self.rotated_path(1, ""))?;
            self.reopen_at = Some(now + REOPEN_DELAY.min(period / 2));
        }
        progress.rotated.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn reopen(&mut self) -> io::Result<()> {
        self.reopen_at = None;
        self.file = open(&self.path)?;
        if self.kind == RotationKind::Compressed {
            compress(&self.rotated_path(1, ""), &self.rotated_path(1, ".gz"))?;
        }
        Ok(())
    }

    fn rotated_path(&self, number: usize, suffix: &str) -> PathBuf {
        PathBuf::from(format!("{}.{number}{suffix}", self.path.display()))
    }
}

fn open(path: &Path) -> io::Result<BufWriter<File>> {
    Ok(BufWriter::new(File::options().create(true).append(true).open(path)?))
}

fn compress(from: &Path, to: &Path) -> io::Result<()> {
    let mut encoder = GzEncoder::new(File::create(to)?, Compression::fast());
    io::copy(&mut File::open(from)?, &mut encoder)?;
    encoder.finish()?;
    fs::remove_file(from)
}
