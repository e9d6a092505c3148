//! Functions for slash-separated paths. They do not access the file system.

use gotmpl::Value;

use super::Parameter::Typed;
use super::{Function, text};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["base", "osBase"], &[Typed], |a| text(base(&a.text(0)))),
    (&["dir", "osDir"], &[Typed], |a| text(clean(a.text(0).trim_end_matches(|char: char| char != '/')))),
    (&["clean", "osClean"], &[Typed], |a| text(clean(&a.text(0)))),
    (&["ext", "osExt"], &[Typed], |a| text(extension(&a.text(0)))),
    (&["isAbs", "osIsAbs"], &[Typed], |a| Ok(Value::Bool(a.text(0).starts_with('/')))),
];

fn base(path: &str) -> &str {
    if path.is_empty() { "." } else { path.rsplit('/').find(|part| !part.is_empty()).unwrap_or("/") }
}

fn extension(path: &str) -> &str {
    path.rfind(['.', '/']).map(|start| &path[start..]).filter(|end| end.starts_with('.')).unwrap_or_default()
}

fn clean(path: &str) -> String {
    let is_absolute = path.starts_with('/');
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." && (is_absolute || parts.last().is_some_and(|last| *last != "..")) {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    match (is_absolute, parts.is_empty()) {
        (true, _) => format!("/{}", parts.join("/")),
        (false, true) => ".".to_owned(),
        (false, false) => parts.join("/"),
    }
}
