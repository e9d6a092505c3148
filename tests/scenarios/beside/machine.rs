//! Host metrics of this machine and of a synthetic one, process metrics and systemd.

use std::path::Path;

use loadtest::process::Signal;
use tokio::process::Command;

use super::{Bench, assert_same, scrape};
use crate::support::{PATIENCE, collector, debian, debian_file, pause, until};

fn flags(collectors: &[&str]) -> String {
    collectors.iter().map(|name| format!(" --collector.{name}")).collect()
}

#[tokio::test]
async fn host_metrics_match_node_exporter() {
    let mut bench = Bench::new();
    let more = ["buddyinfo", "cgroups", "interrupts", "meminfo_numa", "sysctl"];
    let config = format!(
        "prometheus.exporter.unix \"a\" {{\nenable_collectors = {more:?}\ndisable_collectors = [\"processes\"]\n\
         cpu {{ guest = true }}\nsysctl {{\ninclude = [\"vm.swappiness\", \"kernel.printk\", \"net.ipv4.ip_local_port_range:a,b\"]\n\
         include_info = [\"kernel.ostype\"]\n}}\n}}"
    );
    bench.collector(&config, None).await;
    let flags = flags(&more)
        + " --no-collector.systemd --collector.sysctl.include=vm.swappiness --collector.sysctl.include=kernel.printk \
           --collector.sysctl.include=net.ipv4.ip_local_port_range:a,b --collector.sysctl.include-info=kernel.ostype";
    let theirs = bench.reference("node", &flags, None).await;
    let except = [
        "node_scrape_collector_duration_seconds",
        "node_network_info",
        "node_disk_info",
        "node_network_receive_nohandler",
        "node_textfile",
        "node_procs_running",
        // Running either exporter changes these values.
        "node_memory_AnonHugePages",
    ];
    assert_same(&theirs, &bench.ours("unix.a"), 300, &except).await;
}

/// Each line of the fixture is a path and its content. `\n` is a line break, `{a,b}` expands to several
/// files, and `#` expands to a unique number.
#[tokio::test]
async fn synthetic_host_metrics_match_node_exporter() {
    let mut bench = Bench::new();
    let mut numbers = 100..;
    for (paths, text) in include_str!("machine.txt").lines().filter_map(|line| line.split_once(": ")) {
        let (folder, files) = paths.trim_end_matches('}').split_once('{').unwrap_or((paths, ""));
        for file in files.split(',') {
            let number =
                |one| if one == '#' { numbers.next().unwrap().to_string() } else { String::from(one) };
            let text: String = text.replace("\\n", "\n").chars().map(number).collect();
            bench.write(&format!("{folder}{file}"), &(text + "\n"));
        }
    }
    let collectors = [
        "bcache",
        "btrfs",
        "fibrechannel",
        "infiniband",
        "ipvs",
        "ksmd",
        "nfs",
        "nfsd",
        "tapestats",
        "xfs",
        "zfs",
    ];
    let (proc, sys) = (bench.path("proc"), bench.path("sys"));
    let config = format!(
        "prometheus.exporter.unix \"a\" {{\nset_collectors = {collectors:?}\nprocfs_path = {proc:?}\n\
         sysfs_path = {sys:?}\nbcache {{ priority_stats = true }}\n}}"
    );
    bench.collector(&config, None).await;
    let flags = format!(
        "--collector.disable-defaults --path.procfs={proc} --path.sysfs={sys} --collector.bcache.priorityStats{}",
        flags(&collectors)
    );
    let theirs = bench.reference("node", &flags, None).await;
    let except = [
        "node_scrape_collector_duration_seconds",
        // Debian's version has these names on the wrong columns.
        "method=LayoutGet",
        "method=GetDeviceInfo",
        "method=Verify",
        "method=Write,proto=4",
        "method=RelLockOwner",
    ];
    assert_same(&theirs, &bench.ours("unix.a"), 350, &except).await;
}

