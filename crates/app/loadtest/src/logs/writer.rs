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
const REOPENS: Duration = Duration::from_millis(300);
/// The number of rotated files kept per log.
const KEPT: usize = 9;

/// The parameters of the writer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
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

struct Log {
    path: PathBuf,
    file: BufWriter<File>,
    /// When it is rotated next.
    rotates: Instant,
    /// When the writer reopens the file after a rename.
    reopens: Option<Instant>,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Renamed,
    Copied,
    Packed,
}

/// Writes all lines of a plan, blocking until it is done.
pub(super) fn write(folders: &[PathBuf], plan: Plan, progress: &Arc<Progress>) -> io::Result<()> {
    let begun = Instant::now();
    folders.iter().try_for_each(fs::create_dir_all)?;
    // Each directory gets files with all three kinds of rotation.
    let folder = |file: usize| &folders[file / 3 % folders.len()];
    let mut logs = (0..plan.files)
        .map(|file| Log::new(folder(file), file, plan, begun))
        .collect::<Result<Vec<_>, _>>()?;
    let mut text = String::new();
    let mut written = 0;
    while written < plan.lines && !progress.stop.load(Ordering::Relaxed) {
        let due = (begun.elapsed().as_secs_f64() * plan.rate as f64) as usize;
        for number in written..due.min(plan.lines) {
            line::write(&mut text, number);
            writeln!(logs[number % plan.files].file, "{text}")?;
        }
        written = due.min(plan.lines);
        for log in &mut logs {
            log.file.flush()?;
            log.turn(plan.rotate, progress)?;
        }
        progress.written.store(written, Ordering::Relaxed);
        std::thread::sleep(TICK);
    }
    // An idle writer still reopens its file after a rename.
    logs.iter_mut().filter(|log| log.reopens.is_some()).try_for_each(Log::reopen)
}

impl Log {
    fn new(folder: &Path, file: usize, plan: Plan, begun: Instant) -> io::Result<Self> {
        let path = folder.join(format!("{file}.log"));
        // Stagger the rotations.
        let rotates = begun + plan.rotate + plan.rotate.mul_f64(file as f64 / plan.files as f64);
        let kind = [Kind::Renamed, Kind::Copied, Kind::Packed][file % 3];
        Ok(Self { file: open(&path)?, path, rotates, reopens: None, kind })
    }

    /// Performs any rotation or reopening that is due.
    fn turn(&mut self, every: Duration, progress: &Progress) -> io::Result<()> {
        let now = Instant::now();
        if self.reopens.is_some_and(|reopens| reopens <= now) {
            self.reopen()?;
        }
        if self.rotates > now {
            return Ok(());
        }
        self.rotates += every;
        for number in (1..=KEPT).rev() {
            for end in ["", ".gz"] {
                match fs::rename(self.older(number, end), self.older(number + 1, end)) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    _ => {}
                }
            }
        }
        for end in ["", ".gz"] {
            let _ = fs::remove_file(self.older(KEPT + 1, end));
        }
        if self.kind == Kind::Copied {
            fs::copy(&self.path, self.older(1, ""))?;
            self.file.get_ref().set_len(0)?;
        } else {
            fs::rename(&self.path, self.older(1, ""))?;
            self.reopens = Some(now + REOPENS.min(every / 2));
        }
        progress.rotated.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn reopen(&mut self) -> io::Result<()> {
        self.reopens = None;
        self.file = open(&self.path)?;
        if self.kind == Kind::Packed {
            pack(&self.older(1, ""), &self.older(1, ".gz"))?;
        }
        Ok(())
    }

    fn older(&self, number: usize, end: &str) -> PathBuf {
        PathBuf::from(format!("{}.{number}{end}", self.path.display()))
    }
}

fn open(path: &Path) -> io::Result<BufWriter<File>> {
    Ok(BufWriter::new(File::options().create(true).append(true).open(path)?))
}

fn pack(from: &Path, to: &Path) -> io::Result<()> {
    let mut packed = GzEncoder::new(File::create(to)?, Compression::fast());
    io::copy(&mut File::open(from)?, &mut packed)?;
    packed.finish()?;
    fs::remove_file(from)
}
