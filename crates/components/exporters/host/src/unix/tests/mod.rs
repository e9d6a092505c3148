//! Tests against the local machine, and against machines with missing files.

mod fixture_trees;
pub mod values;

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use component::Services;
use syntax::Scope;

use super::*;

fn exporter(arguments: &str) -> Result<Unix, String> {
    let arguments: Arguments =
        syntax::decode_str(arguments, &Scope::new()).map_err(|error| error.to_string())?;
    let setup =
        Setup::detached("prometheus.exporter.unix.a", std::path::Path::new("/nowhere"), Services::default());
    Unix::new(&arguments, &setup).map_err(|error| error.to_string())
}

async fn page(exporter: &Unix) -> String {
    let mut families = Families::default();
    exporter.collect(&Scrape::with_timeout(Duration::from_secs(60)), &mut families).await.unwrap();
    families.into_text()
}

/// A temporary directory with a host's `proc`, `sys`, `root` and `udev` directories.
struct FixtureTree(tempfile::TempDir);

impl FixtureTree {
    fn new(files: &[(&str, &str)]) -> Self {
        let tree = Self(tempfile::tempdir().unwrap());
        files.iter().for_each(|(path, text)| tree.write(path, text));
        tree
    }

    /// Returns the absolute path of a file, and creates its parent directories.
    fn prepare(&self, path: &str) -> PathBuf {
        let path = self.0.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    /// Writes a file in place, with the final newline that the kernel adds.
    fn write(&self, path: &str, text: &str) {
        fs::write(self.prepare(path), format!("{text}\n")).unwrap();
    }

    /// Builds an exporter that runs one collector on this tree.
    fn exporter(&self, collector: &str, blocks: &str) -> Unix {
        let dir = self.0.path().display();
        exporter(&format!(
            "procfs_path = \"{dir}/proc\"\nsysfs_path = \"{dir}/sys\"\nrootfs_path = \"{dir}/root\"\n\
             udev_data_path = \"{dir}/udev\"\nset_collectors = [\"{collector}\"]\n{blocks}"
        ))
        .unwrap()
    }
}

#[tokio::test]
async fn local_machine_exposes_common_dashboard_metrics() {
    let page = page(&exporter("").unwrap()).await;
    for prefix in [
        "node_cpu_seconds_total{cpu=\"0\",mode=\"idle\"} ",
        "node_memory_MemAvailable_bytes ",
        "node_load1 ",
        "node_boot_time_seconds ",
        "node_filefd_allocated ",
        "node_network_receive_bytes_total{device=\"lo\"} ",
        "node_uname_info{sysname=\"Linux\"",
        "node_scrape_collector_success{collector=\"cpu\"} 1",
        "node_textfile_scrape_error 0",
    ] {
        assert!(page.lines().any(|line| line.starts_with(prefix)), "{prefix} is not in\n{page}");
    }
    let names: Vec<&str> =
        page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()).collect();
    assert_eq!(names.len(), names.iter().collect::<BTreeSet<_>>().len(), "a metric family is duplicated");
}

#[tokio::test]
async fn address_info_exposes_device_addresses() {
    let loopback =
        r#"node_network_address_info{address="127.0.0.1",device="lo",netmask="8",scope="link-local"} 1"#;
    for is_enabled in [true, false] {
        let arguments = format!("set_collectors = [\"netdev\"]\nnetdev {{\naddress_info = {is_enabled}\n}}");
        let text = page(&exporter(&arguments).unwrap()).await;
        assert_eq!(text.contains(loopback), is_enabled, "{text}");
    }
}

#[tokio::test]
async fn include_exporter_metrics_counts_scrapes() {
    let enabled = exporter("set_collectors = [\"uname\"]\ninclude_exporter_metrics = true").unwrap();
    for count in 0..2 {
        let expected = format!("promhttp_metric_handler_requests_total{{code=\"200\"}} {count}\n");
        assert!(page(&enabled).await.contains(&expected), "{expected}");
    }
    let disabled = exporter("set_collectors = [\"uname\"]").unwrap();
    assert!(!page(&disabled).await.contains("promhttp_metric_handler_requests"));
}

#[test]
fn collector_selection_matches_alloy() {
    let names = |arguments| exporter(arguments).unwrap().names;
    assert_eq!(names("set_collectors = [\"cpu\", \"stat\"]\ndisable_collectors = [\"stat\"]"), ["cpu"]);
    assert!(!names("disable_collectors = [\"cpu\"]").contains(&"cpu"));
    assert!(names("disable_collectors = [\"cpu\"]\nenable_collectors = [\"cpu\"]").contains(&"cpu"));
}

