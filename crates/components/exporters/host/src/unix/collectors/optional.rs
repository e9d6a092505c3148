//! Collectors that are off by default, mostly because they produce many series.

use std::io;

use component::exporter::{Kind, Page};

use super::super::arguments::Sysctl;
use super::super::host::{Host, invalid_data, number};
use super::attributes::{Attribute, add, is_numbered, write_attributes};

/// Converts `/proc/interrupts`, which has one column per CPU: `9: 12 0 IO-APIC 9-fasteoi acpi` or `NMI: 47 50
/// Non-maskable interrupts`.
pub fn interrupts(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc("interrupts")?;
    let cpus = text.lines().next().unwrap_or_default().split_whitespace().count();
    let family = out.counter("node_interrupts_total", "Total number of interrupts handled per CPU.");
    for (kind, rest) in text.lines().filter_map(|line| line.trim_start().split_once(':')) {
        let words: Vec<&str> = rest.split_whitespace().collect();
        // Skip the lines that hold only one total for all CPUs.
        let Some((counts, description @ [first, devices @ ..])) = words.split_at_checked(cpus) else {
            continue;
        };
        let (info, devices) = match kind.parse::<u32>() {
            Ok(_) => ((*first).to_owned(), devices.join(" ")),
            Err(_) => (description.join(" "), String::new()),
        };
        for (cpu, count) in counts.iter().enumerate() {
            let labels = [("cpu", &*cpu.to_string()), ("type", kind), ("info", &info), ("devices", &devices)];
            family.add(&labels, number(count)?);
        }
    }
    Ok(())
}

pub fn softirqs(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc("softirqs")?;
    let family =
        out.counter("node_softirqs_functions_total", "Total number of soft interrupts handled per CPU.");
    for (kind, counts) in text.lines().filter_map(|line| line.trim_start().split_once(':')) {
        for (cpu, count) in counts.split_whitespace().enumerate() {
            family.add(&[("cpu", &cpu.to_string()), ("type", kind)], number(count)?);
        }
    }
    Ok(())
}

/// Converts lines such as `Node 0, zone DMA 1 0 1`, which count the free blocks of 1, 2, 4 … pages.
pub fn buddyinfo(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let text = host.proc("buddyinfo")?;
    let family = out.gauge("node_buddyinfo_blocks", "Number of free memory blocks by order.");
    for line in text.lines() {
        let [_, node, _, zone, ref counts @ ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            continue;
        };
        for (size, count) in counts.iter().enumerate() {
            let labels = [("node", node.trim_end_matches(',')), ("zone", zone), ("size", &size.to_string())];
            family.add(&labels, number(count)?);
        }
    }
    Ok(())
}

pub fn cgroups(host: &mut Host, out: &mut Page) -> io::Result<()> {
    for line in host.proc("cgroups")?.lines().skip(1) {
        let [name, _, groups, enabled] = line.split_whitespace().collect::<Vec<_>>()[..] else { continue };
        let labels = [("subsys_name", name)];
        add(
            "node_cgroups_cgroups",
            "Number of cgroups that use the controller.",
            &labels,
            number(groups)?,
            out,
        );
        add("node_cgroups_enabled", "Whether the controller is enabled.", &labels, number(enabled)?, out);
    }
    Ok(())
}

/// Collects kernel samepage merging statistics (<https://docs.kernel.org/admin-guide/mm/ksm.html>).
pub fn ksmd(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const FILES: [Attribute; 9] = [
        ("full_scans", "full_scans_total", 1.0),
        ("merge_across_nodes", "merge_across_nodes", 1.0),
        ("pages_shared", "pages_shared", 1.0),
        ("pages_sharing", "pages_sharing", 1.0),
        ("pages_to_scan", "pages_to_scan", 1.0),
        ("pages_unshared", "pages_unshared", 1.0),
        ("pages_volatile", "pages_volatile", 1.0),
        ("run", "run", 1.0),
        ("sleep_millisecs", "sleep_seconds", 1e-3),
    ];
    host.sys_names("kernel/mm/ksm")?;
    write_attributes("node_ksmd", ("kernel/mm/ksm", &FILES), &[], host, out);
    Ok(())
}

