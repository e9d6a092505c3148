//! Builds the collectors that the arguments select, and describes the settings that cannot be honored.
//!
//! Those settings are warnings and not errors, because Alloy accepts them on other systems than Windows, and
//! the supported collectors of such a configuration can still run.

use std::collections::BTreeSet;

use model::re2;
use regex::Regex;
use windows_host::{Collector, NameFilter};

use super::OTHER_PLATFORM;
use super::arguments::{Arguments, LogicalDisk, Net, Service};

/// The implemented collectors.
const IMPLEMENTED: [&str; 7] = ["cpu", "logical_disk", "memory", "net", "os", "service", "system"];

/// The collectors that Alloy enables by default.
pub const DEFAULTS: [&str; 6] = ["cpu", "logical_disk", "net", "os", "service", "system"];

/// The other collectors of windows_exporter 0.31.3.
#[rustfmt::skip]
const UNIMPLEMENTED: &[&str] = &[
    "ad", "adcs", "adfs", "cache", "container", "cpu_info", "dfsr", "dhcp", "diskdrive", "dns", "exchange",
    "filetime", "fsrmquota", "gpu", "hyperv", "iis", "license", "mscluster", "msmq", "mssql",
    "netframework", "nps", "pagefile", "performancecounter", "physical_disk", "printer", "process",
    "remote_fx", "scheduled_task", "smb", "smbclient", "smtp", "tcp", "terminal_services", "textfile",
    "thermalzone", "time", "udp", "update", "vmware",
];

/// Alloy also accepts the parts of these collectors as names, such as `mscluster_node`.
const UNIMPLEMENTED_PREFIXES: [&str; 2] = ["mscluster_", "netframework_"];

/// Former collectors that Alloy skips with a warning.
const REMOVED: [&str; 2] = ["cs", "logon"];

pub const METRICS: &str = "metrics";
const NIC_INFO: &str = "nic_info";
pub const NET_GROUPS: [&str; 2] = [METRICS, NIC_INFO];

/// The name of an argument, and the reason why it cannot be honored.
type Warning = (&'static str, String);

/// Returns the names of the enabled collectors, including those that cannot run.
pub fn enabled(arguments: &Arguments) -> impl Iterator<Item = &str> {
    entries(&arguments.enabled_collectors).into_iter().filter(|name| !REMOVED.contains(name))
}

/// Builds a collector. Returns `None` if it is not implemented or has an invalid pattern, both of which
/// [`problems`] reports.
pub fn build(name: &str, arguments: &Arguments) -> Option<Box<dyn Collector>> {
    let Arguments { logical_disk, net, service, .. } = arguments;

    Some(match name {
        "cpu" => Box::new(windows_host::Cpu::default()),
        "logical_disk" => Box::new(windows_host::LogicalDisk {
            filter: filter(&logical_disk.include, &logical_disk.exclude).ok()?,
            has_metrics: entries(&logical_disk.enabled_list).contains(METRICS),
        }),
        "memory" => Box::new(windows_host::Memory),
        "net" => Box::new(windows_host::Net {
            filter: filter(&net.include, &net.exclude).ok()?,
            has_metrics: entries(&net.enabled_list).contains(METRICS),
            has_nic_info: entries(&net.enabled_list).contains(NIC_INFO),
        }),
        "os" => Box::new(windows_host::Os),
        "service" => {
            Box::new(windows_host::Services { filter: filter(&service.include, &service.exclude).ok()? })
        }
        "system" => Box::new(windows_host::System::default()),
        _ => return None,
    })
}

/// Describes the settings of the enabled collectors that cannot be honored.
pub fn problems(arguments: &Arguments) -> Vec<String> {
    let mut problems: Vec<_> =
        collector_warnings(arguments).into_iter().map(|(_, message)| message).collect();

    for name in enabled(arguments) {
        let warnings = match name {
            "logical_disk" => logical_disk_warnings(&arguments.logical_disk),
            "net" => net_warnings(&arguments.net),
            "service" => service_warnings(&arguments.service),
            _ => continue,
        };
        problems.extend(warnings.iter().map(|(argument, message)| format!("{name}.{argument}: {message}")));
    }
    problems
}

pub fn component_warnings(arguments: &Arguments) -> Vec<Warning> {
    let mut warnings = collector_warnings(arguments);
    if !cfg!(windows) {
        // A warning without an argument is reported at the block's header.
        warnings.push(("", OTHER_PLATFORM.to_owned()));
    }
    warnings
}

fn collector_warnings(arguments: &Arguments) -> Vec<Warning> {
    let names = entries(&arguments.enabled_collectors).into_iter().filter(|name| !IMPLEMENTED.contains(name));
    names.map(|name| ("enabled_collectors", describe_unavailable(name))).collect()
}

fn describe_unavailable(name: &str) -> String {
    if REMOVED.contains(&name) {
        format!("collector {name:?} no longer exists in windows_exporter; remove the name")
    } else if UNIMPLEMENTED.contains(&name)
        || UNIMPLEMENTED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    {
        format!("collector {name:?} is not supported; run windows_exporter with this collector and scrape it")
    } else {
        format!("unknown collector {name:?}; correct or remove the name")
    }
}

pub fn logical_disk_warnings(block: &LogicalDisk) -> Vec<Warning> {
    let pattern = filter(&block.include, &block.exclude).err();
    group_warnings(&block.enabled_list, &[METRICS]).into_iter().chain(pattern).collect()
}

pub fn net_warnings(block: &Net) -> Vec<Warning> {
    let pattern = filter(&block.include, &block.exclude).err();
    group_warnings(&block.enabled_list, &NET_GROUPS).into_iter().chain(pattern).collect()
}

pub fn service_warnings(block: &Service) -> Vec<Warning> {
    filter(&block.include, &block.exclude).err().into_iter().collect()
}

fn group_warnings(enabled_list: &[String], supported: &[&str]) -> Vec<Warning> {
    let others = entries(enabled_list).into_iter().filter(|group| !supported.contains(group));
    let messages = others.map(|group| {
        format!("{group:?} is not supported; use {}, or run windows_exporter", supported.join(" or "))
    });
    messages.map(|message| ("enabled_list", message)).collect()
}

/// Returns the distinct names in a list. As in Alloy, an element can hold several, separated by commas.
fn entries(list: &[String]) -> BTreeSet<&str> {
    list.iter()
        .flat_map(|element| element.split(','))
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .collect()
}

fn filter(include: &str, exclude: &str) -> Result<NameFilter, Warning> {
    let include = compile("include", include)?;
    let exclude = compile("exclude", exclude)?;
    Ok(Box::new(move |name| include.is_match(name) && !exclude.is_match(name)))
}

fn compile(argument: &'static str, pattern: &str) -> Result<Regex, Warning> {
    let regex = re2::translate_anchored(pattern).and_then(|translation| translation.compile());
    regex.map_err(|error| (argument, format!("{error}; correct the pattern, or its collector does not run")))
}
