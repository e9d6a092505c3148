//! Host metrics of a synthetic machine, changes of devices, process metrics and systemd.

use std::path::Path;

use harness::exporters::{TestEnv, assert_same, collector_flags, scrape};
use harness::{TIMEOUT, collector_binary, debian_file, debian_program, free_port, sleep_secs, wait_until};
use process_kit::process::Signal;
use tokio::process::Command;

/// Each line of the fixture is a path and its content. `\n` is a line break, `{a,b}` expands to several
/// files, and `#` expands to a unique number.
#[tokio::test]
async fn synthetic_host_metrics_match_node_exporter() {
    let mut env = TestEnv::new();
    let mut numbers = 100..;
    for (paths, text) in include_str!("machine.txt").lines().filter_map(|line| line.split_once(": ")) {
        let (dir, files) = paths.trim_end_matches('}').split_once('{').unwrap_or((paths, ""));
        for file in files.split(',') {
            let number = |character| {
                if character == '#' { numbers.next().unwrap().to_string() } else { String::from(character) }
            };
            let text: String = text.replace("\\n", "\n").chars().map(number).collect();
            env.write(&format!("{dir}{file}"), &(text + "\n"));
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
    let (proc, sys) = (env.path("proc"), env.path("sys"));
    let config = format!(
        "prometheus.exporter.unix \"a\" {{\nset_collectors = {collectors:?}\nprocfs_path = {proc:?}\n\
         sysfs_path = {sys:?}\nbcache {{ priority_stats = true }}\n}}"
    );
    env.start_collector(&config, None).await;
    let flags = format!(
        "--collector.disable-defaults --path.procfs={proc} --path.sysfs={sys} --collector.bcache.priorityStats{}",
        collector_flags(&collectors)
    );
    let reference_url = env.start_reference("node", &flags, None).await;
    let excluded = [
        "node_scrape_collector_duration_seconds",
        // Debian's version has these names on the wrong columns.
        "method=Verify",
        "method=Write,proto=4",
        "method=RelLockOwner",
    ];
    assert_same(&reference_url, &env.exporter_url("unix.a"), 350, &excluded).await;
}

/// Rarely changing data is cached between scrapes, but the first scrape after a change must reflect it.
#[tokio::test]
async fn device_and_mount_changes_appear_in_next_scrape() {
    let env = TestEnv::new();
    let unshare = "unshare --net --mount --pid --fork --kill-child --mount-proc";
    let probe = env
        .external_command(&format!("{unshare} sh -c"))
        .arg("command -v ip curl && ip link add type veth")
        .output();
    if !probe.await.is_ok_and(|output| output.status.success()) {
        return testkit::outcome::missing_prerequisite(
            "creating devices and mounts requires root, ip and curl; run `apt-get install iproute2 curl`",
        );
    }
    let script = env.write("changes.sh", include_str!("changes.sh"));
    let output = env
        .external_command(&format!("{unshare} sh {script}"))
        .arg(collector_binary())
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
async fn sockets_are_counted_by_state() {
    let mut env = TestEnv::new();
    env.start_collector("prometheus.exporter.unix \"a\" { set_collectors = [\"tcpstat\"] }", None).await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let clients: Vec<_> =
        (0..50).map(|_| std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap()).collect();
    std::io::Write::write_all(&mut &clients[0], &[0; 5000]).unwrap();
    let metrics = scrape(&env.exporter_url("unix.a")).await;
    // Other tests have sockets too.
    for (state, min_count) in [("listen", 2.0), ("established", 100.0), ("rx_queued_bytes", 5000.0)] {
        assert!(metrics[&format!("node_tcp_connection_states{{state={state}}}")] >= min_count, "{metrics:?}");
    }
}

#[tokio::test]
async fn process_metrics_match_reference() {
    let mut env = TestEnv::new();
    let name = format!("watched-{}", free_port());
    let config = format!("prometheus.exporter.process \"a\" {{\nmatcher {{ comm = [{name:?}] }}\n}}");
    env.start_collector(&config, None).await;
    let file = env.write("process.yml", &format!("process_names: [{{comm: [{name}]}}]"));
    let reference_url = env.start_reference("process", &format!("-config.path {file}"), None).await;
    // Both exporters count all activity of a process that started after them, and know start times only to
    // the second.
    scrape(&env.exporter_url("process.a")).await;
    sleep_secs(2).await;
    std::os::unix::fs::symlink(debian_program("prometheus-blackbox-exporter"), env.path(&name)).unwrap();
    let port = free_port();
    let mut watched = Command::new(env.path(&name));
    watched.arg(format!("--web.listen-address=127.0.0.1:{port}"));
    watched.arg(format!("--config.file={}", env.write("blackbox.yml", "modules: {}")));
    let watched = env.start("watched", watched);
    watched.wait_until_ready(&format!("http://127.0.0.1:{port}/metrics"), TIMEOUT).await.unwrap();
    watched.signal(Signal::Pause);
    assert_same(&reference_url, &env.exporter_url("process.a"), 30, &["namedprocess_scrape_"]).await;
}

/// Runs a systemd user manager in namespaces that resemble a machine booted by systemd. Its cgroups are
/// nested in a dedicated cgroup, which is removed at the end.
const SYSTEMD_SCRIPT: &str = r#"mkdir groups && mount -t cgroup2 none groups && mkdir "groups/$GROUP" || exit
sh -c 'echo $$ > "groups/$GROUP/cgroup.procs"; exec unshare --cgroup --mount --net --pid --fork --kill-child --mount-proc sh inside.sh' &
trap 'kill -KILL $!' TERM; wait; wait
until find "groups/$GROUP" -depth -type d -exec rmdir {} +; do sleep 0.1; done"#;
const SYSTEMD_INNER_SCRIPT: &str = r#"mount -t tmpfs none /run; mkdir -p /run/systemd/system
mount -t tmpfs none /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup
HOME=$PWD XDG_RUNTIME_DIR=$PWD SYSTEMD_UNIT_PATH=$PWD/units "$SYSTEMD" --user --log-target=console & wait"#;

fn start_systemd(env: &mut TestEnv) {
    let policy = "<allow send_destination='*'/><allow receive_sender='*'/><allow own='*'/>";
    let bus = format!(
        "<busconfig><listen>systemd:</listen><policy context='default'>{policy}</policy></busconfig>"
    );
    let bus = format!(
        "{} --nofork --config-file={}",
        debian_program("dbus-daemon").display(),
        env.write("bus.conf", &bus)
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
        env.write(&format!("units/{name}"), &format!("[Unit]\nDefaultDependencies=no\n{text}\n"));
    }
    env.write("inside.sh", SYSTEMD_INNER_SCRIPT);
    let mut command =
        env.with_libraries(Command::new("unshare"), ["--mount", "sh", "-c", SYSTEMD_SCRIPT].into_iter());
    command
        .env("GROUP", format!("collector-test-{}", free_port()))
        .env("SYSTEMD", debian_file("lib/systemd/systemd"));
    env.start("systemd", command);
}

#[tokio::test]
async fn systemd_metrics_match_node_exporter() {
    let mut env = TestEnv::new();
    let probe = Command::new("unshare")
        .args(["--mount", "--cgroup", "mount", "-t", "cgroup2", "none", &env.path("")])
        .output();
    if !probe.await.is_ok_and(|output| output.status.success()) {
        return testkit::outcome::missing_prerequisite("creating cgroups for systemd requires root");
    }
    start_systemd(&mut env);
    let address = format!("unix:path={}", env.path("bus"));
    let bus = Some(("DBUS_SYSTEM_BUS_ADDRESS", &*address));
    let config = "prometheus.exporter.unix \"a\" {\nset_collectors = [\"systemd\"]\nsystemd {\nenable_restarts = true\n\
        start_time = true\ntask_metrics = true\nunit_exclude = \"hidden.+|.+device\"\n}\n}";
    env.start_collector(config, bus).await;
    env.wait_until_up(
        "systemd",
        "unix.a",
        "node_systemd_unit_state{name=bad.service,state=failed,type=oneshot}",
    )
    .await;
    let flags = "--collector.disable-defaults --collector.systemd --collector.systemd.unit-exclude=hidden.+|.+device \
        --collector.systemd.enable-restarts-metrics --collector.systemd.enable-start-time-metrics \
        --collector.systemd.enable-task-metrics";
    let reference_url = env.start_reference("node", flags, bus).await;
    let metrics = scrape(&env.exporter_url("unix.a")).await;
    let our_url = env.exporter_url("unix.a");
    // Compare in a task, so that a failed assertion still allows a graceful shutdown.
    let comparison =
        tokio::spawn(async move { assert_same(&reference_url, &our_url, 50, &["duration_seconds"]).await })
            .await;
    env.process("systemd").stop(TIMEOUT).await.unwrap();
    comparison.unwrap();
    assert_eq!(metrics["node_systemd_unit_tasks_max{name=good.service}"], 7.0);
    assert!(!metrics.keys().any(|name| name.contains("hidden")), "{metrics:?}");
}

#[tokio::test]
async fn missing_or_hanging_bus_fails_only_systemd_collector() {
    let mut env = TestEnv::new();
    let socket = env.path("bus");
    let config = "prometheus.exporter.unix \"a\" { set_collectors = [\"systemd\", \"uname\"] }";
    env.start_collector(config, Some(("DBUS_SYSTEM_BUS_ADDRESS", &*format!("unix:path={socket}")))).await;
    let assert_only_systemd_fails = async |reason: &str| {
        wait_until(reason, TIMEOUT, || async {
            let metrics = env.scrape_with_short_timeout("unix.a").await;
            let success = |name: &str| metrics[&format!("node_scrape_collector_success{{collector={name}}}")];
            (success("systemd"), success("uname")) == (0.0, 1.0)
                && env.health("unix.a").await.contains(reason)
        })
        .await;
    };
    assert_only_systemd_fails("mount the host's socket").await;
    let _unresponsive = std::os::unix::net::UnixListener::bind(Path::new(&socket)).unwrap();
    assert_only_systemd_fails("no response within").await;
}
