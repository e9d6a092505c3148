//! Tests of the receiver on real files. They run its rounds directly, with a simulated clock.

use std::fs;
use std::io::Write as _;

use component::Services;
use syntax::Scope;
use tempfile::TempDir;
use testkit::CollectedTelemetry;

use super::*;
use crate::Consumer;

const AUTO_COMPRESSION: &str = "start_at = \"beginning\"\ncompression = \"auto\"";
const CONTAINER: &str =
    "start_at = \"beginning\"\ninclude_file_path = true\noperators = [{type = \"container\"}]";
const NOTHING: [&str; 0] = [];

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut archive = Vec::new();
    net::BodyEncoding::Http(net::Encoding::Gzip).compress(text, None, &mut archive).unwrap();
    archive
}

struct Fixture {
    dir: TempDir,
    collected: CollectedTelemetry,
    now: Instant,
}

impl Fixture {
    fn new() -> Self {
        Self {
            dir: tempfile::tempdir().unwrap(),
            collected: CollectedTelemetry::default(),
            now: Instant::now(),
        }
    }

    fn append(&self, name: &str, text: &str) {
        let path = self.dir.path().join("logs").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let mut file = fs::OpenOptions::new().create(true).append(true).open(path).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("logs").join(name)
    }

    /// Replaces a file with a gzip archive.
    fn compress(&self, name: &str, archive_name: &str) {
        let text = fs::read(self.path(name)).unwrap();
        fs::write(self.path(archive_name), gzip(&text)).unwrap();
        fs::remove_file(self.path(name)).unwrap();
    }

    /// Waits until the times of new files, which lag behind the clock, are later than the current time.
    fn wait_for_file_clock(&self) {
        let now = SystemTime::now();
        while tempfile::tempfile_in(self.dir.path()).unwrap().metadata().unwrap().modified().unwrap() <= now {
            std::thread::yield_now();
        }
    }

    /// Runs rounds until rotated files are released, and returns the sorted bodies.
    fn bodies(&mut self, receiver: &mut FileLog) -> Vec<String> {
        let records = (0..15).flat_map(|_| self.round(receiver, ""));
        let mut bodies: Vec<String> = records.map(|record| record.trim_end_matches('|').to_owned()).collect();
        bodies.sort();
        bodies
    }

    fn start(&self, settings: &str) -> FileLog {
        let root = self.dir.path().display();
        let source = format!("include = [\"{root}/logs/**/*.log*\"]\n{settings}\noutput {{ }}");
        let mut arguments: Arguments = syntax::decode_str(&source, &Scope::new()).unwrap();
        let consumer = Consumer::new("to");
        consumer.fill(self.collected.clone());
        arguments.output.logs.push(consumer);
        FileLog::new(arguments, &Setup::detached("x", &self.dir.path().join("data"), Services::default()))
            .unwrap()
    }

    /// Runs a round, and returns the body and the attribute `key` of each record.
    fn round(&mut self, receiver: &mut FileLog, key: &str) -> Vec<String> {
        self.now += Duration::from_secs(2);
        receiver.poll_round(self.now);
        let mut records = Vec::new();
        for telemetry in self.collected.take() {
            for record in telemetry.log_records() {
                let body = record.body().unwrap();
                let value = record.attributes().get(key).unwrap_or_default();
                records.push(format!("{}|{}", body.to_text(), value.to_text()));
            }
        }
        records
    }
}

#[test]
fn partial_container_line_is_read_again_after_a_crash() {
    // The settings of Grafana's Kubernetes monitoring chart.
    let settings = "start_at = \"beginning\"\ninclude_file_name = false\ninclude_file_path = true\n\
                    operators = [{type = \"container\"}]";
    let (mut fixture, name) = (Fixture::new(), "shop_web_0a/app/0.log");
    fixture.append(name, "2026-01-02T03:04:05Z stdout F one\n");
    let mut receiver = fixture.start(settings);
    assert_eq!(fixture.round(&mut receiver, "log.iostream"), ["one|stdout"]);
    fixture.append(name, "2026-01-02T03:04:05Z stderr P tw\n");
    assert!(fixture.round(&mut receiver, "").is_empty());
    assert!(!receiver.save_positions());
    drop(receiver);
    fixture.append(name, "2026-01-02T03:04:05Z stderr F o\n");
    let mut receiver = fixture.start(settings);
    assert_eq!(fixture.round(&mut receiver, "log.iostream"), ["two|stderr"]);
    assert!(receiver.save_positions());
}

