//! Tests with journals written by systemd-journal-remote 252, before and after entries were appended.

use std::io::Read as _;
use std::path::Path;

use component::Services;
use tokio::time::timeout;

use super::fixture::{Compression, Fixture};
use super::format::JournalFile;
use super::*;

const BEFORE: &[u8] = include_bytes!("test-1.gz");
const AFTER: &[u8] = include_bytes!("test-2.gz");

fn write(dir: &Path, compressed: &[u8]) {
    let mut journal = Vec::new();
    flate2::read::GzDecoder::new(compressed).read_to_end(&mut journal).unwrap();
    std::fs::write(dir.join("system.journal"), journal).unwrap();
}

fn log(dir: &Path, extra_arguments: &str) -> JournalLog {
    source(dir, extra_arguments).1
}

fn source(dir: &Path, extra_arguments: &str) -> (Journal, JournalLog) {
    let text = format!(
        "forward_to = []\nmax_age = \"1000000h\"\npath = {:?}\n{extra_arguments}",
        dir.to_str().unwrap()
    );
    let arguments: Arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
    let setup = Setup::detached("j", dir, Services::default());
    let mut journal = Journal::new(&arguments, &setup).unwrap();
    let log = journal.logs(&arguments, &mut Vec::new()).unwrap().remove(0).log;
    (journal, log)
}

/// Reads `count` lines, and returns them with the position after them.
async fn read(log: &mut JournalLog, from: &Cursor, count: usize) -> (Vec<String>, Cursor) {
    let mut open = log.open(from).await.unwrap().unwrap();
    let (mut lines, mut cursor) = (Vec::new(), Cursor::default());
    while lines.len() < count {
        let batch =
            timeout(Duration::from_secs(20), JournalLog::read(&mut open)).await.unwrap().unwrap().unwrap();
        lines.extend(batch.lines.iter().map(|line| format!("{} {}", batch.streams[line.stream], line.text)));
        cursor = Cursor::from_token(&batch.token.unwrap());
    }
    (lines, cursor)
}

#[tokio::test]
async fn entries_arrive_once_across_growth_and_restart() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), BEFORE);
    let mut journal_log = log(dir.path(), "");
    let (lines, cursor) = read(&mut journal_log, &Cursor::default(), 40).await;
    assert_eq!((lines.len(), lines[3].as_str()), (40, r#"{job="j"} line 3."#));
    write(dir.path(), AFTER);
    let (lines, _) = read(&mut journal_log, &cursor, 22).await;
    assert_eq!(
        (lines.len(), lines[0].as_str(), lines[20].as_str()),
        (22, r#"{job="j"} line 40."#, "{job=\"j\"} two\nlines \u{fffd}")
    );
    assert_eq!(lines[21].len(), r#"{job="j"} "#.len() + 100_000);
}

#[tokio::test]
async fn configured_job_label_overrides_the_component_id() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), BEFORE);
    for (labels, expected) in [
        (r#"labels = {job = "systemd-journal"}"#, r#"{job="systemd-journal"} line 3."#),
        (r#"labels = {a = "b"}"#, r#"{a="b", job="j"} line 3."#),
    ] {
        let (lines, _) = read(&mut log(dir.path(), labels), &Cursor::default(), 40).await;
        assert_eq!(lines[3], expected);
    }
}

#[tokio::test]
async fn matches_filter_entries_and_json_includes_fields() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), BEFORE);
    let matches = "matches = \"_SYSTEMD_UNIT=web.service PRIORITY=1 PRIORITY=3\"\nformat_as_json = true";
    let (lines, _) = read(&mut log(dir.path(), matches), &Cursor::default(), 10).await;
    assert_eq!(lines.len(), 10);
    let text = lines[1].split_once("} ").unwrap().1;
    let entry: serde_json::Value = serde_json::from_str(text).unwrap();
    assert_eq!((&entry["MESSAGE"], &entry["SYSLOG_IDENTIFIER"]), (&"line 3.".into(), &"web".into()));
}

#[tokio::test]
async fn newer_format_file_is_reported_and_others_are_read() {
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), BEFORE);
    let mut newer = std::fs::read(dir.path().join("system.journal")).unwrap();
    newer[13] = 0x10;
    std::fs::write(dir.path().join("user.journal"), newer).unwrap();
    let (journal, mut journal_log) = source(dir.path(), "");
    assert_eq!(read(&mut journal_log, &Cursor::default(), 40).await.0.len(), 40);
    let [problem] = &journal.problems()[..] else { panic!("expected one skipped file") };
    assert!(problem.contains("user.journal has a newer format"), "{problem}");
}

#[tokio::test]
async fn errors_include_a_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let mut empty_log = log(dir.path(), "");
    let mut open = empty_log.open(&Cursor::default()).await.unwrap().unwrap();
    let error = JournalLog::read(&mut open).await.unwrap_err().message;
    assert!(error.contains("no journal found") && error.contains("mounted"), "{error}");
    assert!(Matches::new("_PID").unwrap_err().contains("_SYSTEMD_UNIT=ssh.service"));
}

