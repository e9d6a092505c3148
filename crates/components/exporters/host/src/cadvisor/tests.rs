//! Tests that compare the metrics for a recorded machine with cAdvisor's.

use std::fs;
use std::path::Path;

use component::exporter::text;

use super::*;

/// Creates a mock machine from files and returns its metrics.
fn collect_metrics(
    files: &[(&str, &str)],
    containers: &BTreeMap<String, ContainerInfo>,
    arguments: &str,
) -> String {
    let dir = tempfile::tempdir().unwrap();
    for (path, content) in files {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }
    let resolve = |path: &str| dir.path().join(path);
    let paths = HostPaths {
        cgroups: resolve("groups"),
        root: resolve(""),
        proc: resolve("proc"),
        sys: resolve("sys"),
    };
    let arguments: Arguments = syntax::decode_str(arguments, &syntax::Scope::new()).unwrap();
    let tree = CgroupTree::open(&paths.cgroups).unwrap();
    let collection = Collection {
        metric_groups: arguments.metric_groups(),
        arguments: Arc::new(arguments),
        machine: Arc::new(Machine::new(paths)),
        disk_usage: Arc::default(),
    };
    text(&collection.collect(&tree, &tree.names().unwrap(), containers, "").0)
}

fn assert_contains_lines(page: &str, lines: &[&str]) {
    for line in lines {
        assert!(page.lines().any(|actual| actual == *line), "{line}\n{page}");
    }
}

const ID: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

#[test]
fn cgroup_v2_metrics_are_exposed() {
    let group =
        "groups/system.slice/docker-0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef.scope";
    let files: Vec<(String, &str)> = [
        ("cpu.stat", "usage_usec 3000000\nuser_usec 2000000\nsystem_usec 1000000\nnr_periods 9\nnr_throttled 4\nthrottled_usec 500000\n"),
        ("cpu.max", "50000 100000\n"),
        ("cpu.weight", "100\n"),
        ("cpu.pressure", "some avg10=0.00 avg60=0.00 avg300=0.00 total=1500000\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n"),
        ("memory.current", "1000\n"),
        ("memory.max", "max\n"),
        ("memory.peak", "2000\n"),
        ("memory.stat", "anon 300\nfile 600\nfile_mapped 50\ninactive_file 400\nactive_file 200\npgfault 7\npgmajfault 1\n"),
        ("memory.events", "low 0\nhigh 0\nmax 3\noom 1\noom_kill 2\n"),
        ("io.stat", "7:99 rbytes=4096 wbytes=8192 rios=1 wios=2 dbytes=0 dios=0\n"),
    ]
    .map(|(file, text)| (format!("{group}/{file}"), text))
    .into();
    let mut files: Vec<(&str, &str)> = files.iter().map(|(path, text)| (&**path, *text)).collect();
    files.push(("groups/cgroup.controllers", "cpu memory io\n"));
    files.push(("groups/dev-sda.mount/cpu.stat", "usage_usec 1\n"));
    files.push(("proc/7/net/dev", "Inter-|\n face |\n    lo: 1 1 0 0 0 0 0 0 1 1 0 0 0 0 0 0\n  eth0: 10 2 0 0 0 0 0 0 30 4 0 0 0 0 0 0\n"));
    let containers = ContainerInfo {
        name: "web".to_owned(),
        labels: BTreeMap::from([("com.x/y".to_owned(), "z".to_owned())]),
        pid: 7,
        has_network: true,
        ..ContainerInfo::default()
    };
    let id = format!("/system.slice/docker-{ID}.scope");
    let page = collect_metrics(&files, &BTreeMap::from([(id.clone(), containers)]), "");
    let page = page.replace(&format!("container_label_com_x_y=\"z\",id=\"{id}\",name=\"web\""), "web");
    let expected = [
        "container_cpu_usage_seconds_total{web,cpu=\"total\"} 3",
        "container_cpu_cfs_throttled_seconds_total{web} 0.5",
        "container_spec_cpu_quota{web} 50000",
        "container_spec_cpu_shares{web} 2597",
        "container_pressure_cpu_waiting_seconds_total{web} 1.5",
        "container_memory_working_set_bytes{web} 600",
        "container_memory_max_usage_bytes{web} 2000",
        "container_memory_failcnt{web} 3",
        "container_oom_events_total{web} 2",
        "container_spec_memory_limit_bytes{web} 0",
        "container_fs_writes_bytes_total{web,device=\"\"} 8192",
        "container_network_transmit_bytes_total{web,interface=\"eth0\"} 30",
    ];
    assert_contains_lines(&page, &expected);
    assert!(!page.contains("dev-sda.mount") && !page.contains("interface=\"lo\""), "{page}");
}

#[test]
fn only_selected_cgroups_and_metrics_are_exposed() {
    let files = [
        ("groups/cpuacct/cpuacct.stat", "user 100\nsystem 50\n"),
        ("groups/cpuacct/a/cpuacct.stat", "user 300\nsystem 50\n"),
        ("groups/memory/b/memory.stat", "total_rss 5\n"),
    ];
    let page = collect_metrics(&files, &BTreeMap::new(), "");
    assert_contains_lines(
        &page,
        &["container_cpu_user_seconds_total{id=\"/a\"} 3", "container_memory_rss{id=\"/b\"} 5"],
    );
    let page = collect_metrics(&files, &BTreeMap::new(), "docker_only = true");
    assert!(page.contains("id=\"/\"") && !page.contains("id=\"/a\""), "{page}");
    let page = collect_metrics(
        &files,
        &BTreeMap::new(),
        "raw_cgroup_prefix_allowlist = [\"/b\"]\nenabled_metrics = [\"cpu\"]",
    );
    assert!(
        page.contains("id=\"/b\"") && !page.contains("id=\"/a\"") && !page.contains("memory_rss"),
        "{page}"
    );
}

#[test]
fn disabled_metrics_replaces_the_default_list() {
    let kinds = |text| {
        syntax::decode_str::<Arguments>(text, &syntax::Scope::new())
            .map(|arguments| arguments.metric_groups())
    };
    assert!(!kinds("").unwrap().has("tcp"));
    let custom = kinds("disabled_metrics = [\"cpu\"]").unwrap();
    assert!(custom.has("tcp") && !custom.has("cpu"));
    let error = kinds("enabled_metrics = [\"cpus\"]").unwrap_err().to_string();
    assert!(error.contains("unknown metric group \"cpus\""), "{error}");
    assert!(CgroupTree::open(Path::new("/nowhere")).is_err());
}