#[test]
fn operators_do_not_join_different_files_without_the_path_attribute() {
    let container = r#"{type = "container", add_metadata_from_filepath = false}"#;
    let recombine = r#"{type = "recombine", combine_field = "body", combine_with = "", is_last_entry = "body endsWith '2'"}"#;
    let cri_headers = ["2026-01-02T03:04:05Z stdout P ", "2026-01-02T03:04:05Z stdout F "];

    for (operator, headers) in [(container, cri_headers), (recombine, ["", ""])] {
        let mut fixture = Fixture::new();
        let mut receiver = fixture.start(&format!("start_at = \"beginning\"\noperators = [{operator}]"));

        let mut records = Vec::new();
        for (header, number) in headers.into_iter().zip(1..) {
            fixture.append("a.log", &format!("{header}a{number}\n"));
            fixture.append("b.log", &format!("{header}b{number}\n"));
            records.extend(fixture.round(&mut receiver, ""));
        }

        records.sort();
        assert_eq!(records, ["a1a2|", "b1b2|"], "{operator}");
    }
}

#[test]
fn character_that_the_runtime_has_split_is_restored() {
    let mut fixture = Fixture::new();
    let name = "shop_web_0a/app/0.log";
    fixture.append(name, "");
    let mut file = fs::OpenOptions::new().append(true).open(fixture.path(name)).unwrap();
    let mut receiver = fixture.start(CONTAINER);

    file.write_all(b"2026-01-02T03:04:05Z stdout P caf\xc3\n").unwrap();
    assert_eq!(fixture.round(&mut receiver, ""), NOTHING);
    file.write_all(b"2026-01-02T03:04:05Z stdout F \xa9 au lait\n").unwrap();
    assert_eq!(fixture.round(&mut receiver, ""), ["café au lait|"]);
}

#[test]
fn multiline_record_and_header_survive_a_crash() {
    let settings = r#"start_at = "beginning"
        force_flush_period = "1h"
        multiline { line_start_pattern = "^[A-Z]" }
        header {
            pattern = "^#"
            metadata_operators = [{type = "regex_parser", regex = "env=(?P<env>.*)"}]
        }"#;
    let mut fixture = Fixture::new();
    fixture.append("a.log", "#env=prod\nA\n# 1\n");
    let mut receiver = fixture.start(settings);
    assert!(fixture.round(&mut receiver, "env").is_empty());
    fixture.append("a.log", "B\n");
    assert_eq!(fixture.round(&mut receiver, "env"), ["A\n# 1|prod"]);
    drop(receiver);
    fixture.append("a.log", " 2\nC\n");
    let mut receiver = fixture.start(settings);
    assert_eq!(fixture.round(&mut receiver, "env"), ["B\n 2|prod"]);
}

#[test]
fn unterminated_line_is_flushed_before_the_file_is_deleted() {
    let mut fixture = Fixture::new();
    fixture.append("a.log", " a \n\nbcde");
    fixture.append("skipped.log", "x\n");
    let mut receiver = fixture.start(
        "start_at = \"beginning\"\ndelete_after_read = true\nmax_log_size = 3\nexclude = [\"**/x\", \"**/skip*\"]",
    );
    assert_eq!(fixture.round(&mut receiver, "log.file.name"), ["a|a.log"]);
    // The idle time starts at the first poll after the file was opened.
    let flushed = (0..3).map(|_| fixture.round(&mut receiver, "")).find(|records| !records.is_empty());
    assert_eq!(flushed.unwrap(), ["bcd|", "e|"]);
    let path = fixture.dir.path().join("logs/a.log");
    assert!(path.exists());
    assert!(fixture.round(&mut receiver, "").is_empty());
    assert!(!path.exists());
}

