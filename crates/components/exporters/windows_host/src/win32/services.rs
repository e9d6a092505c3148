//! Reads the services from the service control manager.

use std::os::windows::io::{AsRawHandle as _, HandleOrNull, OwnedHandle};
use std::time::{Duration, UNIX_EPOCH};
use std::{io, ptr};

use windows_sys::Win32::Foundation::{ERROR_INSUFFICIENT_BUFFER, ERROR_MORE_DATA, FALSE, FILETIME};
use windows_sys::Win32::System::Services::{
    CloseServiceHandle, ENUM_SERVICE_STATUS_PROCESSW, EnumServicesStatusExW, OpenSCManagerW, OpenServiceW,
    QUERY_SERVICE_CONFIGW, QueryServiceConfigW, SC_ENUM_PROCESS_INFO, SC_HANDLE,
    SC_MANAGER_ENUMERATE_SERVICE, SERVICE_QUERY_CONFIG, SERVICE_STATE_ALL, SERVICE_WIN32,
};
use windows_sys::Win32::System::Threading::{
    GetProcessTimes, OpenProcess, PROCESS_QUERY_LIMITED_INFORMATION,
};

use super::buffer::{Buffer, Outcome, from_wide_ptr, to_wide};
use super::{check_bool, is_error};
use crate::host::{Service, ServiceConfig, ServiceProcess};

/// The size of one page of the service list, below the limit of 256 KiB for `EnumServicesStatusEx`.
const PAGE_BYTES: u32 = 128 << 10;
/// The time from 1601, the start of a `FILETIME`, to 1970.
const FILETIME_TO_UNIX_EPOCH: Duration = Duration::from_secs(11_644_473_600);

/// An open handle of a service or of the service control manager.
struct ServiceHandle(SC_HANDLE);

impl ServiceHandle {
    /// Takes ownership of the result of a call that opens a handle.
    fn new(handle: SC_HANDLE) -> io::Result<Self> {
        if handle.is_null() { Err(io::Error::last_os_error()) } else { Ok(Self(handle)) }
    }
}

impl Drop for ServiceHandle {
    fn drop(&mut self) {
        // SAFETY: The handle is open and is not used again.
        unsafe { CloseServiceHandle(self.0) };
    }
}

pub fn list(is_selected: &dyn Fn(&str) -> bool) -> io::Result<Vec<Service>> {
    // SAFETY: The nulls select the local machine and its active database.
    let manager = ServiceHandle::new(unsafe {
        OpenSCManagerW(ptr::null(), ptr::null(), SC_MANAGER_ENUMERATE_SERVICE)
    })?;

    let mut services = Vec::new();
    let mut page = Buffer::new(PAGE_BYTES);
    let mut position = 0;
    loop {
        let mut remaining_bytes = 0;
        let mut count = 0;
        // SAFETY: The manager is open, `page` has a capacity of `PAGE_BYTES`, and the group name is optional.
        let result = check_bool(unsafe {
            EnumServicesStatusExW(
                manager.0,
                SC_ENUM_PROCESS_INFO,
                SERVICE_WIN32,
                SERVICE_STATE_ALL,
                page.as_mut_ptr(),
                PAGE_BYTES,
                &mut remaining_bytes,
                &mut count,
                &mut position,
                ptr::null(),
            )
        });
        let has_next_page = is_error(&result, ERROR_MORE_DATA) && count > 0;
        if !has_next_page {
            result?;
        }

        // SAFETY: The structure consists of integers and raw pointers.
        for entry in unsafe { page.items::<ENUM_SERVICE_STATUS_PROCESSW>(count as usize) } {
            // SAFETY: The call stored the null-terminated name in `page`.
            let name = unsafe { from_wide_ptr(entry.lpServiceName) };
            if !is_selected(&name) {
                continue;
            }

            // Windows denies access to some services and processes, even for administrators.
            let status = entry.ServiceStatusProcess;
            let config = config(&manager, &name).ok();
            services.push(Service {
                name,
                state: status.dwCurrentState,
                config,
                process: process(status.dwProcessId),
            });
        }

        if !has_next_page {
            return Ok(services);
        }
    }
}

fn config(manager: &ServiceHandle, name: &str) -> io::Result<ServiceConfig> {
    let name = to_wide(name);
    // SAFETY: The manager is open, and `name` is null-terminated.
    let service =
        ServiceHandle::new(unsafe { OpenServiceW(manager.0, name.as_ptr(), SERVICE_QUERY_CONFIG) })?;

    let buffer = Buffer::fill(|config, bytes| {
        // SAFETY: The service is open, and `config` has a capacity of `bytes`.
        let result = check_bool(unsafe { QueryServiceConfigW(service.0, config.cast(), *bytes, bytes) });
        if is_error(&result, ERROR_INSUFFICIENT_BUFFER) {
            return Ok(Outcome::TooSmall);
        }
        result.map(|()| Outcome::Complete)
    })?;

    // SAFETY: The structure consists of integers and of pointers to null-terminated strings in `buffer`.
    unsafe {
        let config = buffer.items::<QUERY_SERVICE_CONFIGW>(1).first().ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(ServiceConfig {
            display_name: from_wide_ptr(config.lpDisplayName),
            account: from_wide_ptr(config.lpServiceStartName),
            command: from_wide_ptr(config.lpBinaryPathName),
            start_type: config.dwStartType,
        })
    }
}

/// Reads the creation time of a process. A service without a process has the ID 0.
fn process(id: u32) -> Option<ServiceProcess> {
    if id == 0 {
        return None;
    }

    // SAFETY: `OpenProcess` returns null or a handle that the caller owns.
    let handle =
        unsafe { HandleOrNull::from_raw_handle(OpenProcess(PROCESS_QUERY_LIMITED_INFORMATION, FALSE, id)) };
    let handle = OwnedHandle::try_from(handle).ok()?;

    let [mut created, mut exited, mut kernel, mut user] = [FILETIME::default(); 4];
    // SAFETY: The handle is open, and the outputs are writable.
    check_bool(unsafe {
        GetProcessTimes(handle.as_raw_handle(), &mut created, &mut exited, &mut kernel, &mut user)
    })
    .ok()?;

    let ticks = (u64::from(created.dwHighDateTime) << 32) | u64::from(created.dwLowDateTime);
    let since_epoch = Duration::from_micros(ticks / 10).checked_sub(FILETIME_TO_UNIX_EPOCH)?;
    Some(ServiceProcess { id, started: UNIX_EPOCH + since_epoch })
}
