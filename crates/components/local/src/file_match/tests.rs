//! Tests of searches, and of the offsets of files that `ignore_older_than` has hidden.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::time::SystemTime;

use tempfile::TempDir;

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

/// A component whose pattern matches one file. The file has four bytes, and a search has ignored it.
struct HiddenFile {
    dir: TempDir,
    path: PathBuf,
    arguments: Arguments,
    state: SearchState,
    now: Instant,
}

impl HiddenFile {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.log");
        let arguments = Arguments {
            path_targets: vec![Target([("__path__", path.to_str().unwrap())].into_iter().collect())],
            sync_period: Duration::from_secs(600),
            ignore_older_than: HOUR,
        };
        let state = SearchState::new(&dir.path().join("data"));
        let mut file = Self { dir, path, arguments, state, now: Instant::now() };

        file.append("old\n");
        file.make_old();
        assert!(file.search().is_empty());
        file
    }

    fn append(&self, text: &str) {
        let mut file = OpenOptions::new().create(true).append(true).open(&self.path).unwrap();
        file.write_all(text.as_bytes()).unwrap();
    }

    fn make_old(&self) {
        let file = OpenOptions::new().write(true).open(&self.path).unwrap();
        file.set_modified(SystemTime::now() - 2 * HOUR).unwrap();
    }

    fn restart(&mut self) {
        self.state = SearchState::new(&self.dir.path().join("data"));
    }

    /// Runs the next search, and returns the offset in each target.
    fn search(&mut self) -> Vec<Option<u64>> {
        self.now += self.arguments.sync_period;
        let targets = find(&self.arguments, &self.state, self.now).targets.unwrap();

        let offset = |Target(labels): &Target| Some(labels.get(IGNORED_BYTES_LABEL)?.parse().unwrap());
        targets.to_vec().iter().map(offset).collect()
    }
}

#[test]
fn file_that_was_too_old_is_exported_with_its_earlier_size_for_a_while() {
    let mut file = HiddenFile::new();

    file.append("new\n");
    assert_eq!(file.search(), [Some(4)]);
    assert_eq!(file.search(), [None]);

    file.restart();
    assert_eq!(file.search(), [None]);
}

#[test]
fn write_during_a_downtime_is_new() {
    let mut file = HiddenFile::new();

    file.restart();
    file.append("new\n");
    assert_eq!(file.search(), [Some(4)]);

    // The reader may not have stored a position yet.
    file.restart();
    assert_eq!(file.search(), [Some(4)]);
}

#[test]
fn write_that_is_too_old_after_a_downtime_stays_new() {
    let mut file = HiddenFile::new();

    file.restart();
    file.append("new\n");
    file.make_old();
    assert!(file.search().is_empty());

    file.append("newer\n");
    assert_eq!(file.search(), [Some(4)]);
}

#[test]
fn file_that_is_ignored_again_is_exported_with_its_later_size() {
    let mut file = HiddenFile::new();
    file.arguments.sync_period = Duration::from_secs(1);

    file.append("new\n");
    assert_eq!(file.search(), [Some(4)]);

    file.make_old();
    assert!(file.search().is_empty());

    file.restart();
    file.append("newer\n");
    assert_eq!(file.search(), [Some(8)]);
}

#[test]
fn replaced_file_has_no_old_content() {
    let mut file = HiddenFile::new();

    file.restart();
    fs::rename(&file.path, file.path.with_extension("1")).unwrap();
    file.append("longer than the old file\n");

    assert_eq!(file.search(), [Some(0)]);
}

#[test]
fn copied_volume_keeps_the_old_content() {
    let mut file = HiddenFile::new();
    let original = file.path.with_extension("1");

    file.restart();
    fs::rename(&file.path, &original).unwrap();
    fs::copy(&original, &file.path).unwrap();
    file.make_old();
    assert!(file.search().is_empty());

    file.append("new\n");
    assert_eq!(file.search(), [Some(4)]);
}

#[test]
fn deleted_files_of_earlier_runs_make_room_for_new_ones() {
    let mut file = HiddenFile::new();
    let data_path = file.dir.path().join("full");

    let mut positions = tail::Positions::open(&data_path).unwrap();
    for number in 0..100_000 {
        positions.add(&format!("/deleted/{number}.log"), "1 0 4");
    }
    positions.save().unwrap();

    file.state = SearchState::new(&data_path);
    assert!(file.search().is_empty());
    assert!(file.search().is_empty());

    file.append("new\n");
    assert_eq!(file.search(), [Some(4)]);
}