/// Converts each NUMA node's `meminfo` (`Node 0 Active(anon): 12 kB`) and `numastat` (`numa_hit 12`).
pub fn meminfo_numa(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const NODES: &str = "devices/system/node";
    const HELP: &str = "Memory statistic of a NUMA node.";
    for dir in host.sys_names(NODES).unwrap_or_default().iter().filter(|name| is_numbered(name, "node")) {
        let labels = [("node", &dir["node".len()..])];
        for line in host.sys(&format!("{NODES}/{dir}/meminfo"))?.lines() {
            let [_, _, name, value, ref unit @ ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
                continue;
            };
            let name = name.replace('(', "_").replace([')', ':'], "");
            let value = number(value)? * if unit.is_empty() { 1.0 } else { 1024.0 };
            out.get_or_create(format!("node_memory_numa_{name}"), HELP, Kind::Gauge).add(&labels, value);
        }
        let counters = host.sys(&format!("{NODES}/{dir}/numastat"))?;
        for (name, value) in counters.lines().filter_map(|line| line.split_once(' ')) {
            add(format!("node_memory_numa_{name}_total"), HELP, &labels, number(value)?, out);
        }
    }
    Ok(())
}

/// Converts values such as `Mitigation: Retpolines` (<https://docs.kernel.org/admin-guide/hw-vuln/>).
pub fn cpu_vulnerabilities(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const DIR: &str = "devices/system/cpu/vulnerabilities";
    let family = out.gauge(
        "node_cpu_vulnerabilities_info",
        "Known CPU vulnerability and its state. The value is always 1.",
    );
    for name in host.sys_names(DIR).unwrap_or_default().iter() {
        let text = host.sys(&format!("{DIR}/{name}"))?;
        let states = ["not affected", "vulnerable", "mitigation", "unknown"];
        let (state, mitigation) =
            match states.into_iter().find(|state| text.to_lowercase().starts_with(state)) {
                Some(state @ "not affected") => (state, ""),
                Some(state) => (state, text.split_once(' ').map_or("", |(_, rest)| rest)),
                None => ("unknown", &*text),
            };
        family.add(&[("codename", name), ("state", state), ("mitigation", mitigation)], 1.0);
    }
    Ok(())
}

/// Collects kernel parameters. The form `fs.file-nr:total,current,max` names the values of a multi-value
/// parameter.
pub fn sysctl(arguments: &Sysctl, host: &mut Host, out: &mut Page) -> io::Result<()> {
    let mut read = |name: &str| {
        let text = host.proc(&format!("sys/{}", name.replace('.', "/")));
        text.map_err(|error| {
            io::Error::other(net::classified(error).context(format_args!("failed to read sysctl {name}")))
        })
    };
    for setting in &arguments.include {
        let (setting, keys) =
            setting.split_once(':').map_or((&**setting, None), |(name, keys)| (name, Some(keys)));
        let text = read(setting)?;
        let values: Vec<&str> = text.split_whitespace().collect();
        if keys.is_some_and(|keys| keys.split(',').count() != values.len()) {
            return Err(invalid_data(&format!(
                "sysctl {setting} has {} values; specify a name for each",
                values.len()
            )));
        }
        for (position, value) in values.iter().enumerate() {
            let key = keys.and_then(|keys| keys.split(',').nth(position));
            let name =
                format!("node_sysctl_{setting}{}", key.map(|key| format!("_{key}")).unwrap_or_default());
            let name = name.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
            let index = [("index", &*position.to_string())];
            let labels = if key.is_none() && values.len() > 1 { &index[..] } else { &[] };
            out.get_or_create(name, "Value of a kernel parameter.", Kind::Untyped)
                .add(labels, number(value)?);
        }
    }
    let family = out
        .gauge("node_sysctl_info", "String value of a kernel parameter as a label. The value is always 1.");
    for setting in &arguments.include_info {
        for (position, word) in read(setting)?.split_whitespace().enumerate() {
            family.add(&[("name", setting), ("value", word), ("index", &position.to_string())], 1.0);
        }
    }
    Ok(())
}
