//! Functions and constants related to the host: `constants`, `sys.env` and `file.path_join`.

use std::env::consts;

use super::Arguments;
use crate::eval::text;
use crate::value::{CallError, Object, Value};

/// `constants.{hostname, os, arch, version}`
pub(super) fn constants(version: &str) -> Object {
    let text = |text: &str| Value::String(text.into());
    Object::from_iter([
        ("arch", text(go_arch(consts::ARCH))),
        ("hostname", text(&platform::host::name().unwrap_or_default())),
        ("os", text(go_os(consts::OS))),
        ("version", text(&normalize_version(version))),
    ])
}

/// `1.2.3` and `v1.2.3` become `v1.2.3`, and an empty version becomes `v0.0.0`.
fn normalize_version(version: &str) -> String {
    match version.strip_prefix('v').unwrap_or(version) {
        "" => "v0.0.0".to_owned(),
        number => format!("v{number}"),
    }
}

fn go_os(os: &str) -> &str {
    match os {
        "macos" => "darwin",
        other => other,
    }
}

fn go_arch(arch: &str) -> &str {
    match arch {
        "x86_64" => "amd64",
        "x86" => "386",
        "aarch64" => "arm64",
        "powerpc64" if cfg!(target_endian = "little") => "ppc64le",
        "powerpc64" => "ppc64",
        "loongarch64" => "loong64",
        other => other,
    }
}

/// An environment variable; empty if it is not set.
pub(super) fn env(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let [name] = arguments.strings()?;
    Ok(text(variable(&name).unwrap_or_default().into_encoded_bytes()))
}

/// An environment variable, if it is set.
pub(crate) fn variable(name: &str) -> Option<std::ffi::OsString> {
    // Such names cannot be set, and looking them up may panic.
    let is_valid_name = !name.is_empty() && !name.contains(['=', '\0']);
    if is_valid_name { std::env::var_os(name) } else { None }
}

/// Joins the non-empty parts with `/`, and resolves `.` and `..` lexically.
pub(super) fn path_join(arguments: Arguments<'_>) -> Result<Value, CallError> {
    let parts = arguments.all_strings()?;
    let parts: Vec<&str> = parts.iter().map(String::as_str).filter(|part| !part.is_empty()).collect();
    let path = if parts.is_empty() { String::new() } else { clean_path(&parts.join("/")) };
    Ok(Value::String(path.into()))
}

fn clean_path(path: &str) -> String {
    let rooted = path.starts_with('/');
    let mut components: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." if components.last().is_some_and(|last| *last != "..") => {
                components.pop();
            }
            ".." if rooted => {}
            other => components.push(other),
        }
    }
    match (rooted, components.is_empty()) {
        (true, _) => format!("/{}", components.join("/")),
        (false, true) => ".".to_owned(),
        (false, false) => components.join("/"),
    }
}
