//! Collectors for temperatures, fans, power supplies, NVMe devices and memory errors.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use component::exporter::{Kind, Page};

use super::super::filter::Filter;
use super::super::host::{Host, names, number};

pub fn thermal_zone(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const DIR: &str = "class/thermal";
    let devices = match host.sys_names(DIR) {
        // node_exporter reports success for a machine without thermal zones.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        devices => devices?,
    };
    let mut write_devices =
        |prefix: &str, file: &str, label: &'static str, family: &mut Page, divisor: f64| {
            for device in devices.iter() {
                let Some(name) = device.strip_prefix(prefix) else { continue };
                let kind = host.sys(&format!("{DIR}/{device}/type")).unwrap_or_default();
                if let Ok(value) = host.sys_number(&format!("{DIR}/{device}/{file}")) {
                    family.add(&[(label, name), ("type", &kind)], value / divisor);
                }
            }
        };
    write_devices(
        "thermal_zone",
        "temp",
        "zone",
        out.gauge("node_thermal_zone_temp", "Temperature of a zone in Celsius."),
        1000.0,
    );
    let family = out.gauge("node_cooling_device_cur_state", "Current state of the cooling device.");
    write_devices("cooling_device", "cur_state", "name", family, 1.0);
    let family = out.gauge("node_cooling_device_max_state", "Maximum state of the cooling device.");
    write_devices("cooling_device", "max_state", "name", family, 1.0);
    Ok(())
}

/// A sensor chip. `driver` is its driver's name, which distinguishes chips on the same device.
struct Chip {
    name: String,
    driver: String,
    dir: PathBuf,
}

/// Collects hardware sensors (<https://docs.kernel.org/hwmon/sysfs-interface.html>).
pub fn hwmon(filter: &mut Filter, host: &mut Host, out: &mut Page) -> io::Result<()> {
    let dir = host.sys.join("class/hwmon");
    let chips: Vec<Chip> = names(&dir)?.iter().map(|name| chip(dir.join(name), name)).collect();
    for chip in &chips {
        let same_name = || chips.iter().filter(|other| other.name == chip.name);
        let name = match same_name().count() {
            1 => chip.name.clone(),
            _ if same_name().filter(|other| other.driver == chip.driver).count() == 1 => {
                format!("{}_{}", chip.name, chip.driver)
            }
            _ => format!("{}_{}", chip.name, sanitize(&file_name(&chip.dir))),
        };
        if filter.matches(&name) {
            write_sensors(&name, chip, out);
        }
    }
    Ok(())
}

/// Names a chip after its bus and device, which are stable, or otherwise after its driver.
fn chip(dir: PathBuf, entry: &str) -> Chip {
    let driver = sanitize(&fs::read_to_string(dir.join("name")).unwrap_or_default());
    let device = fs::canonicalize(dir.join("device")).ok();
    let path = device.iter().flat_map(|device| [device.parent().map(file_name), Some(file_name(device))]);
    let path: Vec<String> =
        path.flatten().map(|name| sanitize(&name)).filter(|name| !name.is_empty()).collect();
    let name = if path.is_empty() { driver.clone() } else { path.join("_") };
    Chip { name: if name.is_empty() { sanitize(entry) } else { name }, driver, dir }
}

fn file_name(path: &Path) -> String {
    path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
}

fn sanitize(name: &str) -> String {
    let lower = name.trim().to_lowercase();
    let sanitize_char = |character: char| {
        if character.is_ascii_lowercase() || character.is_ascii_digit() || ":_".contains(character) {
            character
        } else {
            '_'
        }
    };
    lower.chars().map(sanitize_char).collect::<String>().trim_matches('_').to_owned()
}

/// The sensor types with their scale factors and unit suffixes. Longer prefixes come first.
const SENSOR_TYPES: [(&str, f64, &str); 14] = [
    ("update_interval", 1e-3, "seconds"),
    ("beep_enable", 1.0, ""),
    ("humidity", 1e-6, ""),
    ("intrusion", 1.0, ""),
    ("energy", 1e-6, "joule_total"),
    ("power", 1e-6, "watt"),
    ("temp", 1e-3, "celsius"),
    ("curr", 1e-3, "amps"),
    ("freq", 1.0, ""),
    ("fan", 1.0, ""),
    ("vrm", 1.0, ""),
    ("pwm", 1.0, ""),
    ("cpu", 1e-3, "volts"),
    ("in", 1e-3, "volts"),
];

