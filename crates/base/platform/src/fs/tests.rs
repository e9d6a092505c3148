//! Tests of the file functions. They apply to every platform unless they have a `cfg` attribute.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::ErrorKind;

use super::{
    DirBuilderExt as _, FileExt as _, OpenOptionsExt as _, entry_ino, fstat, mode, set_mode, space, stat,
    storage_full_error, sync_directory,
};

#[test]
fn identity_follows_a_renamed_file() {
    let directory = tempfile::tempdir().unwrap();
    let [log, rotated] = ["app.log", "app.log.1"].map(|name| directory.path().join(name));
    fs::write(&log, "line\n").unwrap();
    let file = File::open(&log).unwrap();
    fs::rename(&log, &rotated).unwrap();
    assert_eq!(stat(&log).unwrap_err().kind(), ErrorKind::NotFound);
    fs::write(&log, "").unwrap();

    let [open, old, new] = [fstat(&file), stat(&rotated), stat(&log)].map(Result::unwrap);
    assert_eq!((old.dev(), old.ino(), old.len()), (open.dev(), open.ino(), 5));
    assert_ne!(new.ino(), open.ino());
    assert!(stat(directory.path()).unwrap().is_dir());
}

#[test]
fn deleted_file_has_no_links() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("file");
    let file = File::create(&path).unwrap();
    assert_eq!(fstat(&file).unwrap().nlink(), 1);
    fs::remove_file(&path).unwrap();
    assert_eq!(fstat(&file).unwrap().nlink(), 0);
}

#[test]
fn directory_entry_has_the_inode_of_its_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = File::create(directory.path().join("file")).unwrap();
    let entry = fs::read_dir(directory.path()).unwrap().next().unwrap().unwrap();
    assert_eq!(entry_ino(&entry), Some(fstat(&file).unwrap().ino()));
}

#[test]
fn reads_and_writes_at_offsets() {
    let file = tempfile::tempfile().unwrap();
    file.write_all_at(b"world", 6).unwrap();
    file.write_all_at(b"hello ", 0).unwrap();
    let mut buffer = [0; 5];
    file.read_exact_at(&mut buffer, 4).unwrap();
    assert_eq!(&buffer, b"o wor");
    assert_eq!(file.read_at(&mut buffer, 11).unwrap(), 0);
    assert_eq!(file.read_exact_at(&mut buffer, 8).unwrap_err().kind(), ErrorKind::UnexpectedEof);
}

#[test]
fn permissions_apply_only_on_unix() {
    let root = tempfile::tempdir().unwrap();
    let [directory, file] = ["private", "private/file"].map(|name| root.path().join(name));
    DirBuilder::new().mode(0o700).create(&directory).unwrap();
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(&file).unwrap();
    assert_eq!(mode(&stat(&directory).unwrap()), cfg!(unix).then_some(0o700));
    assert_eq!(mode(&stat(&file).unwrap()), cfg!(unix).then_some(0o600));
    set_mode(&file, 0o640).unwrap();
    assert_eq!(mode(&stat(&file).unwrap()), cfg!(unix).then_some(0o640));
}

#[cfg(unix)]
#[test]
fn stat_follows_symbolic_links() {
    let directory = tempfile::tempdir().unwrap();
    let file = File::create(directory.path().join("file")).unwrap();
    let link = directory.path().join("link");
    super::symlink("file", &link).unwrap();
    assert_eq!(stat(&link).unwrap().ino(), fstat(&file).unwrap().ino());
}

#[test]
fn syncs_only_existing_directories() {
    let directory = tempfile::tempdir().unwrap();
    sync_directory(directory.path()).unwrap();
    assert_eq!(sync_directory(directory.path().join("missing")).is_err(), cfg!(unix));
}

#[test]
fn available_space_is_within_the_total() {
    let directory = tempfile::tempdir().unwrap();
    let volume = space(directory.path()).unwrap();
    assert!(volume.total > 0 && volume.available <= volume.total, "{volume:?}");
}

#[test]
fn storage_full_error_has_the_standard_kind() {
    assert_eq!(storage_full_error().kind(), ErrorKind::StorageFull);
}
