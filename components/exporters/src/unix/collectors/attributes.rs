//! Table-driven metrics for sysfs directories whose files each hold one number.

use std::fmt::Display;

use component::exporter::{Kind, Page};

use super::super::host::Host;

/// A file name, the metric name suffix, and the scale factor.
pub type Attribute = (&'static str, &'static str, f64);

/// The value that a driver reports for a counter that it does not maintain.
const NOT_KEPT: f64 = u64::MAX as f64;

/// Writes a metric for each attribute file that exists.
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
                let help = format_args!("Value of the sysfs attribute {file}.");
                add(format!("{prefix}_{name}"), help, labels, value * unit, out);
            }
            _ => {}
        }
    }
}

/// Adds a sample. The metric is a counter if its name ends in `_total`, and a gauge otherwise.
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

/// Returns whether a name is `word` followed by a number, as in `st0`.
pub fn is_numbered(name: &str, word: &str) -> bool {
    name.strip_prefix(word).is_some_and(|number| number.parse::<u32>().is_ok())
}
