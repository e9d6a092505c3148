//! Table-driven metrics for sysfs directories whose files each hold one number.

use std::fmt::Display;

use component::exporter::{Kind, Page};

use super::super::host::Host;

/// A file name, the metric name suffix, and the scale factor.
pub type Attribute = (&'static str, &'static str, f64);

/// The value that a driver reports for a counter that it does not maintain.
const UNSUPPORTED_COUNTER: f64 = u64::MAX as f64;

/// Writes a metric for each attribute file that exists.
pub fn write_attributes(
    prefix: &str,
    (dir, attributes): (&str, &[Attribute]),
    labels: &[(&'static str, &str)],
    host: &mut Host,
    out: &mut Page,
) {
    for (file, name, scale) in attributes {
        match host.sys_number(&format!("{dir}/{file}")) {
            Ok(value) if value != UNSUPPORTED_COUNTER => {
                let help = format_args!("Value of the sysfs attribute {file}.");
                add(format!("{prefix}_{name}"), help, labels, value * scale, out);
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
    out.get_or_create(name, help, kind).add(labels, value);
}

/// Returns whether a name is `prefix` followed by a number, as in `st0`.
pub fn is_numbered(name: &str, prefix: &str) -> bool {
    name.strip_prefix(prefix).is_some_and(|number| number.parse::<u32>().is_ok())
}
