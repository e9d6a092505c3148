//! Converts and checks the file names of a repository, which Git stores as bytes.

use std::path::PathBuf;

/// Converts a name or path.
#[cfg(unix)]
pub(super) fn path_from_bytes(bytes: &[u8]) -> PathBuf {
    use std::os::unix::ffi::OsStrExt as _;
    std::ffi::OsStr::from_bytes(bytes).into()
}

/// Converts a name or path. Invalid UTF-8 is replaced.
#[cfg(not(unix))]
pub(super) fn path_from_bytes(bytes: &[u8]) -> PathBuf {
    String::from_utf8_lossy(bytes).into_owned().into()
}

/// Whether a lowercase name denotes an ordinary entry of its directory, other than `.git`.
pub(super) fn is_safe_name(name: &str, is_windows: bool) -> bool {
    let is_special = name.contains(['/', '\0']) || ["", ".", "..", ".git"].contains(&name);
    !(is_special || (is_windows && is_special_on_windows(name)))
}

/// Detects separators, drives, aliases of other names, and devices
/// (<https://learn.microsoft.com/windows/win32/fileio/naming-a-file>).
fn is_special_on_windows(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).trim_end();
    let is_device = matches!(stem, "aux" | "con" | "nul" | "prn")
        || matches!(stem.as_bytes(), [b'c', b'o', b'm', b'1'..=b'9'] | [b'l', b'p', b't', b'1'..=b'9']);
    is_device || name.contains(['\\', ':']) || name.ends_with(['.', ' ']) || name == "git~1"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_rejects_more_names_than_unix() {
        for name in ["..\\a", "c:a", ".git.", ".. ", "git~1", "nul", "com1.alloy"] {
            assert!(is_safe_name(name, false) && !is_safe_name(name, true), "{name}");
        }
        for is_windows in [false, true] {
            assert!(is_safe_name("common.alloy", is_windows));
            assert!(!is_safe_name("..", is_windows));
        }
    }
}
