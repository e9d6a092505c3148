//! Folders below `/sys` whose files hold a number each, shown by a table.

use std::fmt::Display;

use component::exporter::{Kind, Page};

use super::super::host::Host;

/// A file, the end of its metric's name, and what one of it is worth.
pub type Attribute = (&'static str, &'static str, f64);

/// What a driver has in place of a counter that it does not keep.
const NOT_KEPT: f64 = u64::MAX as f64;

/// Shows those of the files that the kernel has.
pub fn show(
    prefix: &str,
    (folder, attributes): (&str, &[Attribute]),
    labels: &[(&'static str, &str)],
    host: &mut Host,
    out: &mut Page,
) {
    for (file, name, unit) in attributes {
        match host.sys_number(&format!("{folder}/{file}")) {
            Ok(value) if value != NOT_KEPT => {
                let help = format_args!("What the kernel says in {file}.");
                add(format!("{prefix}_{name}"), help, labels, value * unit, out);
            }
            _ => {}
        }
    }
}

/// Adds a value to the family of that name, which is a counter if its name says so.
pub fn add(
    name: impl AsRef<str>,
    help: impl Display,
    labels: &[(&'static str, &str)],
    value: f64,
    out: &mut Page,
) {
    let kind = if name.as_ref().ends_with("_total") { Kind::Counter } else { Kind::Gauge };
    out.more(name, help, kind).add(labels, value);
}

/// Whether a name is a word and a number: `st0`.
pub fn is_numbered(name: &str, word: &str) -> bool {
    name.strip_prefix(word).is_some_and(|number| number.parse::<u32>().is_ok())
}
