//! Reads the version, names, uptime and processor times of the system.

use std::time::{Duration, SystemTime};
use std::{io, ptr};

use windows_sys::Wdk::System::SystemInformation::{
    NtQuerySystemInformation, SystemProcessorPerformanceInformation,
};
use windows_sys::Wdk::System::SystemServices::RtlGetVersion;
use windows_sys::Win32::Foundation::{ERROR_FILE_NOT_FOUND, NTSTATUS, RtlNtStatusToDosError};
use windows_sys::Win32::System::ProcessStatus::{K32GetPerformanceInfo, PERFORMANCE_INFORMATION};
use windows_sys::Win32::System::Registry::{
    HKEY_LOCAL_MACHINE, REG_ROUTINE_FLAGS, RRF_RT_REG_DWORD, RRF_RT_REG_SZ, RegGetValueW,
};
use windows_sys::Win32::System::SystemInformation::{
    COMPUTER_NAME_FORMAT, ComputerNameDnsDomain, ComputerNameDnsFullyQualified, ComputerNameDnsHostname,
    GetComputerNameExW, GetTickCount64, GlobalMemoryStatusEx, MEMORYSTATUSEX, OSVERSIONINFOW,
};
use windows_sys::Win32::System::WindowsProgramming::SYSTEM_PROCESSOR_PERFORMANCE_INFORMATION;

use super::buffer::{from_wide, to_wide};
use super::{check_bool, check_code, is_error};
use crate::host::{DnsNames, MemoryStatus, ProcessorTimes, TaskCounts, Version};

/// The maximum number of processors in a processor group.
const MAX_PROCESSORS: usize = 64;
/// The length of a DNS name with its terminator, which also exceeds that of every product name.
const MAX_NAME_LENGTH: usize = 256;

pub fn processor_times() -> io::Result<Vec<ProcessorTimes>> {
    let mut processors = [SYSTEM_PROCESSOR_PERFORMANCE_INFORMATION::default(); MAX_PROCESSORS];
    let capacity = size_of_val(&processors) as u32;
    let mut written = 0;
    // SAFETY: `processors` has a capacity of `capacity` bytes.
    check_status(unsafe {
        NtQuerySystemInformation(
            SystemProcessorPerformanceInformation,
            processors.as_mut_ptr().cast(),
            capacity,
            &mut written,
        )
    })?;

    let count = written as usize / size_of::<SYSTEM_PROCESSOR_PERFORMANCE_INFORMATION>();
    let times = processors.iter().take(count).map(|times| ProcessorTimes {
        idle: times.IdleTime,
        kernel: times.KernelTime,
        user: times.UserTime,
    });
    Ok(times.collect())
}

pub fn task_counts() -> io::Result<TaskCounts> {
    let mut information = PERFORMANCE_INFORMATION::default();
    // SAFETY: The size is that of the structure.
    check_bool(unsafe {
        K32GetPerformanceInfo(&mut information, size_of::<PERFORMANCE_INFORMATION>() as u32)
    })?;

    Ok(TaskCounts { processes: information.ProcessCount, threads: information.ThreadCount })
}

pub fn memory_status() -> io::Result<MemoryStatus> {
    let mut status = MEMORYSTATUSEX { dwLength: size_of::<MEMORYSTATUSEX>() as u32, ..Default::default() };
    // SAFETY: `dwLength` is the size of the structure.
    check_bool(unsafe { GlobalMemoryStatusEx(&mut status) })?;

    Ok(MemoryStatus {
        physical_bytes: status.ullTotalPhys,
        available_bytes: status.ullAvailPhys,
        address_space_bytes: status.ullTotalVirtual,
    })
}

pub fn boot_time() -> SystemTime {
    // SAFETY: The function has no preconditions.
    let uptime = Duration::from_millis(unsafe { GetTickCount64() });
    SystemTime::now() - uptime
}

pub fn dns_names() -> io::Result<DnsNames> {
    Ok(DnsNames {
        hostname: computer_name(ComputerNameDnsHostname)?,
        domain: computer_name(ComputerNameDnsDomain)?,
        fqdn: computer_name(ComputerNameDnsFullyQualified)?,
    })
}

fn computer_name(format: COMPUTER_NAME_FORMAT) -> io::Result<String> {
    let mut name = [0; MAX_NAME_LENGTH];
    let mut length = name.len() as u32;
    // SAFETY: `name` has a capacity of `length` characters.
    check_bool(unsafe { GetComputerNameExW(format, name.as_mut_ptr(), &mut length) })?;

    Ok(from_wide(&name))
}

pub fn version() -> io::Result<Version> {
    // `GetVersionEx` would return the version that the executable's manifest declares.
    let mut version =
        OSVERSIONINFOW { dwOSVersionInfoSize: size_of::<OSVERSIONINFOW>() as u32, ..Default::default() };
    // SAFETY: The structure is writable and contains its size.
    check_status(unsafe { RtlGetVersion(&mut version) })?;

    let product = version_value("ProductName", RRF_RT_REG_SZ)?;

    let revision = version_value("UBR", RRF_RT_REG_DWORD)
        .map(|[low, high, ..]| (u32::from(high) << 16) | u32::from(low));
    let revision = if is_error(&revision, ERROR_FILE_NOT_FOUND) { 0 } else { revision? };

    Ok(Version {
        product: from_wide(&product),
        major: version.dwMajorVersion,
        minor: version.dwMinorVersion,
        build: version.dwBuildNumber,
        revision,
    })
}

/// Reads a value of the registry key that describes the installed version, padded with zeros.
fn version_value(name: &str, expected_type: REG_ROUTINE_FLAGS) -> io::Result<[u16; MAX_NAME_LENGTH]> {
    let key = to_wide(r"SOFTWARE\Microsoft\Windows NT\CurrentVersion");
    let name = to_wide(name);

    let mut value = [0_u16; MAX_NAME_LENGTH];
    let mut bytes = size_of_val(&value) as u32;
    // SAFETY: Both strings are null-terminated, the type is optional, and `value` has a capacity of `bytes`.
    check_code(unsafe {
        RegGetValueW(
            HKEY_LOCAL_MACHINE,
            key.as_ptr(),
            name.as_ptr(),
            expected_type,
            ptr::null_mut(),
            value.as_mut_ptr().cast(),
            &mut bytes,
        )
    })?;
    Ok(value)
}

fn check_status(status: NTSTATUS) -> io::Result<()> {
    // SAFETY: The function accepts any value.
    check_code(unsafe { RtlNtStatusToDosError(status) })
}
