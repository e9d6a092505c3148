//! The `env` and `system` detectors, which read environment variables and system files.
//! Attributes that come from Linux system files are omitted on other platforms.

use std::fs::read_to_string;

use otlp::Value;

use super::DetectedAttributes;
use super::arguments::System;

/// Parses `OTEL_RESOURCE_ATTRIBUTES`, as in `a=1,b=two%20words`
/// (<https://opentelemetry.io/docs/specs/otel/resource/sdk/>). One invalid pair rejects the whole value.
pub(super) fn parse_env_attributes(text: &str) -> Result<DetectedAttributes, String> {
    let pair = |pair: &str| {
        let (name, value) =
            pair.split_once('=').ok_or_else(|| format!("{pair:?} is not a NAME=VALUE pair"))?;
        let value = percent_encoding::percent_decode_str(value.trim()).decode_utf8_lossy().into_owned();
        Ok((name.trim().to_owned(), Value::from(value)))
    };
    let pairs = text
        .split(',')
        .filter(|pair| !pair.trim().is_empty())
        .map(pair)
        .collect::<Result<DetectedAttributes, String>>();
    pairs.map_err(|error| format!("OTEL_RESOURCE_ATTRIBUTES: {error}"))
}

/// Detects the attributes of the operating system and hardware.
pub(super) fn detect_system(settings: &System) -> DetectedAttributes {
    let is_enabled = |name: &str| settings.resource_attributes.is_enabled(name);
    let release = read_to_string("/etc/os-release")
        .or_else(|_| read_to_string("/usr/lib/os-release"))
        .unwrap_or_default();
    let cpu_info = read_to_string("/proc/cpuinfo").unwrap_or_default();
    let release_field = |name: &str| field(&release, name, '=');
    let cpu_field = |name: &str| field(&cpu_info, name, ':');
    let names = [
        ("host.name", hostname(&settings.hostname_sources)),
        ("os.type", if cfg!(target_os = "macos") { "darwin" } else { std::env::consts::OS }.to_owned()),
        ("host.arch", arch().to_owned()),
        (
            "host.id",
            read_to_string("/etc/machine-id")
                .or_else(|_| read_to_string("/var/lib/dbus/machine-id"))
                .unwrap_or_default(),
        ),
        ("os.name", release_field("NAME")),
        ("os.version", release_field("VERSION_ID")),
        ("os.build.id", read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default()),
        ("os.description", uname().map(|uname| os_description(&release, &uname)).unwrap_or_default()),
        ("host.cpu.vendor.id", cpu_field("vendor_id")),
        ("host.cpu.family", cpu_field("cpu family")),
        ("host.cpu.model.id", cpu_field("model")),
        ("host.cpu.model.name", cpu_field("model name")),
        ("host.cpu.stepping", cpu_field("stepping")),
    ];
    let trimmed = names.into_iter().map(|(name, value)| (name, value.trim().to_owned()));
    let mut detected: DetectedAttributes = trimmed
        .filter(|(name, value)| is_enabled(name) && !value.is_empty())
        .map(|(name, value)| (name.to_owned(), value.into()))
        .collect();
    if let (true, Ok(size)) =
        (is_enabled("host.cpu.cache.l2.size"), cpu_field("cache size").trim_end_matches(" KB").parse::<i64>())
    {
        detected.push(("host.cpu.cache.l2.size".to_owned(), Value::Int(size)));
    }
    for (name, list) in
        [("host.ip", addresses()), ("host.mac", mac_addresses()), ("host.interface", interfaces())]
    {
        if is_enabled(name) {
            detected.push((name.to_owned(), Value::List(list.into_iter().map(Value::from).collect())));
        }
    }
    detected
}

/// Returns the output of `uname -snrvm`.
fn uname() -> Option<String> {
    let mut text = String::new();
    for name in ["ostype", "hostname", "osrelease", "version"] {
        text += read_to_string(format!("/proc/sys/kernel/{name}")).ok()?.trim_end();
        text.push(' ');
    }

    Some(text + std::env::consts::ARCH)
}

/// Describes the distribution and the kernel as OpenTelemetry's Go SDK does. `release` is the content of
/// os-release(5).
fn os_description(release: &str, uname: &str) -> String {
    let value = |name: &str| Some(field(release, name, '=')).filter(|value| !value.is_empty());

    match (value("NAME"), value("VERSION").or_else(|| value("VERSION_ID")), value("PRETTY_NAME")) {
        (Some(name), Some(version), _) => format!("{name} {version} ({uname})"),
        (_, _, Some(name)) => format!("{name} ({uname})"),
        _ => uname.to_owned(),
    }
}