#[test]
fn unknown_collectors_are_reported_and_bad_options_rejected() {
    let health_message =
        exporter("enable_collectors = [\"wifi\"]\ndisable_collectors = [\"cpuu\", \"perf\"]")
            .unwrap()
            .degradation();
    assert_eq!(
        health_message.as_deref(),
        Some(
            "not supported yet: wifi (run node_exporter with only these collectors and scrape it); \
             unknown collectors: cpuu; the other collectors are unaffected"
        )
    );
    assert_eq!(exporter("").unwrap().degradation(), None);
    for (arguments, expected) in [
        (
            "netdev {\ndevice_include = \"a\"\ndevice_exclude = \"b\"\n}",
            "netdev: the include and exclude patterns are mutually exclusive",
        ),
        ("vmstat {\nfields = \"(\"\n}", "vmstat > fields"),
        ("ipvs {\nbackend_labels = [\"port\"]\n}", "unknown label \"port\"; expected one of local_address"),
    ] {
        let error = exporter(arguments).map(drop).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert!(exporter("disk {\ndevice_include = \"sda\"\n}").is_ok());
}

#[tokio::test]
async fn collectors_fail_independently_when_files_are_missing() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().display();
    let paths = format!("procfs_path = \"{root}\"\nsysfs_path = \"{root}\"\nrootfs_path = \"{root}\"");
    let page = page(&exporter(&paths).unwrap()).await;
    assert!(page.contains("node_scrape_collector_success{collector=\"cpu\"} 0"), "{page}");
    assert!(page.contains("node_scrape_collector_success{collector=\"uname\"} 1"), "{page}");
}

#[tokio::test]
#[allow(clippy::await_holding_lock)] // The held lock simulates a hanging collector.
async fn hanging_collector_does_not_block_the_scrape() {
    let exporter = exporter("set_collectors = [\"cpu\"]").unwrap();
    let _busy = exporter.machine.lock();
    let mut families = Families::default();
    exporter.collect(&Scrape::with_timeout(Duration::from_millis(50)), &mut families).await.unwrap();
    assert!(families.into_text().contains("node_scrape_collector_success{collector=\"cpu\"} 0"));
}

#[tokio::test]
async fn concurrent_scrapes_all_succeed() {
    let exporter = exporter("set_collectors = [\"uname\"]").unwrap();
    let pages = futures_util::future::join_all((0..8).map(|_| page(&exporter))).await;
    assert!(pages.iter().all(|page| page.contains("node_uname_info{")));
}

#[tokio::test]
async fn reused_device_name_is_read_as_a_new_device() {
    let dir = tempfile::tempdir().unwrap();
    let devices = dir.path().join("class/net");
    let device = |name: &str, mtu: &str| {
        fs::create_dir_all(devices.join(name)).unwrap();
        fs::write(devices.join(name).join("mtu"), mtu).unwrap();
    };
    device("eth0", "1500");
    let exporter = exporter(&format!(
        "sysfs_path = {:?}\nset_collectors = [\"netclass\"]",
        dir.path().display().to_string()
    ));
    let exporter = exporter.unwrap();
    assert!(page(&exporter).await.contains("node_network_mtu_bytes{device=\"eth0\"} 1500"));
    fs::rename(devices.join("eth0"), devices.join("wan0")).unwrap();
    device("eth0", "9000");
    let page = page(&exporter).await;
    for mtu in ["{device=\"eth0\"} 9000", "{device=\"wan0\"} 1500"] {
        assert!(page.contains(&format!("node_network_mtu_bytes{mtu}")), "{page}");
    }
}

#[tokio::test]
async fn absent_hardware_is_rechecked_after_a_uevent() {
    let dir = tempfile::tempdir().unwrap();
    let write = |path: &str, text: &str| {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    };
    write("kernel/uevent_seqnum", "7\n");
    let root = dir.path().display();
    let exporter =
        exporter(&format!("sysfs_path = \"{root}\"\nset_collectors = [\"nvme\", \"edac\"]")).unwrap();
    for _ in 0..4 {
        let page = page(&exporter).await;
        assert!(
            page.contains("success{collector=\"nvme\"} 0") && page.contains("success{collector=\"edac\"} 1")
        );
    }
    for (disk, uevent_seqnum) in [("nvme0", "8\n"), ("nvme1", "9\n")] {
        write(&format!("class/nvme/{disk}/model"), "fast");
        assert!(!page(&exporter).await.contains(disk));
        write("kernel/uevent_seqnum", uevent_seqnum);
        for _ in 0..3 {
            assert!(page(&exporter).await.contains(disk));
        }
    }
}

#[tokio::test]
async fn os_release_change_is_detected() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("etc")).unwrap();
    let root = dir.path().display();
    let exporter = exporter(&format!("rootfs_path = \"{root}\"\nset_collectors = [\"os\"]")).unwrap();
    for version in ["12", "13"] {
        fs::write(dir.path().join("new"), format!("VERSION_ID={version}\n")).unwrap();
        fs::rename(dir.path().join("new"), dir.path().join("etc/os-release")).unwrap();
        for _ in 0..2 {
            assert!(page(&exporter).await.contains(&format!("version_id=\"{version}\"")));
        }
    }
}
