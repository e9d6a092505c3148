//! Containers of a Docker Engine.

use harness::exporters::{TestEnv, assert_equal};
use harness::{TIMEOUT, collector_binary, debian_file, free_port, get, install_tool, wait_until};

/// Runs `containers.sh` in namespaces of its own, and removes the control groups that the engine leaves.
const NAMESPACE_WRAPPER: &str = r#"export VERSION_1=$([ -d /sys/fs/cgroup/memory ] && echo --cgroup)
unshare $VERSION_1 --mount --pid --fork --kill-child --mount-proc sh containers.sh &
trap 'kill -KILL $!' TERM; wait; wait
until find /sys/fs/cgroup -depth -type d -path "*/$GROUP*" -exec rmdir {} +; do sleep 0.1; done"#;
const METRIC_KINDS: [&str; 11] = [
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
const KNOWN_DIFFERENCES: [&str; 12] = [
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
async fn cadvisor_metrics_match_reference() {
    let (mut env, port, cadvisor) = (TestEnv::new(), free_port(), install_tool("cadvisor").await);
    let socket = format!("unix://{}", env.path("docker.sock"));
    let config = format!(
        "prometheus.exporter.cadvisor \"a\" {{\ndocker_host = {socket:?}\ndocker_only = true\n\
         env_metadata_allowlist = [\"SHOWN\"]\nenabled_metrics = {METRIC_KINDS:?}\n}}"
    );
    let config = env.write("config/all.alloy", &config);
    let address = format!("127.0.0.1:{}", free_port());
    let ours = format!("{} run {config} --server.http.listen-addr={address}", collector_binary().display());
    let reference = format!(
        "{cadvisor}/bin/cadvisor -listen=127.0.0.1:{port} -docker={socket} -docker_only \
         -containerd=/run/docker/containerd/containerd.sock -kinds={}",
        METRIC_KINDS.join(",")
    );
    env.write("containers.sh", include_str!("containers.sh"));
    let mut command =
        env.with_libraries(tokio::process::Command::new("sh"), ["-c", NAMESPACE_WRAPPER].into_iter());
    command
        .env("DEBIAN", debian_file(""))
        .env("DOCKER_HOST", socket)
        .env("OURS", ours)
        .env("THEIRS", reference);
    command.env("GROUP", format!("collector-test-{port}"));
    let reference = format!("http://127.0.0.1:{port}/metrics");
    let ours = format!("http://{address}/api/v0/component/prometheus.exporter.cadvisor.a/metrics");
    let ready = env.start("engine", command).wait_until_ready(&reference, TIMEOUT).await;
    // Compare in a task, so that a failed assertion still allows a graceful shutdown.
    let comparison = tokio::spawn(async move {
        ready.unwrap();
        for page in [&reference, &ours] {
            wait_until("the container is exposed", TIMEOUT, async || {
                get(page).await.1.contains("name=\"web\"")
            })
            .await;
        }
        assert_equal(&reference, &ours, 100, &KNOWN_DIFFERENCES).await;
    });
    let comparison = comparison.await;
    env.process("engine").stop(TIMEOUT).await.unwrap();
    comparison.unwrap();
}
