//! The `memory` collector: physical and virtual memory, caches and paging.

use std::io;

use super::Collector;
use super::counters::{Conversion, CounterTable, Instances, Mapping, instance};
use crate::host::CounterObject;
use crate::{Host, Metric, Report};

const AVAILABLE: &str = "Available Bytes";

const PHYSICAL_TOTAL: Metric =
    Metric::gauge("windows_memory_physical_total_bytes", "Size of the physical memory.");
const PHYSICAL_FREE: Metric =
    Metric::gauge("windows_memory_physical_free_bytes", "Physical memory that can be reused immediately.");
const PROCESS_LIMIT: Metric =
    Metric::gauge("windows_memory_process_memory_limit_bytes", "Size of the address space of a process.");

const MAPPINGS: &[Mapping] = &[
    gauge(AVAILABLE, "windows_memory_available_bytes", "Physical memory that is available for allocation."),
    gauge("Cache Bytes", "windows_memory_cache_bytes", "Size of the file system cache."),
    gauge("Cache Bytes Peak", "windows_memory_cache_bytes_peak", "Largest size of the file system cache."),
    counter(
        "Cache Faults/sec",
        "windows_memory_cache_faults_total",
        "Pages that were not in the file system cache.",
    ),
    gauge("Commit Limit", "windows_memory_commit_limit", "Bytes of virtual memory that can be committed."),
    gauge("Committed Bytes", "windows_memory_committed_bytes", "Committed virtual memory."),
    counter(
        "Demand Zero Faults/sec",
        "windows_memory_demand_zero_faults_total",
        "Page faults that needed a zeroed page.",
    ),
    gauge(
        "Free & Zero Page List Bytes",
        "windows_memory_free_and_zero_page_list_bytes",
        "Memory without cached data.",
    ),
    gauge(
        "Free System Page Table Entries",
        "windows_memory_free_system_page_table_entries",
        "Unused page table entries.",
    ),
    gauge(
        "Modified Page List Bytes",
        "windows_memory_modified_page_list_bytes",
        "Cached memory that awaits writing.",
    ),
    counter("Page Faults/sec", "windows_memory_page_faults_total", "Page faults."),
    counter("Page Reads/sec", "windows_memory_swap_page_reads_total", "Disk reads for page faults."),
    counter("Pages Input/sec", "windows_memory_swap_pages_read_total", "Pages read from disk."),
    counter("Pages Output/sec", "windows_memory_swap_pages_written_total", "Pages written to disk."),
    counter("Pages/sec", "windows_memory_swap_page_operations_total", "Pages read from or written to disk."),
    counter("Page Writes/sec", "windows_memory_swap_page_writes_total", "Disk writes of pages."),
    // A gauge despite its name, as in windows_exporter.
    gauge(
        "Pool Nonpaged Allocs",
        "windows_memory_pool_nonpaged_allocs_total",
        "Allocations in the nonpaged pool.",
    ),
    gauge("Pool Nonpaged Bytes", "windows_memory_pool_nonpaged_bytes", "Size of the nonpaged pool."),
    counter("Pool Paged Allocs", "windows_memory_pool_paged_allocs_total", "Allocations in the paged pool."),
    gauge("Pool Paged Bytes", "windows_memory_pool_paged_bytes", "Size of the paged pool."),
    gauge(
        "Pool Paged Resident Bytes",
        "windows_memory_pool_paged_resident_bytes",
        "Resident part of the paged pool.",
    ),
    gauge(
        "Standby Cache Core Bytes",
        "windows_memory_standby_cache_core_bytes",
        "Size of the core standby cache.",
    ),
    gauge(
        "Standby Cache Normal Priority Bytes",
        "windows_memory_standby_cache_normal_priority_bytes",
        "Size of the normal standby cache.",
    ),
    gauge(
        "Standby Cache Reserve Bytes",
        "windows_memory_standby_cache_reserve_bytes",
        "Size of the reserve standby cache.",
    ),
    gauge(
        "System Cache Resident Bytes",
        "windows_memory_system_cache_resident_bytes",
        "Resident part of the system's file cache.",
    ),
    gauge(
        "System Code Resident Bytes",
        "windows_memory_system_code_resident_bytes",
        "Resident pageable system code.",
    ),
    gauge(
        "System Code Total Bytes",
        "windows_memory_system_code_total_bytes",
        "Mapped pageable system code.",
    ),
    gauge(
        "System Driver Resident Bytes",
        "windows_memory_system_driver_resident_bytes",
        "Resident pageable memory of drivers.",
    ),
    gauge(
        "System Driver Total Bytes",
        "windows_memory_system_driver_total_bytes",
        "Pageable memory of drivers.",
    ),
    counter(
        "Transition Faults/sec",
        "windows_memory_transition_faults_total",
        "Page faults that were resolved from memory.",
    ),
    counter(
        "Transition Pages RePurposed/sec",
        "windows_memory_transition_pages_repurposed_total",
        "Cached pages that were reused.",
    ),
    counter(
        "Write Copies/sec",
        "windows_memory_write_copies_total",
        "Page faults that copied a page for writing.",
    ),
];

const TABLE: CounterTable = CounterTable { object: CounterObject::Memory, mappings: MAPPINGS, fallback };

/// The `memory` collector.
pub struct Memory;

impl Collector for Memory {
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report) {
        for counters in TABLE.read(host, report).values() {
            TABLE.write(counters, None, report);
        }

        if let Some(status) = report.check("the memory status", host.memory_status()) {
            report.add(PHYSICAL_TOTAL, &[], status.physical_bytes as f64);
            report.add(PHYSICAL_FREE, &[], status.available_bytes as f64);
            report.add(PROCESS_LIMIT, &[], status.address_space_bytes as f64);
        }
    }
}

fn fallback(host: &dyn Host, _: &mut Report) -> io::Result<Instances> {
    let counters = instance([(AVAILABLE, host.memory_status()?.available_bytes.cast_signed())]);

    Ok(Instances::from([(String::new(), counters)]))
}

const fn gauge(source: &'static str, name: &'static str, help: &'static str) -> Mapping {
    Mapping::new(source, Conversion::Unchanged, Metric::gauge(name, help))
}

const fn counter(source: &'static str, name: &'static str, help: &'static str) -> Mapping {
    Mapping::new(source, Conversion::Unchanged, Metric::counter(name, help))
}
