//! Compares the values under Wine with those of the Linux host. `cargo xtask windows --exporter` builds the
//! `print_metrics` example, prepares the Wine prefix and runs these tests one at a time.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, clippy::expect_used)] // Clippy allows them only inside test functions.

mod program;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::time::UNIX_EPOCH;

use program::{Page, example, prefix, run, wine};

const MEBIBYTE: f64 = 1024.0 * 1024.0;

/// Reads the lines of a file that consist of a name and numbers.
fn table(path: &str) -> BTreeMap<String, Vec<f64>> {
    let text = fs::read_to_string(path).unwrap();
    let rows = text.lines().filter_map(|line| {
        let mut fields = line.split([' ', ':']).filter(|field| !field.is_empty());
        let name = fields.next()?.to_owned();
        Some((name, fields.map(|field| field.parse().ok()).collect::<Option<_>>()?))
    });
    rows.collect()
}

fn sum(row: &[f64], columns: &[usize]) -> f64 {
    columns.iter().map(|column| row[*column]).sum()
}

fn unix_seconds() -> f64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs() as f64
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn processor_times_match_proc_stat() {
    let before = table("/proc/stat");
    let page = Page::collect();
    let after = table("/proc/stat");

    let cores: Vec<usize> = before.keys().filter_map(|name| name.strip_prefix("cpu")?.parse().ok()).collect();
    assert_eq!(page.value("windows_cpu_logical_processor{}"), cores.len() as f64);

    // Wine counts nice time as user time, and all other time except idle time as privileged time.
    let modes: [(&str, &[usize]); 3] =
        [("user", &[0, 1]), ("idle", &[3]), ("privileged", &[2, 4, 5, 6, 7, 8, 9])];
    let ticks_per_second = rustix::param::clock_ticks_per_second() as f64;
    for core in cores {
        for (mode, columns) in modes {
            let [before, after] =
                [&before, &after].map(|stat| sum(&stat[&format!("cpu{core}")], columns) / ticks_per_second);
            let series = format!(r#"windows_cpu_time_total{{core="0,{core}",mode="{mode}"}}"#);
            // Linux can move a few ticks between idle and iowait.
            page.assert_between(&series, before, after, 0.1);
        }
    }
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn drive_space_matches_statvfs() {
    let drive = prefix().join("drive_c");
    let before = rustix::fs::statvfs(&drive).unwrap();
    let page = Page::collect();
    let after = rustix::fs::statvfs(&drive).unwrap();

    let size = (before.f_blocks * before.f_frsize) as f64;
    page.assert_between(r#"windows_logical_disk_size_bytes{volume="C:"}"#, size, size, MEBIBYTE);

    // Other programs can create and delete files between the readings.
    let [before, after] = [before, after].map(|space| (space.f_bavail * space.f_frsize) as f64);
    page.assert_between(r#"windows_logical_disk_free_bytes{volume="C:"}"#, before, after, 64.0 * MEBIBYTE);
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn serial_number_matches_the_command_prompt() {
    let output = run(wine().args(["cmd", "/c", "vol", "C:"]));
    let serial_number = output.split_whitespace().last().unwrap().replace('-', "");
    let serial_number = u32::from_str_radix(&serial_number, 16).unwrap();

    let page = Page::collect();
    let volumes = page.series("windows_logical_disk_info");
    let labels = format!(r#"serial_number="{serial_number:X}",type="fixed",volume="C:""#);
    assert!(volumes.keys().any(|info| info.contains(&labels)), "{volumes:?} differs from {output}");
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn adapters_match_proc_net_dev() {
    let before = table("/proc/net/dev");
    let page = Page::collect();
    let after = table("/proc/net/dev");

    // Wine adds the multicast packets in column 7 to the received packets, which already include them.
    let counters: [(&str, &[usize]); 10] = [
        ("bytes_received", &[0]),
        ("bytes_sent", &[8]),
        ("bytes", &[0, 8]),
        ("packets_received", &[1, 7]),
        ("packets_sent", &[9]),
        ("packets", &[1, 7, 9]),
        ("packets_received_errors", &[2]),
        ("packets_received_discarded", &[3]),
        ("packets_outbound_errors", &[10]),
        ("packets_outbound_discarded", &[11]),
    ];
    let nics: Vec<&String> = before.keys().filter(|nic| *nic != "lo").collect();
    assert!(!nics.is_empty(), "this test needs a network interface besides the loopback interface");

    for nic in nics {
        for (name, columns) in counters {
            let series = format!(r#"windows_net_{name}_total{{nic="{nic}"}}"#);
            page.assert_between(&series, sum(&before[nic], columns), sum(&after[nic], columns), 0.0);
        }

        let mac = fs::read_to_string(format!("/sys/class/net/{nic}/address")).unwrap().trim().to_uppercase();
        if mac.len() == "00:00:00:00:00:00".len() {
            page.value(&format!(r#"windows_net_nic_info{{friendly_name="{nic}",mac="{mac}",nic="{nic}"}}"#));
        }

        if fs::read_to_string(format!("/sys/class/net/{nic}/operstate")).unwrap().trim() == "up" {
            assert_eq!(
                page.value(&format!(r#"windows_net_nic_operation_status{{nic="{nic}",status="up"}}"#)),
                1.0
            );
        }
    }
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn addresses_belong_to_the_host() {
    let page = Page::collect();

    let addresses = page.series(r#"windows_net_nic_address_info{address=""#);
    assert!(!addresses.is_empty(), "this test needs an address besides the loopback address");

    // A socket can only be bound to a local address.
    for labels in addresses.keys() {
        let (address, _) = labels.split_once('"').unwrap();
        std::net::UdpSocket::bind((address, 0)).unwrap_or_else(|error| panic!("{address}: {error}"));
    }
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn boot_time_and_host_name_match_the_kernel() {
    let page = Page::collect();

    // The kernel rounds its value down to seconds.
    let boot_time = table("/proc/stat")["btime"][0];
    page.assert_between("windows_system_boot_time_timestamp{}", boot_time, boot_time + 1.0, 1.0);

    // Wine can change the case of the name.
    let name = fs::read_to_string("/proc/sys/kernel/hostname").unwrap().trim().to_lowercase();
    let label = format!(r#"hostname="{}""#, name.split('.').next().unwrap());
    let names = page.series("windows_os_hostname");
    assert!(names.keys().any(|labels| labels.to_lowercase().contains(&label)), "{names:?}");
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn version_matches_the_command_prompt() {
    let output = run(wine().args(["cmd", "/c", "ver"]));
    let version = output.split_whitespace().last().unwrap();

    let page = Page::collect();
    let info = page.series("windows_os_info");
    let (labels, _) = info.first_key_value().unwrap();
    assert!(labels.contains(&format!(",version={version:?}")), "{labels} differs from {output}");
    assert!(labels.contains("Windows"), "{labels}");
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn services_match_their_registration() {
    // An interrupted run leaves the service behind.
    wine().args(["sc", "delete", "probe"]).status().unwrap();
    run(wine().args([
        "sc",
        "create",
        "probe",
        "binPath=",
        "probe.exe --flag",
        "start=",
        "disabled",
        "DisplayName=",
        "Test probe",
    ]));
    let before = unix_seconds();
    run(wine().args(["net", "start", "Spooler"]));

    let page = Page::collect();
    let after = unix_seconds();
    run(wine().args(["net", "stop", "Spooler"]));
    run(wine().args(["sc", "delete", "probe"]));

    for series in [
        r#"info{display_name="Test probe",name="probe",path_name="probe.exe --flag",run_as="LocalSystem"}"#,
        r#"start_mode{name="probe",start_mode="disabled"}"#,
        r#"state{name="probe",state="stopped"}"#,
        r#"state{name="Spooler",state="running"}"#,
    ] {
        assert_eq!(page.value(&format!("windows_service_{series}")), 1.0, "{series}");
    }
    assert!(page.series(r#"windows_service_process{name="probe""#).is_empty());
    page.assert_between(r#"windows_service_process{name="Spooler""#, before, after, 1.0);
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn absent_counters_are_reported_and_have_no_series() {
    let page = Page::collect();

    let errors = page.errors();
    assert!(errors.len() == 4 && errors.iter().all(|error| error.contains("unavailable")), "{errors:#?}");
    for name in ["cpu_interrupts", "logical_disk_reads", "net_current_bandwidth", "system_context_switches"] {
        assert!(page.series(&format!("windows_{name}")).is_empty(), "{name}");
    }
}

#[test]
#[ignore = "needs Wine: cargo xtask windows --exporter"]
fn performance_counters_are_read_from_a_mock_library() {
    let directory = tempfile::tempdir().unwrap();
    let program = directory.path().join("print_metrics.exe");
    fs::copy(example(), &program).unwrap();

    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/pdh_mock.c");
    run(Command::new("x86_64-w64-mingw32-gcc")
        .args(["-shared", source, "-o"])
        .arg(directory.path().join("pdh.dll")));
    let overrides = std::env::var("WINEDLLOVERRIDES").unwrap_or_default() + ";pdh=n";
    let page = Page(run(wine().arg(program).env("WINEDLLOVERRIDES", overrides)));

    assert_eq!(page.errors(), [r#"the performance counters of "Processor Information" lack % C3 Time"#]);
    for (name, labels, value) in [
        ("cpu_logical_processor", "{}", 1.0),
        ("cpu_cstate_seconds_total", r#"{core="0,0",state="c1"}"#, 800.0),
        ("logical_disk_size_bytes", r#"{volume="C:"}"#, 2048.0 * MEBIBYTE),
        ("net_current_bandwidth_bytes", r#"{nic="Réseau"}"#, 1e9),
        ("system_context_switches_total", "{}", 8e9),
    ] {
        assert_eq!(page.series(&format!("windows_{name}")), BTreeMap::from([(labels, value)]), "{name}");
    }
}
