//! Collectors for the machine's identity, clock, CPU frequency and energy use.

use std::collections::HashMap;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::time::{SystemTime, UNIX_EPOCH};

use adjtimex::ClockState;
use component::exporter::{Kind, Page};

use super::super::host::{Host, invalid_data, number};

pub fn uname(_: &mut Host, out: &mut Page) -> io::Result<()> {
    let uname = rustix::system::uname();
    let texts = [
        ("sysname", uname.sysname()),
        ("release", uname.release()),
        ("version", uname.version()),
        ("machine", uname.machine()),
        ("nodename", uname.nodename()),
        ("domainname", uname.domainname()),
    ];
    let texts = texts.map(|(name, text)| (name, text.to_string_lossy()));
    let labels: Vec<(&str, &str)> = texts.iter().map(|(name, text)| (*name, &**text)).collect();
    out.gauge("node_uname_info", "System information from uname. The value is always 1.").add(&labels, 1.0);
    Ok(())
}

/// The `os` collector, which reads `/etc/os-release`
/// (<https://www.freedesktop.org/software/systemd/man/latest/os-release.html>).
#[derive(Default)]
pub struct OsRelease {
    /// The file's identity and change time, and the metrics text rendered from it.
    cached: Option<((u64, u64, i64, i64), String)>,
}

impl OsRelease {
    pub fn collect(&mut self, host: &Host, out: &mut Page) -> io::Result<()> {
        let find = |path| {
            let path = host.root.join(path);
            path.metadata().map(|file| (path, (file.dev(), file.ino(), file.ctime(), file.ctime_nsec())))
        };
        let (path, version) = find("etc/os-release").or_else(|_| find("usr/lib/os-release"))?;
        let page = match self.cached.take() {
            Some((cached_version, page)) if cached_version == version => page,
            _ => {
                let mut page = Page::default();
                write_os_release(&std::fs::read_to_string(path)?, &mut page)?;
                page.finish()
            }
        };
        out.append(&page);
        self.cached = Some((version, page));
        Ok(())
    }
}

fn write_os_release(text: &str, out: &mut Page) -> io::Result<()> {
    const LABELS: [&str; 12] = [
        "build_id",
        "id",
        "id_like",
        "image_id",
        "image_version",
        "name",
        "pretty_name",
        "variant",
        "variant_id",
        "version",
        "version_codename",
        "version_id",
    ];
    let lines = text.lines().filter_map(|line| line.trim().split_once('='));
    let lines: Vec<(&str, &str)> = lines.collect();
    let field = |label: &str| {
        let entry = lines.iter().rfind(|(key, _)| key.eq_ignore_ascii_case(label));
        entry.map_or("", |(_, value)| value.trim_matches(['"', '\'']))
    };
    out.gauge("node_os_info", "Operating system information. The value is always 1.")
        .add(&LABELS.map(|label| (label, field(label))), 1.0);
    // Only the first two parts count: `12.04.5` becomes 12.04.
    let version: Vec<&str> = field("version_id").splitn(3, '.').take(2).collect();
    if let Ok(version) = version.join(".").parse::<f64>() {
        let labels = ["id", "id_like", "name"].map(|label| (label, field(label)));
        out.gauge("node_os_version", "Major and minor version of the operating system.")
            .add(&labels, version);
    }
    if let Ok(end) = field("support_end").parse::<jiff::civil::Date>() {
        let end = end
            .to_zoned_datetime(jiff::tz::TimeZone::UTC)
            .map_err(|error| invalid_data(&error.to_string()))?;
        let help = "Unix time at which support for the operating system ends.";
        out.gauge("node_os_support_end_timestamp_seconds", help)
            .add_unlabeled(end.timestamp().as_second() as f64);
    }
    Ok(())
}

pub fn time(host: &mut Host, out: &mut Page) -> io::Result<()> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    out.gauge("node_time_seconds", "System time in seconds since the Unix epoch.")
        .add_unlabeled(now.as_secs_f64());
    let zoned = jiff::ZonedDateTime::now();
    let zone = zoned.strftime("%Z").to_string();
    out.gauge("node_time_zone_offset_seconds", "Offset of the system time zone from UTC, in seconds.")
        .add(&[("time_zone", &zone)], f64::from(zoned.offset().seconds()));
    const SOURCES: &str = "devices/system/clocksource";
    let devices = host.sys_names(SOURCES).unwrap_or_default(); // Missing on some machines.
    let devices = devices.iter().filter_map(|name| Some((name, name.strip_prefix("clocksource")?)));
    let (mut available, mut current) = (Vec::new(), Vec::new());
    for (name, device) in devices {
        let sources = host.sys(&format!("{SOURCES}/{name}/available_clocksource"))?;
        available
            .extend(sources.split_ascii_whitespace().map(|source| (device.to_owned(), source.to_owned())));
        current.push((device.to_owned(), host.sys(&format!("{SOURCES}/{name}/current_clocksource"))?));
    }
    for (name, help, sources) in [
        ("node_time_clocksource_available_info", "Clock sources available to the kernel.", available),
        ("node_time_clocksource_current_info", "Clock source in use by the kernel.", current),
    ] {
        let family = out.gauge(name, help);
        for (device, source) in &sources {
            family.add(&[("device", device), ("clocksource", source)], 1.0);
        }
    }
    Ok(())
}