#[test]
fn ordering_criteria_select_the_first_files() {
    let mut fixture = Fixture::new();
    for name in ["a-9.log", "a-10.log", "b-1.log", "other.log"] {
        fixture.append(name, &format!("{name}\n"));
    }
    let mut receiver = fixture.start(
        r#"start_at = "beginning"
        ordering_criteria {
            regex = `-(?P<n>\d+)\.log$`
            group_by = `/(\w)-\d+\.log$`
            sort_by {
                sort_type = "numeric"
                regex_key = "n"
            }
        }"#,
    );
    let mut records = fixture.round(&mut receiver, "");
    records.sort();
    assert_eq!(records, ["a-10.log|", "b-1.log|"]);
}

#[test]
fn log_that_is_rotated_with_gzip_is_sent_once() {
    for is_stopped in [false, true] {
        let mut fixture = Fixture::new();
        fixture.append("app.log", "a\n");
        let mut receiver = fixture.start(AUTO_COMPRESSION);
        assert_eq!(fixture.bodies(&mut receiver), ["a"]);

        fixture.append("app.log", "b\n");
        fixture.compress("app.log", "app.log.1.gz");
        fixture.append("app.log", "c\n");
        if is_stopped {
            drop(receiver);
            receiver = fixture.start(AUTO_COMPRESSION);
        }
        assert_eq!(fixture.bodies(&mut receiver), ["b", "c"], "stopped: {is_stopped}");

        // The positions of existing archives do not expire.
        fs::rename(fixture.path("app.log.1.gz"), fixture.path("app.log.2.gz")).unwrap();
        fixture.compress("app.log", "app.log.1.gz");
        for _ in 0..3 {
            assert_eq!(fixture.bodies(&mut receiver), NOTHING, "stopped: {is_stopped}");
            fixture.now += Duration::from_secs(25 * 3600);
        }
        drop(receiver);
        let mut receiver = fixture.start(AUTO_COMPRESSION);
        assert_eq!(fixture.bodies(&mut receiver), NOTHING, "stopped: {is_stopped}");
    }
}

#[test]
fn slow_and_delayed_compression_repeats_nothing() {
    let mut fixture = Fixture::new();
    let text: String = (0..20_000).map(|number| format!("line {number}\n")).collect();
    fixture.append("app.log.1", &text);
    let mut receiver = fixture.start(AUTO_COMPRESSION);
    assert_eq!(fixture.bodies(&mut receiver).len(), 20_000);

    fs::rename(fixture.path("app.log.1"), fixture.path("app.log.2")).unwrap();
    let archive = gzip(text.as_bytes());
    for length in [archive.len() * 3 / 4, archive.len()] {
        fs::write(fixture.path("app.log.2.gz"), &archive[..length]).unwrap();
        assert_eq!(fixture.bodies(&mut receiver).len(), 0);
    }

    fs::remove_file(fixture.path("app.log.2")).unwrap();
    assert_eq!(fixture.bodies(&mut receiver).len(), 0);
}

#[test]
fn unread_archive_with_the_header_of_a_log_is_sent() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", "#header\n");
    fixture.append("old", "#header\nold\n");
    fixture.compress("old", "app.log.1.gz");

    let mut receiver = fixture.start(AUTO_COMPRESSION);

    assert_eq!(fixture.bodies(&mut receiver), ["#header", "#header", "old"]);
}

#[test]
fn archive_from_before_the_first_start_stays_skipped() {
    let settings = "compression = \"auto\"";
    let mut fixture = Fixture::new();
    fixture.append("old", "old\n");
    fixture.compress("old", "app.log.1.gz");
    fixture.wait_for_file_clock();
    let mut receiver = fixture.start(settings);
    assert_eq!(fixture.bodies(&mut receiver), NOTHING);

    fixture.wait_for_file_clock();
    fs::rename(fixture.path("app.log.1.gz"), fixture.path("app.log.2.gz")).unwrap();
    assert_eq!(fixture.bodies(&mut receiver), NOTHING);

    drop(receiver);
    fixture.append("new", "new\n");
    fixture.compress("new", "app.log.1.gz");
    let mut receiver = fixture.start(settings);
    assert_eq!(fixture.bodies(&mut receiver), ["new"]);
}

