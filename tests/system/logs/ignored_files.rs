//! The lines of a file that is ignored for its age arrive exactly once after a write, whatever happens to the
//! file before the next search.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use harness::{Collector, TIMEOUT, wait_until};
use parking_lot::Mutex;
use tempfile::TempDir;
use testkit::server::{Server, build_response};

/// What happens to an ignored log after a write. Each change has its own directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    None,
    Rename,
    CopyAndTruncate,
    /// The old content is discarded, and the file grows past its size.
    Truncate,
}

impl Change {
    const ALL: [Self; 4] = [Self::None, Self::Rename, Self::CopyAndTruncate, Self::Truncate];
}

/// The component that ignores old files.
#[derive(Clone, Copy, Debug)]
enum Search {
    LocalFileMatch,
    /// The same, with a pattern that matches rotated files too.
    LocalFileMatchWithRotated,
    FileMatchBlock,
    Filelog,
}

/// Where reading starts in the files that exist at the first start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    Beginning,
    End,
}

/// When the files change.
#[derive(Clone, Copy)]
enum Moment {
    BetweenSearches,
    WhileStopped,
}

/// A reader with its own logs.
#[derive(Clone, Copy)]
struct Source {
    search: Search,
    start: Start,
}

impl Source {
    fn all() -> Vec<Self> {
        let searches = [
            Search::LocalFileMatch,
            Search::LocalFileMatchWithRotated,
            Search::FileMatchBlock,
            Search::Filelog,
        ];

        let both_starts = |search| [Start::Beginning, Start::End].map(|start| Self { search, start });
        searches.into_iter().flat_map(both_starts).collect()
    }

    fn name(self) -> String {
        format!("{:?}_{:?}", self.search, self.start)
    }

    fn configuration(self, root: &Path) -> String {
        let name = self.name();
        let files = if matches!(self.search, Search::LocalFileMatchWithRotated) { "*.log*" } else { "*.log" };
        let pattern = root.join(&name).join("*").join(files);

        let search = "sync_period = \"200ms\"\nignore_older_than = \"1h\"";
        let reader =
            format!("tail_from_end = {}\nforward_to = [loki.write.out.receiver]", self.start == Start::End);
        let start_at = if self.start == Start::End { "end" } else { "beginning" };

        match self.search {
            Search::LocalFileMatch | Search::LocalFileMatchWithRotated => format!(
                "local.file_match {name:?} {{\npath_targets = [{{__path__ = {pattern:?}}}]\n{search}\n}}
                loki.source.file {name:?} {{\ntargets = local.file_match.{name}.targets\n{reader}\n}}\n"
            ),
            Search::FileMatchBlock => format!(
                "loki.source.file {name:?} {{\ntargets = [{{__path__ = {pattern:?}}}]\n{reader}
                file_match {{\nenabled = true\n{search}\n}}\n}}\n"
            ),
            Search::Filelog => format!(
                "otelcol.receiver.filelog {name:?} {{\ninclude = [{pattern:?}]\nstart_at = {start_at:?}
                exclude_older_than = \"1h\"\noutput {{\nlogs = [otelcol.exporter.loki.out.input]\n}}\n}}\n"
            ),
        }
    }

    /// Returns a line without its line ending. No line contains another one.
    fn line(self, change: Change, word: &str) -> String {
        format!("[{} {change:?} {word}]", self.name())
    }
}

/// The logs of all sources, and the receiver of their lines.
struct Fixture {
    directory: TempDir,
    receiver: Server,
    received: Arc<Mutex<String>>,
}

impl Fixture {
    /// Creates logs with one line that is too old.
    async fn new() -> Self {
        let received = Arc::new(Mutex::new(String::new()));
        let bodies = received.clone();
        let receiver = Server::start(move |request| {
            let body = net::BodyEncoding::Snappy.decompress(request.body(), 1 << 20).unwrap_or_default();
            bodies.lock().push_str(&String::from_utf8_lossy(&body));
            build_response(204, "")
        });
        let fixture = Self { directory: tempfile::tempdir().unwrap(), receiver: receiver.await, received };

        for source in Source::all() {
            for change in Change::ALL {
                let file = fixture.append(source, change, "old");
                file.set_modified(SystemTime::now() - Duration::from_secs(7200)).unwrap();
            }
        }
        fixture
    }