fn write_sensors(name: &str, chip: &Chip, out: &mut Page) {
    if !chip.driver.is_empty() {
        out.get_or_create(
            "node_hwmon_chip_names",
            "Human-readable chip name. The value is always 1.",
            Kind::Gauge,
        )
        .add(&[("chip", name), ("chip_name", &chip.driver)], 1.0);
    }
    // Some drivers keep their files in the `device` subdirectory.
    let chip_files = names(&chip.dir).unwrap_or_default();
    chip_files.iter().for_each(|file| element(name, &chip.dir, file, out));
    let dir = chip.dir.join("device");
    for file in names(&dir).unwrap_or_default().iter().filter(|file| !chip_files.contains(file)) {
        element(name, &dir, file, out);
    }
}

/// Converts one sensor file. A name such as `temp1_input` consists of the type, the index and the element.
fn element(chip: &str, dir: &Path, file: &str, out: &mut Page) {
    let Some((kind, scale, suffix)) = SENSOR_TYPES.iter().find(|(kind, ..)| file.starts_with(kind)) else {
        return;
    };
    let rest = &file[kind.len()..];
    let digits = rest.len() - rest.trim_start_matches(|character: char| character.is_ascii_digit()).len();
    let (index, element) = rest.split_at(digits);
    // Skip files such as `input`, which only start like the type `in`.
    if !element.is_empty() && (!element.starts_with('_') || index.is_empty()) {
        return; // Also skips battery files such as `energy_now`.
    }
    let element = element.trim_start_matches('_');
    let read = |file: &str| fs::read_to_string(dir.join(file)).ok().map(|text| text.trim().to_owned());
    let sensor = format!("{kind}{}", if index.is_empty() { "0" } else { index });
    let Some(text) = read(file) else { return };
    if element == "label" {
        out.get_or_create(
            "node_hwmon_sensor_label",
            "Human-readable sensor label. The value is always 1.",
            Kind::Gauge,
        )
        .add(&[("chip", chip), ("sensor", &sensor), ("label", &text)], 1.0);
        return;
    }
    let Ok(value) = number(&text) else { return };
    if *kind == "freq" {
        // A frequency sensor is named by its label, and skipped if it has none.
        if let Some(label) = read(&format!("freq{index}_label"))
            && element == "input"
        {
            out.get_or_create("node_hwmon_freq_freq_mhz", "Frequency of a graphics card.", Kind::Gauge)
                .add(&[("chip", chip), ("sensor", &sanitize(&label))], value / 1e6);
        }
        return;
    }
    let has_bare_file = dir.join(format!("{kind}{index}")).exists();
    let (name, value) = metric_name_and_value(kind, element, has_bare_file, suffix, value, *scale);
    let family = if name.ends_with("_total") { Kind::Counter } else { Kind::Gauge };
    out.get_or_create(name, "Hardware sensor reading.", family)
        .add(&[("chip", chip), ("sensor", &sensor)], value);
}

/// Returns the metric name of a sensor's element, and its value in base units.
fn metric_name_and_value(
    kind: &str,
    element: &str,
    has_bare_file: bool,
    suffix: &str,
    value: f64,
    scale: f64,
) -> (String, f64) {
    let part = match element {
        "" => String::new(),
        "input" if !has_bare_file => String::new(),
        element => format!("_{}", sanitize(element)),
    };
    let name = format!("node_hwmon_{kind}{part}");
    match (kind, element) {
        ("beep_enable", _) => ("node_hwmon_beep_enabled".to_owned(), f64::from(u8::from(value == 1.0))),
        ("vrm", _) => ("node_hwmon_voltage_regulator_version".to_owned(), value),
        (_, "fault" | "alarm") => (name, value),
        (_, "beep") => (format!("{name}_enabled"), value),
        ("temp", "type") => (name, value),
        ("fan", "input" | "min" | "max" | "target") => (format!("{name}_rpm"), value),
        ("power", "accuracy") => (name, value * scale),
        ("power", "average_interval" | "average_interval_min" | "average_interval_max") => {
            (format!("{name}_seconds"), value * 1e-3)
        }
        _ if suffix.is_empty() => (name, value * scale),
        _ => (format!("{name}_{suffix}"), value * scale),
    }
}