#[tokio::test]
async fn corrupt_file_does_not_block_other_files() {
    /// The offset of that journal's last entry.
    const LAST_ENTRY_OFFSET: usize = 3_745_392;
    let dir = tempfile::tempdir().unwrap();
    write(dir.path(), BEFORE);
    let mut corrupted = std::fs::read(dir.path().join("system.journal")).unwrap();
    corrupted[24] ^= 1; // another file's ID
    corrupted[LAST_ENTRY_OFFSET..].fill(0);
    std::fs::write(dir.path().join("system@1-2.journal~"), corrupted).unwrap();
    assert_eq!(read(&mut log(dir.path(), ""), &Cursor::default(), 40).await.0.len(), 40);
}

#[tokio::test]
async fn entries_arrive_once_when_files_are_replaced() {
    let (dir, staging) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    write(dir.path(), BEFORE);
    write(staging.path(), AFTER);
    let mut open = log(dir.path(), "").open(&Cursor::default()).await.unwrap().unwrap();
    let mut next = async || {
        timeout(Duration::from_secs(20), JournalLog::read(&mut open)).await.unwrap().unwrap().unwrap().lines
    };
    assert_eq!(next().await.len(), 40);
    std::fs::rename(staging.path().join("system.journal"), dir.path().join("system.journal")).unwrap();
    let lines = next().await;
    assert_eq!((lines.len(), lines[0].text.as_str()), (22, "line 40."));
}

/// Reads `count` messages from an open journal, and returns them with the position after them.
async fn messages(open: &mut <JournalLog as RemoteLog>::Open, count: usize) -> (Vec<String>, Cursor) {
    let (mut messages, mut cursor) = (Vec::new(), Cursor::default());
    while messages.len() < count {
        let batch = timeout(Duration::from_secs(20), JournalLog::read(open)).await.unwrap().unwrap().unwrap();
        messages.extend(batch.lines.into_iter().map(|line| line.text));
        cursor = Cursor::from_token(&batch.token.unwrap());
    }
    (messages, cursor)
}

async fn open(directory: &Path, from: &Cursor) -> <JournalLog as RemoteLog>::Open {
    log(directory, "").open(from).await.unwrap().unwrap()
}

