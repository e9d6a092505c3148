//! The `system` collector: boot time, processes and scheduler activity.

use std::io;
use std::time::{SystemTime, UNIX_EPOCH};

use super::Collector;
use super::counters::Conversion::Unchanged;
use super::counters::{CounterTable, Instances, Mapping, instance};
use crate::host::CounterObject;
use crate::{Host, Metric, Report};

const PROCESSES: &str = "Processes";
const THREADS: &str = "Threads";

const BOOT_TIME: Metric = Metric::gauge("windows_system_boot_time_timestamp", "Unix time of the last boot.");
const PROCESS_LIMIT: Metric =
    Metric::gauge("windows_system_processes_limit", "Always 4294967295: Windows has no fixed limit.");

const MAPPINGS: &[Mapping] = &[
    Mapping::new(PROCESSES, Unchanged, Metric::gauge("windows_system_processes", "Number of processes.")),
    Mapping::new(THREADS, Unchanged, Metric::gauge("windows_system_threads", "Number of threads.")),
    Mapping::new(
        "Context Switches/sec",
        Unchanged,
        Metric::counter("windows_system_context_switches_total", "Context switches."),
    ),
    Mapping::new(
        "Exception Dispatches/sec",
        Unchanged,
        Metric::counter("windows_system_exception_dispatches_total", "Exceptions dispatched."),
    ),
    Mapping::new(
        "System Calls/sec",
        Unchanged,
        Metric::counter("windows_system_system_calls_total", "System calls."),
    ),
    Mapping::new(
        "Processor Queue Length",
        Unchanged,
        Metric::gauge("windows_system_processor_queue_length", "Threads waiting for a processor."),
    ),
];

const TABLE: CounterTable = CounterTable { object: CounterObject::System, mappings: MAPPINGS, fallback };

/// The `system` collector.
#[derive(Default)]
pub struct System {
    /// Computed once, because the result varies by milliseconds and a change suggests a reboot.
    boot_time: Option<SystemTime>,
}

impl Collector for System {
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report) {
        for counters in TABLE.read(host, report).values() {
            TABLE.write(counters, None, report);
        }

        let boot_time = self.boot_time.get_or_insert_with(|| host.boot_time());
        if let Some(since_epoch) = report.check("the boot time", boot_time.duration_since(UNIX_EPOCH)) {
            report.add(BOOT_TIME, &[], since_epoch.as_millis() as f64 / 1000.0);
        }

        report.add(PROCESS_LIMIT, &[], f64::from(u32::MAX));
    }
}

fn fallback(host: &dyn Host, _: &mut Report) -> io::Result<Instances> {
    let counts = host.task_counts()?;
    let counters = instance([(PROCESSES, counts.processes.into()), (THREADS, counts.threads.into())]);
    Ok(Instances::from([(String::new(), counters)]))
}