/// Collects the clock synchronisation state from `adjtimex(2)`.
pub fn timex(_: &mut Host, out: &mut Page) -> io::Result<()> {
    write_clock_state(&adjtimex::state()?, out);
    Ok(())
}

fn write_clock_state(clock: &ClockState, out: &mut Page) {
    for (name, help, value) in [
        (
            "offset_seconds",
            "Offset between the local clock and the reference clock, in seconds.",
            clock.offset,
        ),
        ("frequency_adjustment_ratio", "Frequency adjustment of the local clock.", clock.frequency),
        ("maxerror_seconds", "Maximum clock error in seconds.", clock.max_error),
        ("estimated_error_seconds", "Estimated clock error in seconds.", clock.estimated_error),
        ("status", "Clock status bits.", clock.status),
        ("loop_time_constant", "Time constant of the phase-locked loop.", clock.constant),
        ("tick_seconds", "Seconds between ticks.", clock.tick),
        ("pps_frequency_hertz", "PPS signal frequency in hertz.", clock.pps_frequency),
        ("pps_jitter_seconds", "PPS signal jitter in seconds.", clock.pps_jitter),
        ("pps_shift_seconds", "PPS interval duration in seconds.", clock.pps_shift),
        ("pps_stability_hertz", "PPS signal stability in hertz.", clock.pps_stability),
        ("tai_offset_seconds", "Offset of International Atomic Time (TAI), in seconds.", clock.tai_offset),
        (
            "sync_status",
            "Whether the clock is synchronized to a reliable source.",
            f64::from(u8::from(clock.is_synchronized)),
        ),
    ] {
        out.gauge(format_args!("node_timex_{name}"), help).add_unlabeled(value);
    }
    for (name, help, value) in [
        ("pps_jitter_total", "Number of times the PPS jitter limit was exceeded.", clock.pps_jitter_count),
        ("pps_calibration_total", "Number of PPS calibration intervals.", clock.pps_calibration_count),
        ("pps_error_total", "Number of PPS calibration errors.", clock.pps_error_count),
        (
            "pps_stability_exceeded_total",
            "Number of times the PPS stability limit was exceeded.",
            clock.pps_stability_exceeded_count,
        ),
    ] {
        out.counter(format_args!("node_timex_{name}"), help).add_unlabeled(value);
    }
}

/// Collects the firmware's DMI information. Only root can read the serial numbers.
pub fn dmi(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const FILES: [(&str, &str); 20] = [
        ("bios_date", "bios_date"),
        ("bios_release", "bios_release"),
        ("bios_vendor", "bios_vendor"),
        ("bios_version", "bios_version"),
        ("board_asset_tag", "board_asset_tag"),
        ("board_name", "board_name"),
        ("board_serial", "board_serial"),
        ("board_vendor", "board_vendor"),
        ("board_version", "board_version"),
        ("chassis_asset_tag", "chassis_asset_tag"),
        ("chassis_serial", "chassis_serial"),
        ("chassis_vendor", "chassis_vendor"),
        ("chassis_version", "chassis_version"),
        ("product_family", "product_family"),
        ("product_name", "product_name"),
        ("product_serial", "product_serial"),
        ("product_sku", "product_sku"),
        ("product_uuid", "product_uuid"),
        ("product_version", "product_version"),
        ("sys_vendor", "system_vendor"),
    ];
    host.sys_names("class/dmi/id")?;
    let texts = FILES.map(|(file, label)| (label, host.sys(&format!("class/dmi/id/{file}")).ok()));
    let labels: Vec<(&str, &str)> =
        texts.iter().filter_map(|(label, text)| Some((*label, text.as_deref()?.trim()))).collect();
    out.gauge("node_dmi_info", "DMI information from the firmware. The value is always 1.").add(&labels, 1.0);
    Ok(())
}

