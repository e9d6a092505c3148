//! Properties of the host.

/// Returns the size of the physical memory in bytes, regardless of container limits.
#[must_use]
pub fn total_memory() -> Option<u64> {
    crate::usage::total_memory()
}

/// Returns the host name, like Go's `os.Hostname`, or `None` if it is empty or not valid Unicode.
#[must_use]
pub fn name() -> Option<String> {
    system_name().filter(|name| !name.is_empty())
}

#[cfg(unix)]
fn system_name() -> Option<String> {
    rustix::system::uname().nodename().to_str().ok().map(str::to_owned)
}

#[cfg(windows)]
fn system_name() -> Option<String> {
    use winapi_util::sysinfo::{ComputerNameKind, get_computer_name};
    get_computer_name(ComputerNameKind::PhysicalDnsHostname).ok()?.into_string().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_memory_exceeds_resident_memory() {
        assert!(total_memory().unwrap() > crate::process::resident_bytes().unwrap());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn name_is_the_kernel_hostname() {
        let expected = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
        assert_eq!(name().unwrap_or_default(), expected.trim());
    }
}