/// Returns the value of the first line of the form `name : value` or `name="value"`.
fn field(text: &str, name: &str, separator: char) -> String {
    let entry = text
        .lines()
        .find_map(|line| line.split_once(separator).filter(|(candidate, _)| candidate.trim() == name));
    entry.map(|(_, value)| value.trim().trim_matches('"').to_owned()).unwrap_or_default()
}

fn hostname(sources: &[String]) -> String {
    let kernel_name = platform::host::name().unwrap_or_default();
    let hosts = read_to_string("/etc/hosts").unwrap_or_default();
    let lookup = |source: &String| {
        if source == "os" { Some(kernel_name.clone()) } else { fully_qualified_name(&hosts, &kernel_name) }
    };
    sources.iter().find_map(lookup).unwrap_or(kernel_name)
}

/// Looks up the fully qualified form of `name` in the contents of `/etc/hosts`.
fn fully_qualified_name(hosts: &str, name: &str) -> Option<String> {
    let lines =
        hosts.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace().skip(1));
    lines
        .filter(|names| names.clone().any(|candidate| candidate == name))
        .find_map(|mut names| names.find(|candidate| candidate.contains('.')))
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
    let network_interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    network_interfaces
        .iter()
        .filter(|interface| !interface.is_loopback())
        .map(|interface| interface.ip().to_string())
        .collect()
}

fn interfaces() -> Vec<String> {
    let dirs = std::fs::read_dir("/sys/class/net").into_iter().flatten().flatten();
    let mut names: Vec<String> = dirs.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}

/// Returns the MAC addresses in upper case with hyphens
/// (<https://opentelemetry.io/docs/specs/semconv/resource/host/>).
fn mac_addresses() -> Vec<String> {
    let address = |name: String| read_to_string(format!("/sys/class/net/{name}/address")).ok();
    let normalize = |address: String| address.trim().to_uppercase().replace(':', "-");
    interfaces()
        .into_iter()
        .filter_map(address)
        .map(normalize)
        .filter(|address| !address.replace(['0', '-'], "").is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn os_description_has_the_distribution_and_the_kernel() {
        for (release, expected) in [
            (
                "PRETTY_NAME=P\nNAME=\"Ubuntu\"\nVERSION_ID=24\nVERSION=\"24 (Noble)\"",
                "Ubuntu 24 (Noble) (Linux)",
            ),
            ("PRETTY_NAME=P\nNAME=Alpine\nVERSION_ID=3.22", "Alpine 3.22 (Linux)"),
            ("PRETTY_NAME=\"Arch Linux\"\nNAME=Arch", "Arch Linux (Linux)"),
            ("", "Linux"),
        ] {
            assert_eq!(os_description(release, "Linux"), expected);
        }
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn kernel_is_described_as_by_uname() {
        let output = std::process::Command::new("uname").arg("-snrvm").output().unwrap();

        assert_eq!(uname().unwrap(), String::from_utf8(output.stdout).unwrap().trim_end());
    }

    #[test]
    fn env_attributes_are_parsed_like_the_sdks() {
        let detected = parse_env_attributes("service.name=web, team=two%20words ,").unwrap();
        assert_eq!(
            detected,
            [("service.name".to_owned(), "web".into()), ("team".to_owned(), "two words".into())]
        );
        assert!(parse_env_attributes("a=1,b").unwrap_err().contains("\"b\" is not a NAME=VALUE pair"));
        assert_eq!(parse_env_attributes("").unwrap(), []);
    }

    #[test]
    fn fully_qualified_name_comes_from_hosts_file() {
        let hosts = "127.0.0.1 localhost\n10.0.0.1 web.shop.internal web # web.other\n";
        assert_eq!(fully_qualified_name(hosts, "web").as_deref(), Some("web.shop.internal"));
        assert_eq!(fully_qualified_name(hosts, "db"), None);
    }

    #[test]
    fn system_detector_returns_only_enabled_attributes() {
        let source = "resource_attributes { host.arch { enabled = true }\nos.type { enabled = false }\nhost.interface { enabled = true } }";
        let settings: System = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
        let names: Vec<String> = detect_system(&settings).into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["host.name", "host.arch", "host.interface"]);
    }
}
