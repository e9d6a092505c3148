//! The `cpu` collector: times, interrupts and frequencies of each logical processor.

use std::collections::BTreeMap;
use std::io;

use super::Collector;
use super::counters::Conversion::{Ticks, Unchanged};
use super::counters::{CounterTable, Instances, Mapping, instance};
use crate::host::CounterObject;
use crate::{Host, Metric, Report};

const IDLE_TIME: &str = "% Idle Time";
const PRIVILEGED_TIME: &str = "% Privileged Time";
const USER_TIME: &str = "% User Time";
const PERFORMANCE: &str = "% Processor Performance";
const UTILITY: &str = "% Processor Utility";

const PROCESSORS: Metric = Metric::gauge("windows_cpu_logical_processor", "Number of logical processors.");
const TIME: Metric =
    Metric::counter("windows_cpu_time_total", "Seconds that the processor spent in each mode.");
const C_STATE: Metric =
    Metric::counter("windows_cpu_cstate_seconds_total", "Seconds spent in each low-power idle state.");

const MAPPINGS: &[Mapping] = &[
    Mapping::new(IDLE_TIME, Ticks, TIME).with_label("mode", "idle"),
    Mapping::new(PRIVILEGED_TIME, Ticks, TIME).with_label("mode", "privileged"),
    Mapping::new(USER_TIME, Ticks, TIME).with_label("mode", "user"),
    Mapping::new("% Interrupt Time", Ticks, TIME).with_label("mode", "interrupt"),
    Mapping::new("% DPC Time", Ticks, TIME).with_label("mode", "dpc"),
    Mapping::new("% C1 Time", Ticks, C_STATE).with_label("state", "c1"),
    Mapping::new("% C2 Time", Ticks, C_STATE).with_label("state", "c2"),
    Mapping::new("% C3 Time", Ticks, C_STATE).with_label("state", "c3"),
    Mapping::new(
        "Interrupts/sec",
        Unchanged,
        Metric::counter("windows_cpu_interrupts_total", "Hardware interrupts handled."),
    ),
    Mapping::new(
        "DPCs Queued/sec",
        Unchanged,
        Metric::counter("windows_cpu_dpcs_total", "Deferred procedure calls queued."),
    ),
    Mapping::new(
        "Clock Interrupts/sec",
        Unchanged,
        Metric::counter("windows_cpu_clock_interrupts_total", "Clock interrupts handled."),
    ),
    Mapping::new(
        "Idle Break Events/sec",
        Unchanged,
        Metric::counter("windows_cpu_idle_break_events_total", "Wakeups from an idle state."),
    ),
    Mapping::new(
        "Parking Status",
        Unchanged,
        Metric::gauge("windows_cpu_parking_status", "Whether the processor is parked."),
    ),
    Mapping::new(
        "Processor Frequency",
        Unchanged,
        Metric::gauge("windows_cpu_core_frequency_mhz", "Processor frequency in megahertz."),
    ),
    Mapping::new(
        PERFORMANCE,
        Unchanged,
        Metric::counter(
            "windows_cpu_processor_performance_total",
            "Accumulated performance, in percent of nominal.",
        ),
    ),
    Mapping::new(
        UTILITY,
        Unchanged,
        Metric::counter("windows_cpu_processor_utility_total", "Accumulated work of the processor."),
    ),
    Mapping::new(
        "% Privileged Utility",
        Unchanged,
        Metric::counter("windows_cpu_processor_privileged_utility_total", "Accumulated work in kernel mode."),
    ),
];

const TABLE: CounterTable = CounterTable { object: CounterObject::Processor, mappings: MAPPINGS, fallback };

/// The counters whose bases are metrics of their own.
const BASES: [(&str, Metric); 2] = [
    (
        PERFORMANCE,
        Metric::counter("windows_cpu_processor_mperf_total", "Denominator of the processor performance."),
    ),
    (UTILITY, Metric::counter("windows_cpu_processor_rtc_total", "Denominator of the processor utility.")),
];

/// The `cpu` collector.
#[derive(Default)]
pub struct Cpu {
    /// The totals of [`BASES`], by processor and counter.
    bases: BTreeMap<(String, &'static str), WrappingTotal>,
}

impl Collector for Cpu {
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report) {
        let cores = TABLE.read(host, report);
        if !cores.is_empty() {
            report.add(PROCESSORS, &[], cores.len() as f64);
        }

        for (core, counters) in &cores {
            TABLE.write(counters, Some(("core", core)), report);

            for (name, metric) in BASES {
                let Some(counter) = counters.get(name) else { continue };
                let total = self.bases.entry((core.clone(), name)).or_default();
                report.add(metric, &[("core", core)], total.update(counter.base as u32) as f64);
            }
        }
    }
}

/// The increase of a 32-bit counter since its first reading. The counter can wrap around within minutes.
#[derive(Default)]
struct WrappingTotal {
    previous: Option<u32>,
    total: u64,
}

impl WrappingTotal {
    fn update(&mut self, current: u32) -> u64 {
        if let Some(previous) = self.previous.replace(current) {
            self.total += u64::from(current.wrapping_sub(previous));
        }
        self.total
    }
}

fn fallback(host: &dyn Host, _: &mut Report) -> io::Result<Instances> {
    let cores = host.processor_times()?.into_iter().enumerate().map(|(index, times)| {
        let privileged = times.kernel - times.idle;
        let counters =
            instance([(IDLE_TIME, times.idle), (PRIVILEGED_TIME, privileged), (USER_TIME, times.user)]);
        (format!("0,{index}"), counters)
    });
    Ok(cores.collect())
}
