//! Reads raw performance counters with the Performance Data Helper library
//! (<https://learn.microsoft.com/windows/win32/perfctrs/using-the-pdh-functions-to-consume-counter-data>).

use std::{io, ptr};

use windows_sys::Win32::Foundation::ERROR_SUCCESS;
use windows_sys::Win32::System::Performance::{
    PDH_CALC_NEGATIVE_DENOMINATOR, PDH_CALC_NEGATIVE_VALUE, PDH_CSTATUS_INVALID_DATA, PDH_CSTATUS_NEW_DATA,
    PDH_CSTATUS_NO_INSTANCE, PDH_CSTATUS_VALID_DATA, PDH_HCOUNTER, PDH_HQUERY, PDH_INVALID_DATA,
    PDH_MORE_DATA, PDH_NO_DATA, PDH_RAW_COUNTER_ITEM_W, PdhAddEnglishCounterW, PdhCloseQuery,
    PdhCollectQueryData, PdhGetRawCounterArrayW, PdhOpenQueryW,
};

use super::buffer::{Buffer, Outcome, from_wide_ptr, to_wide};
use crate::host::{CounterObject, Counters, RawCounter};

/// The statuses of a counter that has no value at the moment.
const NO_VALUE: [u32; 6] = [
    PDH_CALC_NEGATIVE_DENOMINATOR,
    PDH_CALC_NEGATIVE_VALUE,
    PDH_CSTATUS_INVALID_DATA,
    PDH_CSTATUS_NO_INSTANCE,
    PDH_INVALID_DATA,
    PDH_NO_DATA,
];

/// An open query for counters of all instances of one object.
pub struct Query {
    handle: PDH_HQUERY,
    counters: Vec<(&'static str, PDH_HCOUNTER)>,
    missing: Vec<&'static str>,
}

// SAFETY: The handles belong to the process and not to a thread, and `Query` is their only owner.
unsafe impl Send for Query {}

impl Query {
    /// Opens a query for those counters that exist. Fails if none does.
    pub fn open(object: CounterObject, names: &[&'static str]) -> io::Result<Self> {
        let mut handle = ptr::null_mut();
        // SAFETY: A null source selects live data, and `handle` is writable.
        check(unsafe { PdhOpenQueryW(ptr::null(), 0, &mut handle) })?;
        let mut query = Self { handle, counters: Vec::new(), missing: Vec::new() };

        let instances =
            if matches!(object, CounterObject::System | CounterObject::Memory) { "" } else { "(*)" };
        let mut status = ERROR_SUCCESS;
        for &name in names {
            let path = to_wide(&format!(r"\{}{instances}\{name}", object.name()));
            let mut counter = ptr::null_mut();
            // SAFETY: The query is open, `path` is null-terminated and `counter` is writable.
            status = unsafe { PdhAddEnglishCounterW(handle, path.as_ptr(), 0, &mut counter) };

            if status == ERROR_SUCCESS {
                query.counters.push((name, counter));
            } else {
                query.missing.push(name);
            }
        }
        if query.counters.is_empty() {
            check(status)?;
        }

        // Some counters have valid data only from their second reading. An error recurs in `read`.
        // SAFETY: The query is open.
        unsafe { PdhCollectQueryData(handle) };
        Ok(query)
    }

    /// Reads the current values.
    pub fn read(&mut self) -> io::Result<Counters> {
        let mut counters = Counters { missing: self.missing.clone(), ..Counters::default() };

        // SAFETY: The query is open.
        let status = unsafe { PdhCollectQueryData(self.handle) };
        if status == PDH_NO_DATA {
            return Ok(counters);
        }
        check(status)?;

        for &(name, handle) in &self.counters {
            for (instance, value) in self.values(handle)? {
                counters.instances.entry(instance).or_default().insert(name, value);
            }
        }
        Ok(counters)
    }

    /// Returns the valid values of one of this query's counters, with the names of their instances.
    fn values(&self, counter: PDH_HCOUNTER) -> io::Result<Vec<(String, RawCounter)>> {
        let mut count = 0;
        let buffer = Buffer::fill(|items, bytes| {
            // SAFETY: The counter's query is open, and `items` has a capacity of `bytes`.
            let status = unsafe { PdhGetRawCounterArrayW(counter, bytes, &mut count, items.cast()) };
            if status == PDH_MORE_DATA {
                return Ok(Outcome::TooSmall);
            }

            if NO_VALUE.contains(&status) {
                count = 0;
            } else {
                check(status)?;
            }
            Ok(Outcome::Complete)
        })?;

        let mut values = Vec::new();
        // SAFETY: The structure consists of integers and a raw pointer.
        for item in unsafe { buffer.items::<PDH_RAW_COUNTER_ITEM_W>(count as usize) } {
            let raw = item.RawValue;
            if matches!(raw.CStatus, PDH_CSTATUS_VALID_DATA | PDH_CSTATUS_NEW_DATA) {
                // SAFETY: The call stored the null-terminated name in `buffer`.
                let instance = unsafe { from_wide_ptr(item.szName) };
                values.push((instance, RawCounter { value: raw.FirstValue, base: raw.SecondValue }));
            }
        }
        Ok(values)
    }
}

impl Drop for Query {
    fn drop(&mut self) {
        // SAFETY: The query is open, and neither it nor its counters are used again.
        unsafe { PdhCloseQuery(self.handle) };
    }
}

fn check(status: u32) -> io::Result<()> {
    if status == ERROR_SUCCESS { Ok(()) } else { Err(io::Error::other(format!("PDH status {status:#010X}"))) }
}
