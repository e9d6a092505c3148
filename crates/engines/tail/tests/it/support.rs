//! A mock sink, and a directory with a rotating log file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use model::flow::{Capacity, Consume, QueueControl, Visitor};
use model::logs::{Lines, Logs};
use model::{Labels, Receipt};
use tail::{Observer, Options, TailedFiles, Target, TextProblem};

/// Collects lines, and acknowledges them on request.
#[derive(Clone, Default)]
pub struct MockSink(Arc<Mutex<SinkState>>);

#[derive(Default)]
struct SinkState {
    lines: Vec<(String, i64, String)>,
    receipts: Vec<Receipt>,
    is_full: bool,
}

impl Consume<Logs> for MockSink {
    fn consume(&self, lines: Lines<'_>) {
        let mut state = self.0.lock().unwrap();
        for entry in lines.entries {
            let name = lines.streams[entry.stream as usize].get("filename").unwrap_or_default();
            state.lines.push((entry.line.to_owned(), entry.time, name.to_owned()));
        }
        state.receipts.push(lines.receipt.clone());
    }

    fn walk(&self, (): (), visitor: &mut dyn Visitor) {
        visitor.queue(self);
    }
}

impl QueueControl for MockSink {
    fn capacity(&self) -> Capacity {
        if self.0.lock().unwrap().is_full { Capacity::Full } else { Capacity::Available }
    }
}

impl MockSink {
    /// Acknowledges all received lines.
    pub fn acknowledge(&self) {
        let receipts = std::mem::take(&mut self.0.lock().unwrap().receipts);
        receipts.into_iter().for_each(Receipt::acknowledge);
    }

    /// Reports the unacknowledged lines as lost.
    pub fn drop_receipts(&self) {
        let receipts = std::mem::take(&mut self.0.lock().unwrap().receipts);
        drop(receipts);
    }

    pub fn set_full(&self, is_full: bool) {
        self.0.lock().unwrap().is_full = is_full;
    }

    /// Returns the lines in order of arrival.
    pub fn lines(&self) -> Vec<String> {
        self.0.lock().unwrap().lines.iter().map(|(line, ..)| line.clone()).collect()
    }

    /// Returns the file name and the text of each line, in order of arrival.
    pub fn labeled_lines(&self) -> Vec<(String, String)> {
        self.0.lock().unwrap().lines.iter().map(|(line, _, name)| (name.clone(), line.clone())).collect()
    }

    /// How many distinct copies of the [`header`] have arrived. A repeated line keeps its timestamp.
    pub fn headers(&self) -> usize {
        let state = self.0.lock().unwrap();
        let first = state.lines.iter().filter(|(line, ..)| line.starts_with("#setting-00"));
        first.map(|(_, time, _)| *time).collect::<BTreeSet<_>>().len()
    }

    /// Returns each line with its time. Asserts that a repeated line has the same time and file name.
    pub fn unique(&self) -> BTreeMap<String, i64> {
        let mut unique = BTreeMap::new();
        let state = self.0.lock().unwrap();
        // Header lines occur in every file.
        for (line, time, name) in state.lines.iter().filter(|(line, ..)| !line.starts_with('#')) {
            let before = unique.insert(line.clone(), (*time, name.clone()));
            let now = (*time, name.clone());
            assert!(before.as_ref().is_none_or(|before| *before == now), "{line}: {before:?}, then {now:?}");
        }
        unique.into_iter().map(|(line, (time, _))| (line, time)).collect()
    }
}

/// A header of 1.5 KB, which is longer than the start of a file that its position stores a hash of.
pub fn header() -> String {
    (0..20).map(|number| format!("#setting-{number:02}={}\n", "default,".repeat(8))).collect()
}

/// An observer that ignores all events.
pub struct NoopObserver;

impl Observer for NoopObserver {
    fn on_read(&mut self, _: &Arc<str>, _: u64, _: u64, _: u64) {}

    fn on_removed(&mut self, _: &str) {}
}

/// An `app.log` in its own directory, and a reader that can be stopped and restarted.
pub struct Fixture {
    pub dir: tempfile::TempDir,
    pub sink: MockSink,
    pub options: Options,
    /// Whether the pattern also matches rotated files.
    pub includes_rotated: bool,
    /// Text that [`Fixture::write`] puts at the start of each file.
    pub header: String,
    pub headers_written: usize,
    /// The names of further targets in the log's directory.
    pub extra_targets: Vec<&'static str>,
    /// The value of the targets' only label.
    pub app: &'static str,
    files: Option<TailedFiles>,
    writer: Option<File>,
    now: Instant,
    written: usize,
}