/// Collects CPU frequencies, which the kernel reports in kHz.
pub fn cpufreq(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const CPUS: &str = "devices/system/cpu";
    let cpus = host.sys_names(CPUS)?;
    let cpus =
        cpus.iter().filter_map(|name| name.strip_prefix("cpu")).filter(|cpu| cpu.parse::<u32>().is_ok());
    let cpus: Vec<&str> =
        cpus.filter(|cpu| host.sys.join(format!("{CPUS}/cpu{cpu}/cpufreq")).exists()).collect();
    if cpus.is_empty() {
        return Ok(());
    }
    for (file, name, help) in [
        ("cpuinfo_cur_freq", "node_cpu_frequency_hertz", "Frequency of the CPU in hertz."),
        ("cpuinfo_avg_freq", "node_cpu_frequency_avg_hertz", "Average frequency of the CPU."),
        ("cpuinfo_min_freq", "node_cpu_frequency_min_hertz", "Minimum frequency of the CPU."),
        ("cpuinfo_max_freq", "node_cpu_frequency_max_hertz", "Maximum frequency of the CPU."),
        ("scaling_cur_freq", "node_cpu_scaling_frequency_hertz", "Current scaled frequency of the CPU."),
        ("scaling_min_freq", "node_cpu_scaling_frequency_min_hertz", "Minimum scaled frequency of the CPU."),
        ("scaling_max_freq", "node_cpu_scaling_frequency_max_hertz", "Maximum scaled frequency of the CPU."),
    ] {
        let family = out.get_or_create(name, help, Kind::Gauge);
        for cpu in &cpus {
            if let Ok(kilohertz) = host.sys_number(&format!("{CPUS}/cpu{cpu}/cpufreq/{file}")) {
                family.add(&[("cpu", cpu)], kilohertz * 1000.0);
            }
        }
    }
    let family = out.gauge("node_cpu_scaling_governor", "Whether the CPU uses this frequency governor.");
    for cpu in &cpus {
        let dir = format!("{CPUS}/cpu{cpu}/cpufreq");
        let Ok(current) = host.sys(&format!("{dir}/scaling_governor")) else { continue };
        let available_governors = host.sys(&format!("{dir}/scaling_available_governors")).unwrap_or_default();
        for governor in available_governors.split_ascii_whitespace() {
            family.add(&[("cpu", cpu), ("governor", governor)], f64::from(u8::from(governor == current)));
        }
    }
    Ok(())
}

/// Collects the energy used by packages, cores and memory, on processors that support RAPL.
pub fn rapl(host: &mut Host, out: &mut Page) -> io::Result<()> {
    const ZONES: &str = "class/powercap";
    let mut seen = HashMap::<String, usize>::new();
    for zone in host.sys_names(ZONES)?.iter().filter(|name| name.contains(':')) {
        let name = host.sys(&format!("{ZONES}/{zone}/name"))?;
        // A name such as `package-0` includes the zone's index.
        let (name, index) = match name.rsplit_once('-') {
            Some((name, index)) if index.parse::<u32>().is_ok() => (name.to_owned(), index.to_owned()),
            _ => {
                let count = seen.entry(name.clone()).or_default();
                *count += 1;
                (name, (*count - 1).to_string())
            }
        };
        let joules = number(&host.sys(&format!("{ZONES}/{zone}/energy_uj"))?)? / 1e6;
        let path = host.sys.join(ZONES).join(zone);
        let family = format!("node_rapl_{}_joules_total", name.replace('-', "_"));
        let help = format_args!("Energy used by the {name} zone, in joules.");
        out.get_or_create(family, help, Kind::Counter)
            .add(&[("index", &index), ("path", &path.to_string_lossy())], joules);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::unix::tests::values::assert_all_samples;

    #[test]
    fn each_timex_sample_has_the_value_of_its_field() {
        let clock = ClockState {
            is_synchronized: true,
            offset: 2.0,
            frequency: 3.0,
            max_error: 4.0,
            estimated_error: 5.0,
            status: 6.0,
            constant: 7.0,
            tick: 8.0,
            pps_frequency: 9.0,
            pps_jitter: 10.0,
            pps_shift: 11.0,
            pps_stability: 12.0,
            pps_jitter_count: 13.0,
            pps_calibration_count: 14.0,
            pps_error_count: 15.0,
            pps_stability_exceeded_count: 16.0,
            tai_offset: 17.0,
        };

        let mut out = Page::default();
        write_clock_state(&clock, &mut out);

        let expected = "node_timex_sync_status 1\n\
            node_timex_offset_seconds 2\n\
            node_timex_frequency_adjustment_ratio 3\n\
            node_timex_maxerror_seconds 4\n\
            node_timex_estimated_error_seconds 5\n\
            node_timex_status 6\n\
            node_timex_loop_time_constant 7\n\
            node_timex_tick_seconds 8\n\
            node_timex_pps_frequency_hertz 9\n\
            node_timex_pps_jitter_seconds 10\n\
            node_timex_pps_shift_seconds 11\n\
            node_timex_pps_stability_hertz 12\n\
            node_timex_pps_jitter_total 13\n\
            node_timex_pps_calibration_total 14\n\
            node_timex_pps_error_total 15\n\
            node_timex_pps_stability_exceeded_total 16\n\
            node_timex_tai_offset_seconds 17";
        assert_all_samples(&out.finish(), expected);
    }
}
