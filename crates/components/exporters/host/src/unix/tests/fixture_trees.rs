//! Tests against small `/proc` and `/sys` trees, for hardware and states that the local machine lacks.
//!
//! The files follow the kernel's documentation, and the expected series follow node_exporter.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use super::{FixtureTree, page};
use crate::unix::names;

/// Asserts that the page has exactly one sample of each series, with the given value up to rounding.
#[track_caller]
fn assert_samples(page: &str, expected: &[(&str, f64)]) {
    for (series, value) in expected {
        let values: Vec<f64> = page
            .lines()
            .filter_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
            .collect();
        assert!(
            matches!(values[..], [actual] if (actual - value).abs() <= value.abs() * 1e-12),
            "expected {series} {value} in\n{page}"
        );
    }
}

#[tokio::test]
async fn raid_array_is_degraded_after_a_disk_fails() {
    let mdstat = |members: &str, status: &str| {
        format!(
            "Personalities : [raid1]\nmd3 : active raid1 {members}\n      \
             4096 blocks super 1.2 {status}\n      \nunused devices: <none>"
        )
    };
    let tree = FixtureTree::new(&[
        ("proc/mdstat", &mdstat("vdc[2] vdb[1] vda[0]", "[3/3] [UUU]")),
        ("sys/block/md3/md/raid_disks", "3"),
        ("sys/block/md3/md/degraded", "0"),
    ]);
    let exporter = tree.exporter("mdadm", "");
    let assert_disks = |page: &str, active: f64, failed: f64| {
        assert_samples(
            page,
            &[
                (r#"node_md_disks{device="md3",state="active"}"#, active),
                (r#"node_md_disks{device="md3",state="failed"}"#, failed),
                (r#"node_md_disks{device="md3",state="spare"}"#, 0.0),
                (r#"node_md_disks_required{device="md3"}"#, 3.0),
                (r#"node_md_raid_disks{device="md3"}"#, 3.0),
                (r#"node_md_degraded{device="md3"}"#, failed),
                (r#"node_md_state{device="md3",state="active"}"#, 1.0),
                (r#"node_md_state{device="md3",state="inactive"}"#, 0.0),
            ],
        );
    };
    assert_disks(&page(&exporter).await, 3.0, 0.0);

    tree.write("proc/mdstat", &mdstat("vdc[2] vdb[1](F) vda[0]", "[3/2] [U_U]"));
    tree.write("sys/block/md3/md/degraded", "1");
    assert_disks(&page(&exporter).await, 2.0, 1.0);
}

#[tokio::test]
async fn bond_counts_only_links_that_are_up_as_active() {
    let tree = FixtureTree::new(&[
        ("sys/class/net/bonding_masters", "bond0 bond1"),
        ("sys/class/net/bond0/bonding/slaves", "eth0 eth1"),
        ("sys/class/net/bond0/lower_eth0/bonding_slave/mii_status", "up"),
        ("sys/class/net/bond0/lower_eth1/bonding_slave/mii_status", "up"),
        ("sys/class/net/bond1/bonding/slaves", ""),
    ]);
    let exporter = tree.exporter("bonding", "");

    for (status, active) in [("up", 2.0), ("down", 1.0)] {
        tree.write("sys/class/net/bond0/lower_eth1/bonding_slave/mii_status", status);
        assert_samples(
            &page(&exporter).await,
            &[
                (r#"node_bonding_slaves{master="bond0"}"#, 2.0),
                (r#"node_bonding_active{master="bond0"}"#, active),
                (r#"node_bonding_slaves{master="bond1"}"#, 0.0),
                (r#"node_bonding_active{master="bond1"}"#, 0.0),
            ],
        );
    }
}

#[tokio::test]
async fn hwmon_chips_are_named_and_filtered_by_device() {
    let tree = FixtureTree::new(&[]);
    for (index, millidegrees) in ["48000", "93500"].into_iter().enumerate() {
        let chip = format!("sys/class/hwmon/hwmon{index}");
        tree.write(&format!("{chip}/name"), "coretemp");
        tree.write(&format!("{chip}/temp1_input"), millidegrees);
        tree.write(&format!("{chip}/temp1_crit"), "90000");

        let device = tree.prepare(&format!("sys/devices/platform/coretemp.{index}"));
        fs::create_dir(&device).unwrap();
        symlink(device, tree.prepare(&format!("{chip}/device"))).unwrap();
    }

    for (filter, has_first_chip) in
        [("", true), ("chip_include = \"coretemp_1\"", false), ("chip_exclude = \"coretemp_0\"", false)]
    {
        let page = page(&tree.exporter("hwmon", &format!("hwmon {{\n{filter}\n}}"))).await;
        assert_samples(
            &page,
            &[
                (r#"node_hwmon_temp_celsius{chip="platform_coretemp_1",sensor="temp1"}"#, 93.5),
                (r#"node_hwmon_temp_crit_celsius{chip="platform_coretemp_1",sensor="temp1"}"#, 90.0),
            ],
        );
        assert_eq!(page.contains("platform_coretemp_0"), has_first_chip, "{page}");
    }
}

/// The columns are user, nice, system, idle, iowait, irq, softirq, steal, guest and guest_nice, in 1/100 s.
const PROC_STAT: &str = "cpu  900 800 700 600 500 400 300 200 150 50\n\
    cpu0 900 800 700 600 500 400 300 200 150 50";

#[tokio::test]
async fn cpu_guest_time_is_exposed_on_request() {
    let tree = FixtureTree::new(&[("proc/stat", PROC_STAT)]);
    assert!(!page(&tree.exporter("cpu", "")).await.contains("node_cpu_guest_seconds_total"));

    assert_samples(
        &page(&tree.exporter("cpu", "cpu {\nguest = true\n}")).await,
        &[
            (r#"node_cpu_guest_seconds_total{cpu="0",mode="user"}"#, 1.5),
            (r#"node_cpu_guest_seconds_total{cpu="0",mode="nice"}"#, 0.5),
            (r#"node_cpu_seconds_total{cpu="0",mode="user"}"#, 9.0),
            (r#"node_cpu_seconds_total{cpu="0",mode="steal"}"#, 2.0),
        ],
    );
}

#[tokio::test]
async fn cpu_flag_and_bug_filters_imply_info() {
    const CPUINFO: &str = "processor\t: 0\nvendor_id\t: Acme\ncpu family\t: 6\nmodel\t\t: 85\n\
        model name\t: Acme One\nstepping\t: 7\nmicrocode\t: 0x2f\ncache size\t: 512 KB\n\
        physical id\t: 1\ncore id\t\t: 3\nflags\t\t: fpu aes avx\nbugs\t\t: spectre_v1 mds\n";
    const INFO: &str = "node_cpu_info{package=\"1\",core=\"3\",cpu=\"0\",vendor=\"Acme\",family=\"6\",\
        model=\"85\",model_name=\"Acme One\",microcode=\"0x2f\",stepping=\"7\",cachesize=\"512 KB\"}";
    let tree = FixtureTree::new(&[("proc/stat", PROC_STAT), ("proc/cpuinfo", CPUINFO)]);

    for (argument, expected) in [
        ("", &[][..]),
        ("info = true", &[INFO]),
        ("flags_include = \"^aes$\"", &[INFO, r#"node_cpu_flag_info{flag="aes"}"#]),
        ("bugs_include = \"^spectre\"", &[INFO, r#"node_cpu_bug_info{bug="spectre_v1"}"#]),
    ] {
        let page = page(&tree.exporter("cpu", &format!("cpu {{\n{argument}\n}}"))).await;
        let info_lines = page.lines().filter(|line| line.starts_with("node_cpu_") && line.contains("_info{"));
        let series: Vec<&str> = info_lines.filter_map(|line| line.strip_suffix(" 1")).collect();
        assert_eq!(series, expected, "{argument}");
    }
}

#[tokio::test]
async fn file_system_is_read_only_after_a_remount() {
    let mountinfo = |options: &str| format!("31 1 254:1 / /data rw,relatime - ext4 /dev/vda1 {options}");
    let tree = FixtureTree::new(&[("sys/kernel/uevent_seqnum", "1"), ("root/data/file", "")]);
    let exporter = tree.exporter("filesystem", "");
    let series =
        r#"node_filesystem_readonly{device="/dev/vda1",mountpoint="/data",fstype="ext4",device_error=""}"#;

    for (options, is_read_only) in [("rw,errors=remount-ro", 0.0), ("ro,errors=remount-ro", 1.0), ("rw", 0.0)]
    {
        tree.write("proc/1/mountinfo", &mountinfo(options));

        // The second scrape of an unchanged table tries to watch it, and the third would rely on the watch.
        for _ in 0..3 {
            assert_samples(&page(&exporter).await, &[(series, is_read_only)]);
        }
    }
}

#[tokio::test]
async fn power_supplies_are_exposed_unless_ignored() {
    // The kernel's units are µV and tenths of a degree Celsius.
    let tree = FixtureTree::new(&[
        ("sys/class/power_supply/AC/online", "1"),
        ("sys/class/power_supply/BAT0/type", "Battery"),
        ("sys/class/power_supply/BAT0/voltage_now", "12500000"),
        ("sys/class/power_supply/BAT0/temp", "315"),
    ]);

    let page =
        page(&tree.exporter("powersupplyclass", "powersupply {\nignored_supplies = \"^AC$\"\n}")).await;
    assert_samples(
        &page,
        &[
            (r#"node_power_supply_voltage_volt{power_supply="BAT0"}"#, 12.5),
            (r#"node_power_supply_temp_celsius{power_supply="BAT0"}"#, 31.5),
            (r#"node_power_supply_info{power_supply="BAT0",type="Battery"}"#, 1.0),
        ],
    );
    assert!(!page.contains("\"AC\""), "{page}");
}

#[tokio::test]
async fn tape_drives_are_exposed_unless_ignored() {
    let tree = FixtureTree::new(&[
        ("sys/class/scsi_tape/st0/stats/write_byte_cnt", "8192"),
        ("sys/class/scsi_tape/st0/stats/io_ns", "2500000000"),
        // The non-rewinding device is the same drive as `st0`.
        ("sys/class/scsi_tape/nst0/stats/write_byte_cnt", "8192"),
        ("sys/class/scsi_tape/st1/stats/write_byte_cnt", "512"),
    ]);

    let page = page(&tree.exporter("tapestats", "tapestats {\nignored_devices = \"^st1$\"\n}")).await;
    assert_samples(
        &page,
        &[
            (r#"node_tape_written_bytes_total{device="st0"}"#, 8192.0),
            (r#"node_tape_io_time_seconds_total{device="st0"}"#, 2.5),
        ],
    );
    assert!(!page.contains("\"nst0\"") && !page.contains("\"st1\""), "{page}");
}

#[tokio::test]
async fn bcache_priority_stats_are_exposed_on_request() {
    let tree =
        FixtureTree::new(&[("sys/fs/bcache/a-b/cache0/priority_stats", "Unused:\t\t62%\nMetadata:\t3%")]);
    assert!(!page(&tree.exporter("bcache", "")).await.contains("priority_stats"));

    assert_samples(
        &page(&tree.exporter("bcache", "bcache {\npriority_stats = true\n}")).await,
        &[
            (r#"node_bcache_priority_stats_unused_percent{uuid="a-b",cache_device="cache0"}"#, 62.0),
            (r#"node_bcache_priority_stats_metadata_percent{uuid="a-b",cache_device="cache0"}"#, 3.0),
        ],
    );
}

#[tokio::test]
async fn network_devices_are_read_again_after_a_uevent() {
    // The collector caches its output only if sysfs has the same devices as the kernel's netlink dump.
    let tree = FixtureTree::new(&[("sys/kernel/uevent_seqnum", "1"), ("sys/class/net/lo/mtu", "1500")]);
    let local_devices = PathBuf::from("/sys/class/net");
    for device in names(&local_devices).unwrap() {
        for file in ["ifindex", "address"] {
            if let Ok(text) = fs::read_to_string(local_devices.join(&device).join(file)) {
                tree.write(&format!("sys/class/net/{device}/{file}"), text.trim_end());
            }
        }
    }

    let exporter = tree.exporter("netclass", "");
    for _ in 0..2 {
        assert_samples(&page(&exporter).await, &[(r#"node_network_mtu_bytes{device="lo"}"#, 1500.0)]);
    }

    // The netlink dump does not change, so only the uevent reveals the new device.
    tree.write("sys/class/net/hotplug0/mtu", "9000");
    tree.write("sys/kernel/uevent_seqnum", "2");
    assert_samples(&page(&exporter).await, &[(r#"node_network_mtu_bytes{device="hotplug0"}"#, 9000.0)]);
}

#[tokio::test]
async fn ipvs_backends_with_equal_labels_are_summed() {
    // The totals, addresses and ports are hexadecimal, and the columns of a backend are decimal.
    let tree = FixtureTree::new(&[
        (
            "proc/net/ip_vs_stats",
            "Total Incoming Outgoing Incoming Outgoing\nConns Packets Packets Bytes Bytes\n1F 2 3 4 5",
        ),
        (
            "proc/net/ip_vs",
            "IP Virtual Server version 1.2.1 (size=4096)\nProt LocalAddress:Port Scheduler Flags\n  \
             -> RemoteAddress:Port Forward Weight ActiveConn InActConn\nTCP  0A000001:0050 rr\n  \
             -> 0A000102:1F90 Masq 1 10 4\n  -> 0A000103:1F90 Masq 2 20 5",
        ),
    ]);

    let backend = "node_ipvs_backend_connections_active{local_address=\"10.0.0.1\",local_port=\"80\",\
        remote_address=\"10.0.1.3\",remote_port=\"8080\",proto=\"TCP\",local_mark=\"\"}";
    assert_samples(
        &page(&tree.exporter("ipvs", "")).await,
        &[("node_ipvs_connections_total", 31.0), (backend, 20.0)],
    );

    assert_samples(
        &page(&tree.exporter("ipvs", "ipvs {\nbackend_labels = [\"local_port\"]\n}")).await,
        &[
            (r#"node_ipvs_backend_weight{local_port="80"}"#, 3.0),
            (r#"node_ipvs_backend_connections_active{local_port="80"}"#, 30.0),
            (r#"node_ipvs_backend_connections_inactive{local_port="80"}"#, 9.0),
        ],
    );
}
