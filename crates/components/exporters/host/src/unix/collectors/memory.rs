//! Collectors for memory, paging and pressure stall information.

use std::io;

use component::exporter::{Kind, Page};

use super::super::filter::Filter;
use super::super::host::{Host, number};
use super::super::key_value::KeyValueParser;

/// Converts `/proc/meminfo`: `Active(anon): 12 kB` becomes `node_memory_Active_anon_bytes`.
pub fn meminfo(parser: &mut KeyValueParser, host: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut metric = |name: &str, value: &str| {
        let unit = if value.ends_with(" kB") { "_bytes" } else { "" };
        Some(format!("node_memory_{}{unit}", name.replace('(', "_").replace(')', "")))
    };
    for (name, value) in parser.read(&host.proc_whole("meminfo")?, &mut metric) {
        let (value, unit) = value.strip_suffix(" kB").map_or((value, 1.0), |value| (value, 1024.0));
        out.gauge(name, "Field of /proc/meminfo.").add_unlabeled(number(value)? * unit);
    }
    Ok(())
}

/// Converts the fields of `/proc/vmstat` that pass the filter.
pub fn vmstat(
    fields: &mut Filter,
    parser: &mut KeyValueParser,
    host: &mut Host,
    out: &mut Page,
) -> io::Result<()> {
    let mut metric = |name: &str, _: &str| fields.matches(name).then(|| format!("node_vmstat_{name}"));
    for (name, value) in parser.read(&host.proc_table("vmstat")?, &mut metric) {
        out.family(name, "Field of /proc/vmstat.", Kind::Untyped).add_unlabeled(number(value)?);
    }
    Ok(())
}

/// Collects how long processes stalled on CPU, memory, I/O and IRQs. `full` means that all were stalled.
pub fn pressure(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut result = Err(io::ErrorKind::NotFound.into());
    for (resource, exposed_kinds) in
        [("cpu", "some"), ("io", "some full"), ("memory", "some full"), ("irq", "full")]
    {
        let Ok(text) = host.proc_whole(&["pressure/", resource].concat()) else { continue };
        for line in text.lines() {
            let (Some((kind, _)), Some((_, total))) = (line.split_once(' '), line.rsplit_once('=')) else {
                continue;
            };
            if !exposed_kinds.contains(kind) {
                continue;
            }
            let (state, subject) =
                if kind == "full" { ("stalled", "all processes") } else { ("waiting", "some process") };
            let help = format_args!("Total time in seconds that {subject} waited for {resource}.");
            let name = format_args!("node_pressure_{resource}_{state}_seconds_total");
            out.counter(name, help).add_unlabeled(number(total)? / 1000.0 / 1000.0);
            result = Ok(());
        }
    }
    result
}
