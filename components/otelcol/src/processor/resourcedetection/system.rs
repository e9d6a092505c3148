//! The `env` and `system` detectors, which read environment variables and Linux system files.

use std::fs::read_to_string;

use otlp::Value;

use super::Found;
use super::arguments::System;

/// Parses `OTEL_RESOURCE_ATTRIBUTES`, as in `a=1,b=two%20words`
/// (<https://opentelemetry.io/docs/specs/otel/resource/sdk/>). One invalid pair rejects the whole value.
pub(super) fn of_variable(text: &str) -> Result<Found, String> {
    let pair = |pair: &str| {
        let (name, value) =
            pair.split_once('=').ok_or_else(|| format!("{pair:?} is not a NAME=VALUE pair"))?;
        let value = percent_encoding::percent_decode_str(value.trim()).decode_utf8_lossy().into_owned();
        Ok((name.trim().to_owned(), Value::from(value)))
    };
    let pairs =
        text.split(',').filter(|pair| !pair.trim().is_empty()).map(pair).collect::<Result<Found, String>>();
    pairs.map_err(|error| format!("OTEL_RESOURCE_ATTRIBUTES: {error}"))
}

/// Detects the attributes of the operating system and hardware.
pub(super) fn of_system(settings: &System) -> Found {
    let wants = |name: &str| settings.resource_attributes.is_enabled(name);
    let release = read_to_string("/etc/os-release").unwrap_or_default();
    let processor = read_to_string("/proc/cpuinfo").unwrap_or_default();
    let of_release = |name: &str| field(&release, name, '=');
    let of_processor = |name: &str| field(&processor, name, ':');
    let names = [
        ("host.name", hostname(&settings.hostname_sources)),
        ("os.type", "linux".to_owned()),
        ("host.arch", arch().to_owned()),
        (
            "host.id",
            read_to_string("/etc/machine-id")
                .or_else(|_| read_to_string("/var/lib/dbus/machine-id"))
                .unwrap_or_default(),
        ),
        ("os.name", of_release("NAME")),
        ("os.version", of_release("VERSION_ID")),
        ("os.build.id", read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default()),
        ("os.description", of_release("PRETTY_NAME")),
        ("host.cpu.vendor.id", of_processor("vendor_id")),
        ("host.cpu.family", of_processor("cpu family")),
        ("host.cpu.model.id", of_processor("model")),
        ("host.cpu.model.name", of_processor("model name")),
        ("host.cpu.stepping", of_processor("stepping")),
    ];
    let told = names.into_iter().map(|(name, value)| (name, value.trim().to_owned()));
    let mut found: Found = told
        .filter(|(name, value)| wants(name) && !value.is_empty())
        .map(|(name, value)| (name.to_owned(), value.into()))
        .collect();
    if let (true, Ok(size)) =
        (wants("host.cpu.cache.l2.size"), of_processor("cache size").trim_end_matches(" KB").parse::<i64>())
    {
        found.push(("host.cpu.cache.l2.size".to_owned(), Value::Int(size)));
    }
    for (name, list) in [("host.ip", addresses()), ("host.mac", cards()), ("host.interface", interfaces())] {
        if wants(name) {
            found.push((name.to_owned(), Value::List(list.into_iter().map(Value::from).collect())));
        }
    }
    found
}

/// Returns the value of the first line of the form `name : value` or `name="value"`.
fn field(text: &str, name: &str, separator: char) -> String {
    let found =
        text.lines().find_map(|line| line.split_once(separator).filter(|(known, _)| known.trim() == name));
    found.map(|(_, value)| value.trim().trim_matches('"').to_owned()).unwrap_or_default()
}

fn hostname(sources: &[String]) -> String {
    let own = read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned();
    let hosts = read_to_string("/etc/hosts").unwrap_or_default();
    let of = |source: &String| if source == "os" { Some(own.clone()) } else { qualified(&hosts, &own) };
    sources.iter().find_map(of).unwrap_or(own)
}

/// Looks up the fully qualified form of `name` in the contents of `/etc/hosts`.
fn qualified(hosts: &str, name: &str) -> Option<String> {
    let lines =
        hosts.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace().skip(1));
    lines
        .filter(|names| names.clone().any(|known| known == name))
        .find_map(|mut names| names.find(|known| known.contains('.')))
        .map(str::to_owned)
}

/// Returns the architecture under its Go name, which the semantic conventions use.
fn arch() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn addresses() -> Vec<String> {
    let all = if_addrs::get_if_addrs().unwrap_or_default();
    all.iter()
        .filter(|interface| !interface.is_loopback())
        .map(|interface| interface.ip().to_string())
        .collect()
}

fn interfaces() -> Vec<String> {
    let folders = std::fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    let mut names: Vec<String> = folders.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}

/// Returns the MAC addresses in upper case with hyphens
/// (<https://opentelemetry.io/docs/specs/semconv/resource/host/>).
fn cards() -> Vec<String> {
    let address = |name: String| read_to_string(format!("/sys/class/net/{name}/address")).ok();
    let written = |address: String| address.trim().to_uppercase().replace(':', "-");
    interfaces()
        .into_iter()
        .filter_map(address)
        .map(written)
        .filter(|address| !address.replace(['0', '-'], "").is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn env_attributes_are_parsed_like_the_sdks() {
        let found = of_variable("service.name=web, team=two%20words ,").unwrap();
        assert_eq!(
            found,
            [("service.name".to_owned(), "web".into()), ("team".to_owned(), "two words".into())]
        );
        assert!(of_variable("a=1,b").unwrap_err().contains("\"b\" is not a NAME=VALUE pair"));
        assert_eq!(of_variable("").unwrap(), []);
    }

    #[test]
    fn fully_qualified_name_comes_from_hosts_file() {
        let hosts = "127.0.0.1 localhost\n10.0.0.1 web.shop.internal web # web.other\n";
        assert_eq!(qualified(hosts, "web").as_deref(), Some("web.shop.internal"));
        assert_eq!(qualified(hosts, "db"), None);
    }

    #[test]
    fn system_detector_returns_only_enabled_attributes() {
        let all = "resource_attributes { host.arch { enabled = true }\nos.type { enabled = false }\nhost.interface { enabled = true } }";
        let settings: System = syntax::decode_str(all, &syntax::Scope::new()).unwrap();
        let names: Vec<String> = of_system(&settings).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["host.name", "host.arch", "host.interface"]);
    }
}
