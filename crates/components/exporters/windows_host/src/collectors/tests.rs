//! Tests of the mapping from the values of a host to series.

use super::*;
use crate::mock::MockHost;

fn collect(collector: &mut dyn Collector, mut host: MockHost) -> Report {
    let mut report = Report::default();
    collector.collect(&mut host, &mut report);
    report
}

fn logical_disk() -> LogicalDisk {
    LogicalDisk { filter: Box::new(|_| true), has_metrics: true }
}

/// Returns the series that start with `prefix`, without it.
fn series(report: &Report, prefix: &str) -> Vec<String> {
    report.to_string().lines().filter_map(|line| line.strip_prefix(prefix)).map(str::to_owned).collect()
}

/// The names, types, labels and units in the file are those of windows_exporter 0.31.3.
#[test]
fn complete_host_has_the_series_of_windows_exporter() {
    let collectors: [&mut dyn Collector; 6] = [
        &mut Cpu::default(),
        &mut logical_disk(),
        &mut Net { filter: Box::new(|_| true), has_metrics: true, has_nic_info: true },
        &mut Os,
        &mut Services { filter: Box::new(|_| true) },
        &mut System::default(),
    ];
    let mut report = Report::default();
    for collector in collectors {
        collector.collect(&mut MockHost::Complete, &mut report);
    }

    let types: String =
        report.metrics.keys().map(|metric| format!("{} {:?}\n", metric.name, metric.kind)).collect();
    assert_eq!(report.errors, [""; 0]);
    assert_eq!(format!("{types}\n{report}"), include_str!("complete_host.txt"));
}

#[test]
fn processor_bases_continue_across_a_wraparound() {
    let mut cpu = Cpu::default();

    for (base, expected) in [(i64::from(u32::MAX) - 9, 0), (5, 15), (7, 17)] {
        let report = collect(&mut cpu, MockHost::WithBase(base));
        for name in ["windows_cpu_processor_rtc_total", "windows_cpu_processor_mperf_total"] {
            assert_eq!(series(&report, name), [format!(r#"{{core="0,0"}} {expected}"#)]);
        }
    }
}

#[test]
fn missing_counter_is_omitted_and_reported() {
    let report = collect(&mut Cpu::default(), MockHost::WithoutCounter("% C2 Time"));

    let expected = [r#"{core="0,0",state="c1"} 8"#, r#"{core="0,0",state="c3"} 8"#];
    assert_eq!(series(&report, "windows_cpu_cstate_seconds_total"), expected);
    assert_eq!(report.errors, [r#"the performance counters of "Processor Information" lack % C2 Time"#]);
}

#[test]
fn failed_reading_has_no_series() {
    let report = collect(&mut Cpu::default(), MockHost::FailingCounters);

    assert_eq!(report.to_string(), "");
    assert_eq!(report.errors.len(), 1);
}

#[test]
fn privileged_time_without_counters_excludes_idle_time() {
    let report = collect(&mut Cpu::default(), MockHost::WithoutCounters);

    let expected = [
        "logical_processor{} 1",
        r#"time_total{core="0,0",mode="idle"} 5"#,
        r#"time_total{core="0,0",mode="privileged"} 1.5"#,
        r#"time_total{core="0,0",mode="user"} 2"#,
    ];
    assert_eq!(series(&report, "windows_cpu_"), expected);
    assert!(report.errors[0].contains("lodctr /R"), "{:?}", report.errors);
}

#[test]
fn unreadable_drive_without_counters_is_omitted_and_reported() {
    let report = collect(&mut logical_disk(), MockHost::WithoutCounters);

    assert_eq!(series(&report, "windows_logical_disk_free_bytes"), [r#"{volume="C:"} 1048576"#]);
    assert_eq!(series(&report, "windows_logical_disk_size_bytes"), [r#"{volume="C:"} 3145728"#]);
    assert_eq!(report.metrics.len(), 3);
    assert_eq!(report.errors[1], r#"cannot read the space of "L:": locked"#);
}

#[test]
fn traffic_without_counters_omits_the_loopback_interface() {
    let mut net =
        Net { filter: Box::new(|nic| !nic.starts_with("Intel")), has_metrics: true, has_nic_info: false };
    let report = collect(&mut net, MockHost::WithoutCounters);

    let expected = [
        ("bytes_received", 1000),
        ("bytes_sent", 2000),
        ("bytes", 3000),
        ("packets_outbound_discarded", 4),
        ("packets_outbound_errors", 3),
        ("packets_received_discarded", 2),
        ("packets_received_errors", 1),
        ("packets_received", 10),
        ("packets_sent", 20),
        ("packets", 30),
    ];
    let expected = expected.map(|(name, value)| format!(r#"{name}_total{{nic="Wireless"}} {value}"#));
    assert_eq!(series(&report, "windows_net_"), expected);
}

#[test]
fn memory_has_the_35_metrics_of_windows_exporter() {
    let report = collect(&mut Memory, MockHost::Complete);

    assert_eq!(report.errors, [""; 0]);
    assert_eq!(report.metrics.len(), 35);
    assert_eq!(series(&report, "windows_memory_committed_bytes"), ["{} 80000000"]);
}

#[test]
fn memory_without_counters_keeps_its_size_and_usage() {
    let report = collect(&mut Memory, MockHost::WithoutCounters);

    let expected = [
        "available_bytes{} 1024",
        "physical_free_bytes{} 1024",
        "physical_total_bytes{} 4096",
        "process_memory_limit_bytes{} 8192",
    ];
    assert_eq!(series(&report, "windows_memory_"), expected);
    assert_eq!(report.errors.len(), 1);
}