    fn log(&self, source: Source, change: Change) -> PathBuf {
        self.directory.path().join(source.name()).join(format!("{change:?}/app.log"))
    }

    fn append(&self, source: Source, change: Change, word: &str) -> File {
        append_line(&self.log(source, change), &source.line(change, word))
    }

    async fn start(&self) -> Collector {
        let root = self.directory.path();
        let mut configuration = format!(
            "loki.write \"out\" {{\nendpoint {{\nurl = {:?}\nbatch_wait = \"50ms\"\n}}\n}}
            otelcol.exporter.loki \"out\" {{\nforward_to = [loki.write.out.receiver]\n}}\n",
            self.receiver.url("/loki")
        );
        configuration.extend(Source::all().into_iter().map(|source| source.configuration(root)));

        Collector::with(&configuration).experimental().start().await
    }

    /// Waits until each source has found and read a new file.
    async fn wait_for_search(&self, name: &str) {
        for source in Source::all() {
            let path = self.directory.path().join(source.name()).join(name).join("new.log");
            append_line(&path, &source.line(Change::None, name));
        }

        let has_arrived = |source: &Source| self.count(&source.line(Change::None, name)) > 0;
        wait_until("new files are read", TIMEOUT, async || Source::all().iter().all(has_arrived)).await;
    }

    /// Writes a line, applies the change, and writes another line.
    fn change(&self, source: Source, change: Change) {
        let log = self.log(source, change);
        let rotated = log.with_extension("log.1");

        if change == Change::Truncate {
            File::create(&log).unwrap();
        }
        self.append(source, change, "new");

        match change {
            Change::None | Change::Truncate => {}
            Change::Rename => fs::rename(&log, rotated).unwrap(),
            Change::CopyAndTruncate => {
                fs::copy(&log, rotated).unwrap();
                File::create(&log).unwrap();
            }
        }
        self.append(source, change, "next");
    }

    fn count(&self, line: &str) -> usize {
        self.received.lock().matches(line).count()
    }

    /// Returns the lines that have not arrived as often as they should, with their counts.
    fn mismatches(&self) -> Vec<(String, usize)> {
        let mut mismatches = Vec::new();

        for source in Source::all() {
            for change in Change::ALL {
                let reads_old = source.start == Start::Beginning && change != Change::Truncate;

                for (word, expected) in [("old", usize::from(reads_old)), ("new", 1), ("next", 1)] {
                    let line = source.line(change, word);
                    let count = self.count(&line);
                    mismatches.extend((count != expected).then_some((line, count)));
                }
            }
        }
        mismatches
    }
}

fn append_line(path: &Path, line: &str) -> File {
    fs::create_dir_all(path.parent().unwrap()).unwrap();

    let mut file = File::options().create(true).append(true).open(path).unwrap();
    file.write_all(format!("{line}\n").as_bytes()).unwrap();
    file
}

async fn check_lines_arrive_once(moment: Moment) {
    let fixture = Fixture::new().await;
    let collector = fixture.start().await;

    // The second search follows the round in which the ends of the ignored files are stored.
    fixture.wait_for_search("first").await;
    fixture.wait_for_search("second").await;

    match moment {
        Moment::BetweenSearches => collector.pause(),
        Moment::WhileStopped => collector.stop().await,
    }
    for source in Source::all() {
        Change::ALL.into_iter().for_each(|change| fixture.change(source, change));
    }
    match moment {
        Moment::BetweenSearches => collector.resume(),
        Moment::WhileStopped => collector.restart().await,
    }

    // A restart must repeat nothing, and delivers what the queue has kept.
    fixture.wait_for_search("third").await;
    fixture.wait_for_search("fourth").await;
    collector.stop().await;

    collector.restart().await;
    fixture.wait_for_search("fifth").await;
    collector.stop().await;

    assert_eq!(fixture.mismatches(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_arrive_once_if_the_file_changes_between_two_searches() {
    check_lines_arrive_once(Moment::BetweenSearches).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_arrive_once_if_the_file_changes_while_the_collector_is_stopped() {
    check_lines_arrive_once(Moment::WhileStopped).await;
}
