//! Limits and resource usage of the current process.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod os;

use std::io;
use std::time::Duration;

/// Returns the soft limit on open files, or `None` if there is no limit.
#[must_use]
pub fn open_files_limit() -> Option<u64> {
    os::open_files_limit()
}

/// Raises the soft limit on open files to the hard limit. It has no effect on Windows.
///
/// # Errors
/// Fails if the operating system rejects the new limit.
pub fn raise_open_files_limit() -> io::Result<()> {
    os::raise_open_files_limit()
}

/// Returns whether an error means that the process or the system has too many open files or sockets.
#[must_use]
pub fn is_open_files_error(error: &io::Error) -> bool {
    os::is_open_files_error(error)
}

/// Returns the user and system CPU time of all threads.
#[must_use]
pub fn cpu_time() -> Option<Duration> {
    os::cpu_time()
}

/// Returns the resident set size in bytes, or the working set size on Windows.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    crate::usage::resident_bytes()
}

/// Returns the size of a memory page in bytes.
#[must_use]
pub fn page_size() -> u64 {
    os::page_size()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raising_never_lowers_the_limit() {
        let before = open_files_limit().unwrap_or(u64::MAX);
        raise_open_files_limit().unwrap();
        assert!(open_files_limit().unwrap_or(u64::MAX) >= before);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn raised_limit_is_the_hard_limit() {
        use rustix::process::{Resource, getrlimit};
        raise_open_files_limit().unwrap();
        assert_eq!(open_files_limit(), getrlimit(Resource::Nofile).maximum);
    }

    #[cfg(unix)]
    #[test]
    fn recognizes_open_files_errors() {
        use rustix::io::Errno;
        let errors = [Errno::MFILE, Errno::NFILE, Errno::NOENT];
        assert_eq!(errors.map(|errno| is_open_files_error(&errno.into())), [true, true, false]);
        assert!(!is_open_files_error(&io::Error::other("no error code")));
    }

    #[test]
    fn cpu_time_increases() {
        let start = cpu_time().unwrap();
        assert!((0..1_000_000).any(|_| cpu_time().unwrap() > start));
    }

    #[test]
    fn resident_memory_is_at_least_one_page() {
        assert!(page_size().is_power_of_two());
        assert!(resident_bytes().unwrap() >= page_size());
    }
}