impl Fixture {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("logs")).unwrap();
        let options = Options::default();
        let (sink, now) = (MockSink::default(), Instant::now());
        let (header, extra_targets) = (String::new(), Vec::new());
        Self {
            dir,
            sink,
            options,
            includes_rotated: false,
            header,
            headers_written: 0,
            extra_targets,
            app: "a",
            files: None,
            writer: None,
            now,
            written: 0,
        }
    }

    pub fn log(&self) -> PathBuf {
        self.dir.path().join("logs/app.log")
    }

    /// A file in the log's directory.
    pub fn file(&self, name: &str) -> PathBuf {
        self.log().with_file_name(name)
    }

    /// Appends to a file in the log's directory.
    pub fn append_to(&self, name: &str, text: &str) {
        let mut file = OpenOptions::new().append(true).create(true).open(self.file(name)).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    /// Waits until new files get a time that is later than now.
    ///
    /// The file system's clock advances in steps of milliseconds, and can be more than one step behind the
    /// system's clock. Its next value can therefore still be in the past.
    pub fn wait_for_mtime_change(&self) {
        let now = || tempfile::tempfile_in(self.dir.path()).unwrap().metadata().unwrap().modified().unwrap();
        let before = SystemTime::now();
        while now() <= before {
            std::thread::yield_now();
        }
    }

    /// Gives every file a new inode and keeps its name, content and modification time, as a restore does.
    pub fn restore(&mut self) {
        self.writer = None;
        let (old, new) = (self.dir.path().join("logs"), self.dir.path().join("restored"));
        fs::create_dir(&new).unwrap();
        for entry in fs::read_dir(&old).unwrap().map(Result::unwrap) {
            let copy = new.join(entry.file_name());
            fs::copy(entry.path(), &copy).unwrap();
            File::open(copy).unwrap().set_modified(entry.metadata().unwrap().modified().unwrap()).unwrap();
        }
        fs::remove_dir_all(&old).unwrap();
        fs::rename(new, old).unwrap();
    }

    /// Deletes the log file.
    pub fn delete(&mut self) {
        self.writer = None;
        fs::remove_file(self.log()).unwrap();
    }

    pub fn text_problem(&self) -> Option<TextProblem> {
        self.files.as_ref()?.states().next()?.text_problem
    }

    fn rotated(&self, number: usize) -> PathBuf {
        self.dir.path().join(format!("logs/app.log.{number}"))
    }

    /// Writes `count` numbered lines.
    pub fn write(&mut self, count: usize) {
        let is_empty = !fs::metadata(self.log()).is_ok_and(|metadata| metadata.len() > 0);
        let mut text = if is_empty { self.header.clone() } else { String::new() };
        self.headers_written += usize::from(!text.is_empty());
        for number in self.written..self.written + count {
            text.push_str(&format!("line {number:06} {}\n", "x".repeat(number % 60)));
        }
        self.written += count;
        self.append(&text);
    }

    pub fn append(&mut self, text: &str) {
        let path = self.log();
        let writer = self
            .writer
            .get_or_insert_with(|| OpenOptions::new().append(true).create(true).open(path).unwrap());
        writer.write_all(text.as_bytes()).unwrap();
    }

    /// Rotates the log by renaming it, and increments the numbers of older files.
    pub fn rotate_by_rename(&mut self) {
        for number in (1..20).rev() {
            for extension in ["", ".gz", ".xz"] {
                let from = format!("{}{extension}", self.rotated(number).display());
                let to = format!("{}{extension}", self.rotated(number + 1).display());
                if Path::new(&from).exists() {
                    fs::rename(from, to).unwrap();
                }
            }
        }
        if self.log().exists() {
            fs::rename(self.log(), self.rotated(1)).unwrap();
        }
        self.writer = None;
    }

    /// Copies and truncates the log.
    pub fn copy_and_truncate(&mut self) {
        let writer = self.writer.take();
        let copy = self.dir.path().join("logs/copy");
        if self.log().exists() {
            fs::copy(self.log(), &copy).unwrap();
            let log = self.log();
            self.shift_rotated();
            fs::rename(copy, self.rotated(1)).unwrap();
            OpenOptions::new().write(true).truncate(true).open(log).unwrap();
        }
        self.writer = writer;
    }

    fn shift_rotated(&mut self) {
        let log = self.log();
        let temp_path = self.dir.path().join("logs/aside");
        fs::rename(&log, &temp_path).unwrap();
        self.rotate_by_rename();
        fs::rename(temp_path, log).unwrap();
    }

    /// Compresses a rotated file, as `logrotate` does with `delaycompress`.
    pub fn compress(&self, number: usize) {
        let path = self.rotated(number);
        let Ok(text) = fs::read(&path) else { return };
        let modified = fs::metadata(&path).unwrap().modified().unwrap();
        let archive = File::create(format!("{}.gz", path.display())).unwrap();
        let mut encoder = flate2::write::GzEncoder::new(archive, flate2::Compression::fast());
        encoder.write_all(&text).unwrap();
        encoder.finish().unwrap().set_modified(modified).unwrap();
        fs::remove_file(path).unwrap();
    }

    /// Compresses a rotated file with xz.
    pub fn compress_xz(&self, number: usize) {
        let path = self.rotated(number);
        let Ok(text) = fs::read(&path) else { return };
        let modified = fs::metadata(&path).unwrap().modified().unwrap();
        let file = File::create(format!("{}.xz", path.display())).unwrap();
        let mut encoder = lzma_rust2::XzWriter::new(file, lzma_rust2::XzOptions::with_preset(0)).unwrap();
        encoder.write_all(&text).unwrap();
        encoder.finish().unwrap().set_modified(modified).unwrap();
        fs::remove_file(path).unwrap();
    }

    fn targets(&self) -> Vec<Target> {
        let labels = [("app", self.app)].into_iter().collect::<Labels>();
        let rotated_paths = (1..20).filter(|_| self.includes_rotated).map(|number| self.rotated(number));
        let paths = rotated_paths
            .chain([self.log()])
            .chain(self.extra_targets.iter().map(|name| self.file(name)))
            .filter(|path| path.exists());
        paths.map(|path| Target { path: path.to_str().unwrap().into(), labels: labels.clone() }).collect()
    }

    /// Rediscovers the targets as a pattern would, so missing files are removed.
    pub fn discover(&mut self) {
        let targets = self.targets();
        if let Some(files) = &mut self.files {
            files.follow(targets, self.now);
        }
    }

    /// Dates the start of the next reader after all writes so far. By default, it precedes them.
    pub fn start_now(&mut self) {
        self.options.started_at = SystemTime::now();
    }

    /// Applies the options again, as a change of the configuration does.
    pub fn reload(&mut self) {
        if let Some(files) = &mut self.files {
            files.set_options(self.options.clone(), self.now);
        }
    }

    /// Removes all targets until the next [`Fixture::discover`].
    pub fn remove_targets(&mut self) {
        if let Some(files) = &mut self.files {
            files.follow([], self.now);
        }
    }

    /// Runs rounds until no data is left.
    pub fn poll_until_idle(&mut self) {
        let targets = self.targets();
        let now = self.now;
        let files = self.files.get_or_insert_with(|| {
            let mut files = TailedFiles::open(&self.dir.path().join("data"), self.options.clone()).unwrap();
            files.follow(targets, now);
            files
        });
        for _ in 0..1000 {
            self.now += Duration::from_millis(1);
            if !files.poll_round(self.now, &self.sink, &mut NoopObserver).is_zero() {
                break;
            }
        }
        self.now += Duration::from_secs(2);
    }

    pub fn advance_time(&mut self, time: Duration) {
        self.now += time;
    }

    /// Drops the reader without a shutdown.
    pub fn kill(&mut self) {
        self.files = None;
    }

    pub fn problem(&self) -> Option<String> {
        self.files.as_ref()?.states().next()?.error.map(|problem| problem.message.clone())
    }

    /// Checks that all written lines have arrived, and no others.
    pub fn assert_all_received(&self) {
        let numbers = |line: &String| line.split(' ').nth(1)?.parse::<usize>().ok();
        let received: Vec<usize> = self.sink.unique().keys().filter_map(numbers).collect();
        let missing: Vec<usize> = (0..self.written).filter(|number| !received.contains(number)).collect();
        assert!(missing.is_empty(), "missing: {missing:?} of {}", self.written);
        assert_eq!(received.len(), self.written);
    }
}