#[cfg(unix)]
#[tokio::test]
async fn linked_directories_and_files_are_read_once() {
    let [directory, machine, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let link = |target: &Path, name: &str| std::os::unix::fs::symlink(target, directory.path().join(name));
    let mut guest = Fixture::new(1);
    guest.add(-2, "guest").write(machine.path(), "system.journal");
    Fixture::new(2).add(-1, "linked file").write(other.path(), "system.journal");
    link(machine.path(), &"a".repeat(32)).unwrap();
    link(machine.path(), &"b".repeat(32)).unwrap();
    link(&other.path().join("missing"), &"c".repeat(32)).unwrap();
    link(&other.path().join("system.journal"), "other.journal").unwrap();

    let mut running = open(directory.path(), &Cursor::default()).await;
    assert_eq!(messages(&mut running, 2).await.0, ["guest", "linked file"]);

    guest.add(0, "later").write(machine.path(), "system.journal");
    assert_eq!(messages(&mut running, 1).await.0, ["later"]);
}

#[tokio::test]
async fn an_entry_from_the_future_does_not_hide_later_entries() {
    let directory = tempfile::tempdir().unwrap();
    Fixture::new(1).add(3600, "future").write(directory.path(), "system@1.journal");
    let mut running = open(directory.path(), &Cursor::default()).await;
    assert_eq!(messages(&mut running, 1).await.0, ["future"]);
    let mut present = Fixture::new(2);
    present.add(0, "a").write(directory.path(), "system.journal");
    let (read, cursor) = messages(&mut running, 1).await;
    assert_eq!(read, ["a"]);
    present.add(-600, "the clock was set back").add(0, "b").write(directory.path(), "system.journal");
    let mut restarted = open(directory.path(), &cursor).await;
    for open in [&mut running, &mut restarted] {
        assert_eq!(messages(open, 2).await.0, ["the clock was set back", "b"]);
    }
}

#[tokio::test]
async fn max_age_applies_to_archives_but_not_new_active_files() {
    let directory = tempfile::tempdir().unwrap();
    let day = 24 * 3600;
    Fixture::new(1).add(-day, "too old").add(0, "a").write(directory.path(), "system@1.journal");
    let (mut journal, _) = source(directory.path(), "");
    let text = format!("forward_to = []\npath = {:?}", directory.path());
    let arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
    let mut log = journal.logs(&arguments, &mut Vec::new()).unwrap().remove(0).log;
    let (read, cursor) = messages(&mut log.open(&Cursor::default()).await.unwrap().unwrap(), 1).await;
    assert_eq!(read, ["a"]);
    Fixture { is_archived: true, ..Fixture::new(2) }
        .add(-2 * day, "restored")
        .write(directory.path(), "a@2.journal");
    Fixture::new(3).add(-day, "behind").write(directory.path(), "system.journal");
    assert_eq!(messages(&mut log.open(&cursor).await.unwrap().unwrap(), 1).await.0, ["behind"]);
}

#[tokio::test]
async fn single_entry_cursor_resumes_after_that_entry() {
    let directory = tempfile::tempdir().unwrap();
    let mut earlier = Fixture::new(1);
    earlier.add(-30, "a").add(-10, "c").add(3600, "future").write(directory.path(), "system@1.journal");
    Fixture::new(2).add(-20, "b").add(-5, "d").write(directory.path(), "system.journal");
    let hex = |number: u64| format!("{:016x}", number.swap_bytes());
    let id = "01".repeat(16);
    for (seqnum, expected) in [(2, ["d", "future"]), (3, ["b", "d"])] {
        let time = earlier.entries[seqnum as usize - 1].0;
        let stored = format!("SJ1:04{id}{}{}{}", hex(0), hex(seqnum), hex(time));
        for cursor in [stored, format!("s={id};i={seqnum:x};b={id};m=1;t={time:x};x=0")] {
            let mut open = open(directory.path(), &Cursor::from_token(&cursor)).await;
            assert_eq!(messages(&mut open, 2).await.0, expected, "{cursor}");
        }
    }
}

#[tokio::test]
async fn compressed_fields_are_read() {
    let long = "trace ".repeat(200);
    for compression in [Compression::Xz, Compression::Lz4, Compression::Zstd] {
        let directory = tempfile::tempdir().unwrap();
        Fixture { compression, ..Fixture::new(1) }.add(0, &long).write(directory.path(), "system.journal");
        let mut open = open(directory.path(), &Cursor::default()).await;
        assert_eq!(messages(&mut open, 1).await.0, [long.as_str()], "{compression:?}");
    }
}

#[tokio::test]
async fn entries_are_not_repeated_when_the_volatile_journal_is_flushed() {
    let (volatile, persistent) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut file = Fixture::new(1);
    file.add(0, "a").add(0, "b").write(volatile.path(), "system.journal");
    let (_, mut log) = source(volatile.path(), "");
    Arc::get_mut(&mut log.0).unwrap().dirs.push(persistent.path().to_owned());
    let mut open = log.open(&Cursor::default()).await.unwrap().unwrap();
    assert_eq!(messages(&mut open, 2).await.0, ["a", "b"]);
    file.id = 2;
    file.add(0, "c").write(persistent.path(), "system.journal");
    assert_eq!(messages(&mut open, 1).await.0, ["c"]);
}

#[tokio::test]
async fn partial_copy_is_read_and_resumes_when_complete() {
    let mut journal_bytes = Vec::new();
    flate2::read::GzDecoder::new(BEFORE).read_to_end(&mut journal_bytes).unwrap();
    let cut = memchr::memmem::find(&journal_bytes, b"line 20.").unwrap();
    // The states are online and archived.
    for (state, name) in [(1, "system.journal"), (2, "system@1.journal"), (1, "system@1.journal~")] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(name);
        journal_bytes[16] = state;
        std::fs::write(&path, &journal_bytes[..cut]).unwrap();
        let (journal, mut log) = source(directory.path(), "");
        let mut running = log.open(&Cursor::default()).await.unwrap().unwrap();
        let (first, cursor) = messages(&mut running, 20).await;
        assert_eq!(first.len(), 20, "{name}");
        assert_eq!(journal.errors.with_label_values(&["unreadable"]).get(), 0, "{name}");
        let mut copy = std::fs::File::options().append(true).open(&path).unwrap();
        std::io::Write::write_all(&mut copy, &journal_bytes[cut..]).unwrap();
        let mut restarted = open(directory.path(), &cursor).await;
        for open in [&mut running, &mut restarted] {
            let (rest, _) = messages(open, 20).await;
            assert_eq!((rest.len(), rest[0].as_str()), (20, "line 20."), "{name}");
        }
    }
}

proptest::proptest! {
    #[test]
    fn corruption_does_not_panic_or_hang(
        changes in proptest::collection::vec((0_usize..4096, proptest::num::u8::ANY), 1..20),
        compression in proptest::sample::select(vec![Compression::None, Compression::Lz4, Compression::Zstd]),
    ) {
        let mut fixture = Fixture { compression, ..Fixture::new(1) };
        let mut bytes = fixture.add(0, "a").add(0, "b").add(0, "c").bytes();
        let length = bytes.len();
        changes.into_iter().for_each(|(at, byte)| bytes[at % length] = byte);
        let stored = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(stored.path(), bytes).unwrap();
        if let Ok(mut file) = JournalFile::open(stored.path()) {
            proptest::prop_assert!(file.partition_point(|stamp| stamp.seqnum > 1) <= file.header.entries);
            let mut index = 0;
            while let Ok(Some(offset)) = file.offset(index) {
                if let Ok(record) = file.record(offset) {
                    proptest::prop_assert!(file.fields(&record).iter().count() < length);
                }
                index += 1;
            }
        }
    }
}
