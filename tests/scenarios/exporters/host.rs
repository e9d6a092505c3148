//! Host metrics of this machine.

use harness::exporters::{TestEnv, assert_same, collector_flags};

#[tokio::test]
async fn host_metrics_match_node_exporter() {
    let mut env = TestEnv::new();
    let extra_collectors = ["buddyinfo", "cgroups", "interrupts", "meminfo_numa", "sysctl"];
    let config = format!(
        "prometheus.exporter.unix \"a\" {{\nenable_collectors = {extra_collectors:?}\ndisable_collectors = [\"processes\"]\n\
         cpu {{ guest = true }}\nsysctl {{\ninclude = [\"vm.swappiness\", \"kernel.printk\", \"net.ipv4.ip_local_port_range:a,b\"]\n\
         include_info = [\"kernel.ostype\"]\n}}\n}}"
    );
    env.start_collector(&config, None).await;
    let flags = collector_flags(&extra_collectors)
        + " --no-collector.systemd --collector.sysctl.include=vm.swappiness --collector.sysctl.include=kernel.printk \
           --collector.sysctl.include=net.ipv4.ip_local_port_range:a,b --collector.sysctl.include-info=kernel.ostype";
    let reference_url = env.start_reference("node", &flags, None).await;
    let excluded = [
        "node_scrape_collector_duration_seconds",
        "node_network_info",
        "node_disk_info",
        "node_network_receive_nohandler",
        "node_textfile",
        "node_procs_running",
        // Running either exporter changes these values.
        "node_memory_AnonHugePages",
    ];
    assert_same(&reference_url, &env.exporter_url("unix.a"), 300, &excluded).await;
}
