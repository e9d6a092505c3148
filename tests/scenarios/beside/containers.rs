//! Containers of a Docker Engine.

use super::{Bench, assert_equal, part};
use crate::support::{PATIENCE, collector, debian_file, free_port, get, until};

/// Runs `containers.sh` in namespaces of its own, and removes the control groups that the engine leaves.
const OUTSIDE: &str = r#"export VERSION_1=$([ -d /sys/fs/cgroup/memory ] && echo --cgroup)
unshare $VERSION_1 --mount --pid --fork --kill-child --mount-proc sh containers.sh &
trap 'kill -KILL $!' TERM; wait; wait
until find /sys/fs/cgroup -depth -type d -path "*/$GROUP*" -exec rmdir {} +; do sleep 0.1; done"#;
const KINDS: [&str; 11] = [
    "cpu",
    "percpu",
    "memory",
    "disk",
    "diskIO",
    "network",
    "oom_event",
    "pressure",
    "tcp",
    "udp",
    "process",
];

/// Intentional differences, which the component's module documents.
const DEPARTURES: [&str; 12] = [
    // cAdvisor no longer reports the Docker version.
    "cadvisor_version_info{",
    // cAdvisor reports whole-disk values for each container, 0 if there is no disk, and times that are too
    // small by a factor of a million.
    "container_fs_io_current{",
    "container_fs_io_time_",
    "container_fs_read_seconds_total{",
    "container_fs_reads_merged_total{",
    "container_fs_reads_total{",
    "container_fs_sector_",
    "container_fs_write_seconds_total{",
    "container_fs_writes_merged_total{",
    "container_fs_writes_total{",
    // cAdvisor reports 0 for unknown values.
    "container_fs_inodes_free{container_",
    "container_pressure_",
];

#[tokio::test]
#[ignore = "builds cAdvisor with Go, and needs root for Docker Engine"]
async fn cadvisor() {
    let (mut bench, port, cadvisor) = (Bench::new(), free_port(), part("cadvisor").await);
    let socket = format!("unix://{}", bench.path("docker.sock"));
    let config = format!(
        "prometheus.exporter.cadvisor \"a\" {{\ndocker_host = {socket:?}\ndocker_only = true\n\
         env_metadata_allowlist = [\"SHOWN\"]\nenabled_metrics = {KINDS:?}\n}}"
    );
    let config = bench.write("config/all.alloy", &config);
    let ours =
        format!("{} run {config} --server.http.listen-addr=127.0.0.1:{}", collector().display(), bench.port);
    let theirs = format!(
        "{cadvisor}/bin/cadvisor -listen=127.0.0.1:{port} -docker={socket} -docker_only \
         -containerd=/run/docker/containerd/containerd.sock -kinds={}",
        KINDS.join(",")
    );
    bench.write("containers.sh", include_str!("containers.sh"));
    let mut command = bench.with_libraries(tokio::process::Command::new("sh"), ["-c", OUTSIDE].into_iter());
    command.env("DEBIAN", debian_file("")).env("DOCKER_HOST", socket).env("OURS", ours).env("THEIRS", theirs);
    command.env("GROUP", format!("collector-test-{port}"));
    let (theirs, ours) = (format!("http://127.0.0.1:{port}/metrics"), bench.ours("cadvisor.a"));
    let ready = bench.start("engine", command).ready(&theirs, PATIENCE).await;
    // Compare in a task, so that a failed assertion still allows a graceful shutdown.
    let same = tokio::spawn(async move {
        ready.unwrap();
        for page in [&theirs, &ours] {
            until("the container is exposed", PATIENCE, async || get(page).await.1.contains("name=\"web\""))
                .await;
        }
        assert_equal(&theirs, &ours, 100, &DEPARTURES).await;
    });
    let same = same.await;
    bench.process("engine").stop(PATIENCE).await.unwrap();
    same.unwrap();
}
