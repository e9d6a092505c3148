//! Implements [`Host`] with the Windows API. This is the crate's only module with unsafe code.

mod adapters;
mod buffer;
mod pdh;
mod services;
mod system;
mod volumes;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::time::SystemTime;

use windows_sys::Win32::Foundation::{ERROR_SUCCESS, WIN32_ERROR};
use windows_sys::core::BOOL;

use crate::host::{
    Adapter, AdapterId, CounterError, CounterObject, Counters, DnsNames, DriveSpace, Host, MemoryStatus,
    ProcessorTimes, Service, TaskCounts, Traffic, Version, Volume,
};

/// The machine that runs this process.
#[derive(Default)]
pub struct LocalHost {
    /// Queries stay open, because opening one loads the providers of its counters.
    queries: BTreeMap<CounterObject, pdh::Query>,
}

impl Host for LocalHost {
    fn counters(&mut self, object: CounterObject, names: &[&'static str]) -> Result<Counters, CounterError> {
        let query = match self.queries.entry(object) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(pdh::Query::open(object, names).map_err(CounterError::Unavailable)?)
            }
        };
        query.read().map_err(CounterError::Read)
    }

    fn processor_times(&self) -> io::Result<Vec<ProcessorTimes>> {
        system::processor_times()
    }

    fn fixed_drives(&self) -> io::Result<Vec<String>> {
        volumes::fixed_drives()
    }

    fn drive_space(&self, drive: &str) -> io::Result<DriveSpace> {
        volumes::space(drive)
    }

    fn volume(&self, name: &str) -> io::Result<Volume> {
        volumes::describe(name)
    }

    fn adapters(&self) -> io::Result<Vec<Adapter>> {
        adapters::list()
    }

    fn traffic(&self, adapter: AdapterId) -> io::Result<Traffic> {
        adapters::traffic(adapter)
    }

    fn version(&self) -> io::Result<Version> {
        system::version()
    }

    fn dns_names(&self) -> io::Result<DnsNames> {
        system::dns_names()
    }

    fn boot_time(&self) -> SystemTime {
        system::boot_time()
    }

    fn memory_status(&self) -> io::Result<MemoryStatus> {
        system::memory_status()
    }

    fn task_counts(&self) -> io::Result<TaskCounts> {
        system::task_counts()
    }

    fn services(&self, is_selected: &dyn Fn(&str) -> bool) -> io::Result<Vec<Service>> {
        services::list(is_selected)
    }
}

/// Converts the result of a function that returns zero on failure and sets the thread's last error.
fn check_bool(result: BOOL) -> io::Result<()> {
    if result == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Converts the result of a function that returns its error code.
fn check_code(code: WIN32_ERROR) -> io::Result<()> {
    if code == ERROR_SUCCESS { Ok(()) } else { Err(io::Error::from_raw_os_error(code.cast_signed())) }
}

/// Returns whether `result` is the error with this code.
fn is_error<T>(result: &io::Result<T>, code: WIN32_ERROR) -> bool {
    result.as_ref().is_err_and(|error| error.raw_os_error() == Some(code.cast_signed()))
}