#[test]
fn file_that_is_truncated_and_grows_past_its_size_has_no_old_content() {
    let mut file = HiddenFile::new();

    fs::write(&file.path, "longer than the old file\n").unwrap();
    assert_eq!(file.search(), [Some(0)]);
}

#[test]
fn file_beyond_the_limit_is_read_from_its_start() {
    let mut file = HiddenFile::new();
    let data_path = file.dir.path().join("full");

    let mut positions = tail::Positions::open(&data_path).unwrap();
    for number in 0..100_000 {
        positions.add(&format!("/other/{number}.log"), "1 0 4");
    }
    positions.save().unwrap();

    file.state = SearchState::new(&data_path);
    assert!(file.search().is_empty());

    file.append("new\n");
    assert_eq!(file.search(), [Some(0)]);
}

#[test]
fn size_that_was_stored_without_a_bookmark_still_applies() {
    let mut file = HiddenFile::new();

    let mut positions = tail::Positions::open(&file.dir.path().join("data")).unwrap();
    let (slot, entry) = positions.iter().next().unwrap();
    let released_fields: Vec<&str> = entry.value.split(' ').take(3).collect();
    let released_value = released_fields.join(" ");
    positions.set(slot, &released_value);
    positions.save().unwrap();

    file.restart();
    file.append("new\n");
    assert_eq!(file.search(), [Some(4)]);
}

#[test]
fn truncated_file_has_no_old_content_after_it_has_grown() {
    let mut file = HiddenFile::new();

    fs::write(&file.path, "a\n").unwrap();
    assert_eq!(file.search(), [Some(0)]);

    file.restart();
    file.append("longer than the old file\n");
    assert_eq!(file.search(), [Some(0)]);
}

#[test]
fn offset_outlasts_a_missing_pattern_for_a_day() {
    for (absence, expected) in [(HOUR, Some(4)), (25 * HOUR, None)] {
        let mut file = HiddenFile::new();
        let path_targets = std::mem::take(&mut file.arguments.path_targets);

        file.restart();
        file.append("new\n");
        assert!(file.search().is_empty());

        file.now += absence;
        assert!(file.search().is_empty());

        file.arguments.path_targets = path_targets;
        assert_eq!(file.search(), [expected]);
    }
}

#[test]
fn unusable_storage_is_a_warning_only_with_ignore_older_than() {
    let mut file = HiddenFile::new();
    let positions = file.dir.path().join("data/positions.v1");

    file.restart();
    file.append("new\n");
    fs::remove_file(&positions).unwrap();
    fs::create_dir(&positions).unwrap();

    for (max_age, has_warning) in [(HOUR, true), (Duration::ZERO, false)] {
        file.arguments.ignore_older_than = max_age;
        let result = find(&file.arguments, &file.state, file.now);

        assert_eq!(result.warning.starts_with("failed to store"), has_warning);
        assert_eq!(result.targets.unwrap().to_vec().len(), 1);
    }

    file.arguments.ignore_older_than = HOUR;
    fs::remove_file(&file.path).unwrap();
    assert!(find(&file.arguments, &file.state, file.now).warning.contains("; no files match"));
}

#[test]
fn invalid_pattern_does_not_affect_other_patterns() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("a.log"), "").unwrap();
    let pattern = |path: String| Target([("__path__", &*path), ("app", "a")].into_iter().collect());
    let good = format!("{}/*.log", dir.path().display());
    let unmatched_patterns = format!("{}/*.txt", dir.path().display());
    let arguments = Arguments {
        path_targets: vec![pattern("/x/{".to_owned()), pattern(good), pattern(unmatched_patterns.clone())],
        sync_period: Duration::from_secs(1),
        ignore_older_than: Duration::ZERO,
    };
    let result = find(&arguments, &SearchState::new(&dir.path().join("data")), Instant::now());
    assert_eq!((result.failures.len(), result.warning), (1, format!("no files match {unmatched_patterns}")));
    let [Target(labels)] = &result.targets.unwrap().to_vec()[..] else { panic!("expected one file") };
    assert!(labels.get("__path__").unwrap().ends_with("/a.log") && labels.get("app") == Some("a"));
}