#[test]
fn archive_positions_in_their_own_directory_are_imported() {
    let settings = "start_at = \"beginning\"\ncompression = \"gzip\"";
    let mut fixture = Fixture::new();
    fixture.append("old", "a\nb\n");
    fixture.compress("old", "app.log.gz");

    // Release 1.0.0 has read the first line.
    let path = fixture.path("app.log.gz");
    let inode = platform::fs::stat(&path).unwrap().ino();
    let hash = xxhash_rust::xxh3::xxh3_64(b"a\nb\n");
    let setup = Setup::detached("x", &fixture.dir.path().join("data"), Services::default());
    let mut positions = Positions::open(&setup.data_path().join("compressed")).unwrap();
    positions.add(&format!("{}\n{}", path.display(), Labels::default()), &format!("{inode} 4 {hash:x} 2 9"));
    positions.save().unwrap();

    for expected in [&["b"][..], &[]] {
        let mut receiver = fixture.start(settings);
        assert_eq!(fixture.bodies(&mut receiver), expected);
    }
}

#[test]
fn start_at_end_applies_only_to_the_first_start() {
    for has_old_file in [true, false] {
        let mut fixture = Fixture::new();
        if has_old_file {
            fixture.append("old.log", "old\n");
        }
        let mut receiver = fixture.start("");
        assert_eq!(fixture.bodies(&mut receiver), NOTHING);
        drop(receiver);

        fixture.append("new.log", "new\n");
        let mut receiver = fixture.start("");
        assert_eq!(fixture.bodies(&mut receiver), ["new"]);
    }
}

#[test]
fn container_parts_are_joined_by_stream_and_keep_their_spaces() {
    let mut fixture = Fixture::new();
    for line in ["stdout P the order ", "stderr F disk is slow", "stdout P  ", "stdout F was paid "] {
        fixture.append("shop_web_0a/app/0.log", &format!("2026-01-02T03:04:05Z {line}\n"));
    }

    let mut receiver = fixture.start(CONTAINER);

    assert_eq!(fixture.bodies(&mut receiver), ["disk is slow", "the order  was paid"]);
}

#[test]
fn line_up_to_max_log_size_is_one_record() {
    let mut fixture = Fixture::new();
    fixture.append("a.log", &format!("{}\n{}\nz\n", "x".repeat(3_000_000), "y".repeat(5 << 20)));

    let mut receiver = fixture.start("start_at = \"beginning\"\nmax_log_size = \"4MiB\"");

    let lengths: Vec<usize> = fixture.bodies(&mut receiver).iter().map(String::len).collect();
    assert_eq!(lengths, [3_000_000, 1 << 20, 4 << 20, 1]);
}

#[test]
fn line_end_pattern_can_match_crlf() {
    let mut fixture = Fixture::new();
    fixture.append("a.log", "a\n 1\r\nb\r\n");

    let mut receiver = fixture.start("start_at = \"beginning\"\nmultiline { line_end_pattern = `\\r\\n` }");

    assert_eq!(fixture.bodies(&mut receiver), ["a\n 1", "b"]);
}

#[test]
fn start_at_end_reads_only_the_new_lines_of_a_file_that_was_too_old() {
    let settings = "start_at = \"end\"\nexclude_older_than = \"1h\"";
    let mut fixture = Fixture::new();
    for name in ["a.log", "b.log"] {
        fixture.append(name, &format!("old {name}\n"));
        let file = fs::OpenOptions::new().append(true).open(fixture.path(name)).unwrap();
        file.set_modified(SystemTime::now() - Duration::from_secs(7200)).unwrap();
    }

    let mut receiver = fixture.start(settings);
    assert_eq!(fixture.bodies(&mut receiver), NOTHING);
    fixture.append("a.log", "while running\n");
    assert_eq!(fixture.bodies(&mut receiver), ["while running"]);

    assert!(receiver.save_positions());
    drop(receiver);
    fixture.append("b.log", "while stopped\n");
    let mut receiver = fixture.start(settings);
    assert_eq!(fixture.bodies(&mut receiver), ["while stopped"]);
}