/// Rarely changing data is cached between scrapes, but the first scrape after a change must reflect it.
#[tokio::test]
async fn device_and_mount_changes_appear_in_next_scrape() {
    let bench = Bench::new();
    let own = "unshare --net --mount --pid --fork --kill-child --mount-proc";
    let may =
        bench.program(&format!("{own} sh -c")).arg("command -v ip curl && ip link add type veth").output();
    if !may.await.is_ok_and(|output| output.status.success()) {
        return eprintln!("skipped: creating devices and mounts requires root, ip and curl");
    }
    let script = bench.write("changes.sh", include_str!("changes.sh"));
    let done = bench.program(&format!("{own} sh {script}")).arg(collector()).output().await.unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

#[tokio::test]
async fn sockets_are_counted_by_state() {
    let mut bench = Bench::new();
    bench.collector("prometheus.exporter.unix \"a\" { set_collectors = [\"tcpstat\"] }", None).await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let clients: Vec<_> =
        (0..50).map(|_| std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap()).collect();
    std::io::Write::write_all(&mut &clients[0], &[0; 5000]).unwrap();
    let shown = scrape(&bench.ours("unix.a")).await;
    // Other tests have sockets too.
    for (state, least) in [("listen", 2.0), ("established", 100.0), ("rx_queued_bytes", 5000.0)] {
        assert!(shown[&format!("node_tcp_connection_states{{state={state}}}")] >= least, "{shown:?}");
    }
}

#[tokio::test]
async fn processes() {
    let mut bench = Bench::new();
    let name = format!("watched-{}", bench.port);
    let config = format!("prometheus.exporter.process \"a\" {{\nmatcher {{ comm = [{name:?}] }}\n}}");
    bench.collector(&config, None).await;
    let file = bench.write("process.yml", &format!("process_names: [{{comm: [{name}]}}]"));
    let theirs = bench.reference("process", &format!("-config.path {file}"), None).await;
    // Both exporters count all activity of a process that started after them, and know start times only to
    // the second.
    scrape(&bench.ours("process.a")).await;
    pause(2).await;
    std::os::unix::fs::symlink(debian("prometheus-blackbox-exporter"), bench.path(&name)).unwrap();
    let port = crate::support::free_port();
    let mut watched = Command::new(bench.path(&name));
    watched.arg(format!("--web.listen-address=127.0.0.1:{port}"));
    watched.arg(format!("--config.file={}", bench.write("blackbox.yml", "modules: {}")));
    let watched = bench.start("watched", watched);
    watched.ready(&format!("http://127.0.0.1:{port}/metrics"), PATIENCE).await.unwrap();
    watched.signal(Signal::Pause);
    assert_same(&theirs, &bench.ours("process.a"), 30, &["namedprocess_scrape_"]).await;
}

/// Runs a systemd user manager in namespaces that resemble a machine booted by systemd. Its cgroups are
/// nested in a dedicated cgroup, which is removed at the end.
const SYSTEMD: &str = r#"mkdir groups && mount -t cgroup2 none groups && mkdir "groups/$GROUP" || exit
sh -c 'echo $$ > "groups/$GROUP/cgroup.procs"; exec unshare --cgroup --mount --net --pid --fork --kill-child --mount-proc sh inside.sh' &
trap 'kill -KILL $!' TERM; wait; wait
until find "groups/$GROUP" -depth -type d -exec rmdir {} +; do sleep 0.1; done"#;
const INSIDE: &str = r#"mount -t tmpfs none /run; mkdir -p /run/systemd/system
mount -t tmpfs none /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup
HOME=$PWD XDG_RUNTIME_DIR=$PWD SYSTEMD_UNIT_PATH=$PWD/units "$SYSTEMD" --user --log-target=console & wait"#;

fn start_systemd(bench: &mut Bench) {
    let policy = "<allow send_destination='*'/><allow receive_sender='*'/><allow own='*'/>";
    let bus = format!(
        "<busconfig><listen>systemd:</listen><policy context='default'>{policy}</policy></busconfig>"
    );
    let bus = format!(
        "{} --nofork --config-file={}",
        debian("dbus-daemon").display(),
        bench.write("bus.conf", &bus)
    );
    for (name, text) in [
        ("default.target", "Wants=dbus.service good.service bad.service tick.timer hidden.service"),
        ("dbus.socket", "[Socket]\nListenStream=%t/bus"),
        ("dbus.service", &format!("Requires=dbus.socket\nAfter=dbus.socket\n[Service]\nExecStart={bus}")),
        ("good.service", "[Service]\nExecStart=/bin/sleep 600\nTasksMax=7"),
        ("hidden.service", "[Service]\nExecStart=/bin/sleep 600"),
        ("bad.service", "[Service]\nType=oneshot\nExecStart=/bin/false"),
        ("tick.timer", "[Timer]\nOnActiveSec=0\nAccuracySec=1us\nUnit=good.service"),
    ] {
        bench.write(&format!("units/{name}"), &format!("[Unit]\nDefaultDependencies=no\n{text}\n"));
    }
    bench.write("inside.sh", INSIDE);
    let mut command =
        bench.with_libraries(Command::new("unshare"), ["--mount", "sh", "-c", SYSTEMD].into_iter());
    command
        .env("GROUP", format!("collector-test-{}", bench.port))
        .env("SYSTEMD", debian_file("lib/systemd/systemd"));
    bench.start("systemd", command);
}

#[tokio::test]
async fn systemd() {
    let mut bench = Bench::new();
    let may = Command::new("unshare")
        .args(["--mount", "--cgroup", "mount", "-t", "cgroup2", "none", &bench.path("")])
        .output();
    if !may.await.is_ok_and(|output| output.status.success()) {
        return eprintln!("skipped: creating cgroups for systemd requires root");
    }
    start_systemd(&mut bench);
    let address = format!("unix:path={}", bench.path("bus"));
    let bus = Some(("DBUS_SYSTEM_BUS_ADDRESS", &*address));
    let config = "prometheus.exporter.unix \"a\" {\nset_collectors = [\"systemd\"]\nsystemd {\nenable_restarts = true\n\
        start_time = true\ntask_metrics = true\nunit_exclude = \"hidden.+|.+device\"\n}\n}";
    bench.collector(config, bus).await;
    bench
        .until_up("systemd", "unix.a", "node_systemd_unit_state{name=bad.service,state=failed,type=oneshot}")
        .await;
    let flags = "--collector.disable-defaults --collector.systemd --collector.systemd.unit-exclude=hidden.+|.+device \
        --collector.systemd.enable-restarts-metrics --collector.systemd.enable-start-time-metrics \
        --collector.systemd.enable-task-metrics";
    let theirs = bench.reference("node", flags, bus).await;
    let shown = scrape(&bench.ours("unix.a")).await;
    let ours = bench.ours("unix.a");
    // Compare in a task, so that a failed assertion still allows a graceful shutdown.
    let same =
        tokio::spawn(async move { assert_same(&theirs, &ours, 50, &["duration_seconds"]).await }).await;
    bench.process("systemd").stop(PATIENCE).await.unwrap();
    same.unwrap();
    assert_eq!(shown["node_systemd_unit_tasks_max{name=good.service}"], 7.0);
    assert!(!shown.keys().any(|name| name.contains("hidden")), "{shown:?}");
}

#[tokio::test]
async fn missing_or_hanging_bus_fails_only_systemd_collector() {
    let mut bench = Bench::new();
    let socket = bench.path("bus");
    let config = "prometheus.exporter.unix \"a\" { set_collectors = [\"systemd\", \"uname\"] }";
    bench.collector(config, Some(("DBUS_SYSTEM_BUS_ADDRESS", &*format!("unix:path={socket}")))).await;
    let fails_alone = async |why: &str| {
        until(why, PATIENCE, || async {
            let shown = bench.hasty_scrape("unix.a").await;
            let success = |name: &str| shown[&format!("node_scrape_collector_success{{collector={name}}}")];
            (success("systemd"), success("uname")) == (0.0, 1.0) && bench.health("unix.a").await.contains(why)
        })
        .await;
    };
    fails_alone("mount the host's socket").await;
    let _deaf = std::os::unix::net::UnixListener::bind(Path::new(&socket)).unwrap();
    fails_alone("no response within").await;
}