/// Files in `/sys/class/power_supply/<name>`, with their metric names and divisors.
const SUPPLY_ATTRIBUTES: [(&str, &str, f64); 49] = [
    ("authentic", "authentic", 1.0),
    ("calibrate", "calibrate", 1.0),
    ("capacity", "capacity", 1.0),
    ("capacity_alert_max", "capacity_alert_max", 1.0),
    ("capacity_alert_min", "capacity_alert_min", 1.0),
    ("cycle_count", "cyclecount", 1.0),
    ("online", "online", 1.0),
    ("present", "present", 1.0),
    ("time_to_empty_now", "time_to_empty_seconds", 1.0),
    ("time_to_full_now", "time_to_full_seconds", 1.0),
    ("current_boot", "current_boot", 1e6),
    ("current_max", "current_max", 1e6),
    ("current_now", "current_ampere", 1e6),
    ("energy_empty", "energy_empty", 1e6),
    ("energy_empty_design", "energy_empty_design", 1e6),
    ("energy_full", "energy_full", 1e6),
    ("energy_full_design", "energy_full_design", 1e6),
    ("energy_now", "energy_watthour", 1e6),
    ("voltage_boot", "voltage_boot", 1e6),
    ("voltage_max", "voltage_max", 1e6),
    ("voltage_max_design", "voltage_max_design", 1e6),
    ("voltage_min", "voltage_min", 1e6),
    ("voltage_min_design", "voltage_min_design", 1e6),
    ("voltage_now", "voltage_volt", 1e6),
    ("voltage_ocv", "voltage_ocv", 1e6),
    ("charge_control_limit", "charge_control_limit", 1e6),
    ("charge_control_limit_max", "charge_control_limit_max", 1e6),
    ("charge_counter", "charge_counter", 1e6),
    ("charge_empty", "charge_empty", 1e6),
    ("charge_empty_design", "charge_empty_design", 1e6),
    ("charge_full", "charge_full", 1e6),
    ("charge_full_design", "charge_full_design", 1e6),
    ("charge_now", "charge_ampere", 1e6),
    ("charge_term_current", "charge_term_current", 1e6),
    ("constant_charge_current", "constant_charge_current", 1e6),
    ("constant_charge_current_max", "constant_charge_current_max", 1e6),
    ("constant_charge_voltage", "constant_charge_voltage", 1e6),
    ("constant_charge_voltage_max", "constant_charge_voltage_max", 1e6),
    ("precharge_current", "precharge_current", 1e6),
    ("input_current_limit", "input_current_limit", 1e6),
    ("power_now", "power_watt", 1e6),
    ("temp", "temp_celsius", 10.0),
    ("temp_alert_max", "temp_alert_max_celsius", 10.0),
    ("temp_alert_min", "temp_alert_min_celsius", 10.0),
    ("temp_ambient", "temp_ambient_celsius", 10.0),
    ("temp_ambient_alert_max", "temp_ambient_max_celsius", 10.0),
    ("temp_ambient_alert_min", "temp_ambient_min_celsius", 10.0),
    ("temp_max", "temp_max_celsius", 10.0),
    ("temp_min", "temp_min_celsius", 10.0),
];
const SUPPLY_LABELS: [&str; 11] = [
    "capacity_level",
    "charge_type",
    "health",
    "manufacturer",
    "model_name",
    "serial_number",
    "status",
    "technology",
    "type",
    "usb_type",
    "scope",
];

pub fn powersupplyclass(filter: &mut Filter, host: &mut Host, out: &mut Page) -> io::Result<()> {
    const DIR: &str = "class/power_supply";
    let names = host.sys_names(DIR)?;
    let supplies: Vec<&String> = names.iter().filter(|name| filter.matches(name)).collect();
    if supplies.is_empty() {
        return Ok(());
    }
    for (file, name, divisor) in SUPPLY_ATTRIBUTES {
        let help = format_args!("Value of {file} in /sys/class/power_supply.");
        let family = out.gauge(format_args!("node_power_supply_{name}"), help);
        for supply in &supplies {
            if let Ok(value) = host.sys_number(&format!("{DIR}/{supply}/{file}")) {
                family.add(&[("power_supply", supply)], value / divisor);
            }
        }
    }
    let family = out.gauge("node_power_supply_info", "Power supply information. The value is always 1.");
    for supply in &supplies {
        let texts =
            SUPPLY_LABELS.map(|file| (file, host.sys(&format!("{DIR}/{supply}/{file}")).unwrap_or_default()));
        let texts = texts.iter().map(|(label, text)| (*label, &**text)).filter(|(_, text)| !text.is_empty());
        family.add(&std::iter::once(("power_supply", supply.as_str())).chain(texts).collect::<Vec<_>>(), 1.0);
    }
    Ok(())
}

