//! Process functions on Unix.

use std::io;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

/// `OPEN_MAX` on macOS. The hard limit there is usually infinite, which setrlimit(2) may reject as a soft
/// limit.
const MACOS_OPEN_MAX: u64 = 10_240;

pub(super) fn open_files_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

pub(super) fn raise_open_files_limit() -> io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let Some(current) = current else { return Ok(()) };
    let target = maximum.or(cfg!(target_os = "macos").then_some(MACOS_OPEN_MAX));
    if target.is_some_and(|target| target <= current) {
        return Ok(());
    }
    Ok(setrlimit(Resource::Nofile, Rlimit { current: target, maximum })?)
}

pub(super) fn is_open_files_error(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

pub(super) fn cpu_time() -> Option<Duration> {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?))
}

pub(super) fn page_size() -> u64 {
    rustix::param::page_size() as u64
}
