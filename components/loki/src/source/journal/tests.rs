//! Journals that systemd-journal-remote 252 wrote, before and after more entries came.

use std::io::Read as _;
use std::path::Path;

use component::Services;
use tokio::time::timeout;

use super::*;

const BEFORE: &[u8] = include_bytes!("test-1.gz");
const AFTER: &[u8] = include_bytes!("test-2.gz");

fn write(folder: &Path, packed: &[u8]) {
    let mut journal = Vec::new();
    flate2::read::GzDecoder::new(packed).read_to_end(&mut journal).unwrap();
    std::fs::write(folder.join("system.journal"), journal).unwrap();
}

fn log(folder: &Path, more: &str) -> JournalLog {
    source(folder, more).1
}

fn source(folder: &Path, more: &str) -> (Journal, JournalLog) {
    let text =
        format!("forward_to = []\nmax_age = \"1000000h\"\npath = {:?}\n{more}", folder.to_str().unwrap());
    let arguments: Arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
    let setup = Setup::detached("j", folder, Services::default());
    let mut journal = Journal::new(&arguments, &setup).unwrap();
    let log = journal.logs(&arguments, &mut Vec::new()).unwrap().remove(0).log;
    (journal, log)
}

/// Reads so many lines, and where to go on.
async fn read(log: &mut JournalLog, from: &Cursor, count: usize) -> (Vec<String>, Cursor) {
    let mut open = log.open(from).await.unwrap().unwrap();
    let (mut lines, mut mark) = (Vec::new(), Cursor::default());
    while lines.len() < count {
        let batch =
            timeout(Duration::from_secs(20), JournalLog::read(&mut open)).await.unwrap().unwrap().unwrap();
        lines.extend(batch.lines.iter().map(|line| format!("{} {}", batch.streams[line.stream], line.text)));
        mark = Cursor::marked(&batch.mark.unwrap());
    }
    (lines, mark)
}

#[tokio::test]
async fn entries_come_once_while_the_journal_grows_and_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), BEFORE);
    let mut all = log(folder.path(), "");
    let (lines, mark) = read(&mut all, &Cursor::default(), 40).await;
    assert_eq!((lines.len(), lines[3].as_str()), (40, r#"{job="j"} line 3."#));
    write(folder.path(), AFTER);
    let (lines, _) = read(&mut all, &mark, 22).await;
    assert_eq!(
        (lines.len(), lines[0].as_str(), lines[20].as_str()),
        (22, r#"{job="j"} line 40."#, "{job=\"j\"} two\nlines \u{fffd}")
    );
    assert_eq!(lines[21].len(), r#"{job="j"} "#.len() + 100_000);
}

#[tokio::test]
async fn fields_choose_entries_and_are_part_of_json() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), BEFORE);
    let matches = "matches = \"_SYSTEMD_UNIT=web.service PRIORITY=1 PRIORITY=3\"\nformat_as_json = true";
    let (lines, _) = read(&mut log(folder.path(), matches), &Cursor::default(), 10).await;
    assert_eq!(lines.len(), 10);
    let text = lines[1].split_once("} ").unwrap().1;
    let entry: serde_json::Value = serde_json::from_str(text).unwrap();
    assert_eq!((&entry["MESSAGE"], &entry["SYSLOG_IDENTIFIER"]), (&"line 3.".into(), &"web".into()));
}

#[tokio::test]
async fn a_file_of_a_newer_format_is_named_and_the_others_are_read() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), BEFORE);
    let mut newer = std::fs::read(folder.path().join("system.journal")).unwrap();
    newer[13] = 0x10;
    std::fs::write(folder.path().join("user.journal"), newer).unwrap();
    let (journal, mut all) = source(folder.path(), "");
    assert_eq!(read(&mut all, &Cursor::default(), 40).await.0.len(), 40);
    let [trouble] = &journal.troubles()[..] else { panic!("one file is left out") };
    assert!(trouble.contains("user.journal is of a newer format"), "{trouble}");
}

#[test]
fn entries_of_a_clock_that_was_ahead_are_named() {
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), BEFORE);
    let journal = sdjournal::Journal::open_dir(folder.path()).unwrap();
    assert!(reader::ahead(&journal, 0).unwrap().contains("ahead of the clock"));
    assert_eq!(reader::ahead(&journal, u64::MAX / 2), None);
}

#[tokio::test]
async fn what_can_not_be_read_is_told_with_its_remedy() {
    let folder = tempfile::tempdir().unwrap();
    let mut none = log(folder.path(), "");
    let mut open = none.open(&Cursor::default()).await.unwrap().unwrap();
    let error = JournalLog::read(&mut open).await.unwrap_err();
    assert!(error.contains("there is no journal") && error.contains("mounted"), "{error}");
    assert!(Matches::new("_PID").unwrap_err().contains("_SYSTEMD_UNIT=ssh.service"));
}

#[tokio::test]
async fn a_file_that_a_crash_has_damaged_does_not_stop_the_others() {
    /// Where the last entry of that journal is.
    const LAST: usize = 3_745_392;
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), BEFORE);
    let mut damaged = std::fs::read(folder.path().join("system.journal")).unwrap();
    damaged[24] ^= 1; // another file's ID
    damaged[LAST..].fill(0);
    std::fs::write(folder.path().join("system@1-2.journal~"), damaged).unwrap();
    assert_eq!(read(&mut log(folder.path(), ""), &Cursor::default(), 40).await.0.len(), 40);
}

#[tokio::test]
async fn entries_come_once_when_the_files_change() {
    let (folder, aside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    write(folder.path(), BEFORE);
    write(aside.path(), AFTER);
    let mut open = log(folder.path(), "").open(&Cursor::default()).await.unwrap().unwrap();
    let mut next = async || {
        timeout(Duration::from_secs(20), JournalLog::read(&mut open)).await.unwrap().unwrap().unwrap().lines
    };
    assert_eq!(next().await.len(), 40);
    std::fs::rename(aside.path().join("system.journal"), folder.path().join("system.journal")).unwrap();
    let lines = next().await;
    assert_eq!((lines.len(), lines[0].text.as_str()), (22, "line 40."));
}