pub fn nvme(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const DIR: &str = "class/nvme";
    let family = out.gauge("node_nvme_info", "NVMe device information. The value is always 1.");
    for device in host.sys_names(DIR)?.iter() {
        let mut read = |file| host.sys(&format!("{DIR}/{device}/{file}")).unwrap_or_default();
        let texts = [
            ("firmware_revision", read("firmware_rev")),
            ("model", read("model")),
            ("serial", read("serial")),
            ("state", read("state")),
        ];
        let texts = texts.iter().map(|(label, text)| (*label, &**text));
        family.add(&std::iter::once(("device", &**device)).chain(texts).collect::<Vec<_>>(), 1.0);
    }
    Ok(())
}

/// Collects memory errors by controller and row.
pub fn edac(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const DIR: &str = "devices/system/edac/mc";
    let (mut controllers, mut rows) = (BTreeMap::new(), BTreeMap::new());
    // Most machines have no EDAC memory controller.
    let dirs = host.sys_names(DIR).unwrap_or_default();
    for dir in dirs.iter() {
        let Some(controller) = dir.strip_prefix("mc").filter(|index| index.parse::<u32>().is_ok()) else {
            continue;
        };
        let mut read = |file: &str| host.sys_number(&format!("{DIR}/{dir}/{file}"));
        controllers.insert(controller, [read("ce_count")?, read("ue_count")?]);
        rows.insert((controller, "unknown".to_owned()), [read("ce_noinfo_count")?, read("ue_noinfo_count")?]);
        for name in host.sys_names(&format!("{DIR}/{dir}"))?.iter() {
            let Some(row) = name.strip_prefix("csrow") else { continue };
            let mut read = |file: &str| host.sys_number(&format!("{DIR}/{dir}/{name}/{file}"));
            rows.insert((controller, row.to_owned()), [read("ce_count")?, read("ue_count")?]);
        }
    }
    for (index, severity) in ["correctable", "uncorrectable"].iter().enumerate() {
        let help = format_args!("Total number of {severity} memory errors.");
        let family = out.counter(format_args!("node_edac_{severity}_errors_total"), help);
        controllers
            .iter()
            .for_each(|(controller, counts)| family.add(&[("controller", controller)], counts[index]));
        let family = out.counter(format_args!("node_edac_csrow_{severity}_errors_total"), help);
        for ((controller, row), counts) in &rows {
            family.add(&[("controller", controller), ("csrow", row)], counts[index]);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sensor_metric_names_match_node_exporter() {
        let dir = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("name", "coretemp"),
            ("temp1_input", "42000"),
            ("temp1_label", "Core 0"),
            ("temp1_crit_alarm", "0"),
            ("fan2_input", "1200"),
            ("in0_input", "1500"),
            ("pwm1", "120"),
            ("power1_average", "5000000"),
            ("uevent", "x"),
        ] {
            fs::write(dir.path().join(file), text).unwrap();
        }
        let mut out = Page::default();
        write_sensors("chip", &chip(dir.path().to_owned(), "hwmon0"), &mut out);
        let text = out.finish();
        for line in [
            "node_hwmon_chip_names{chip=\"chip\",chip_name=\"coretemp\"} 1",
            "node_hwmon_temp_celsius{chip=\"chip\",sensor=\"temp1\"} 42",
            "node_hwmon_sensor_label{chip=\"chip\",sensor=\"temp1\",label=\"Core 0\"} 1",
            "node_hwmon_fan_rpm{chip=\"chip\",sensor=\"fan2\"} 1200",
            "node_hwmon_in_volts{chip=\"chip\",sensor=\"in0\"} 1.5",
            "node_hwmon_pwm{chip=\"chip\",sensor=\"pwm1\"} 120",
            "node_hwmon_power_average_watt{chip=\"chip\",sensor=\"power1\"} 5",
        ] {
            assert!(text.lines().any(|actual| actual == line), "{line} is not in\n{text}");
        }
    }
}
