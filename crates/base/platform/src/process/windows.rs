//! Process functions on Windows, which has no configurable limit on open handles.

use std::io;
use std::time::Duration;

use cpu_time::ProcessTime;

const ERROR_TOO_MANY_OPEN_FILES: i32 = 4;
const WSAEMFILE: i32 = 10024;
/// The page size on x86, x86-64 and arm64.
const PAGE_SIZE: u64 = 4096;

pub(super) fn open_files_limit() -> Option<u64> {
    None
}

pub(super) fn raise_open_files_limit() -> io::Result<()> {
    Ok(())
}

pub(super) fn is_open_files_error(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(ERROR_TOO_MANY_OPEN_FILES | WSAEMFILE))
}

pub(super) fn cpu_time() -> Option<Duration> {
    Some(ProcessTime::try_now().ok()?.as_duration())
}

pub(super) fn page_size() -> u64 {
    PAGE_SIZE
}
