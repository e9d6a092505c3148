//! Reads the drives and the descriptions of volumes.

use std::fs::File;
use std::os::windows::fs::OpenOptionsExt as _;
use std::os::windows::io::AsRawHandle as _;
use std::{io, ptr};

use windows_sys::Win32::Foundation::MAX_PATH;
use windows_sys::Win32::Storage::FileSystem::{
    GetDiskFreeSpaceExW, GetDriveTypeW, GetLogicalDrives, GetVolumeInformationW,
    GetVolumeNameForVolumeMountPointW, IOCTL_VOLUME_GET_VOLUME_DISK_EXTENTS,
};
use windows_sys::Win32::System::IO::DeviceIoControl;
use windows_sys::Win32::System::Ioctl::DISK_EXTENT;
use windows_sys::Win32::System::WindowsProgramming::DRIVE_FIXED;

use super::buffer::{from_wide, to_wide};
use super::check_bool;
use crate::host::{DriveSpace, Volume};

const MAX_NAME_LENGTH: usize = MAX_PATH as usize + 1;
/// Far more than a spanned volume has. With more extents, the disks are unknown.
const MAX_EXTENTS: usize = 512;

/// `VOLUME_DISK_EXTENTS`, whose array has a variable length.
#[repr(C)]
struct DiskExtents {
    count: u32,
    extents: [DISK_EXTENT; MAX_EXTENTS],
}

pub fn fixed_drives() -> io::Result<Vec<String>> {
    // SAFETY: The function has no preconditions.
    let mask = unsafe { GetLogicalDrives() };
    if mask == 0 {
        return Err(io::Error::last_os_error());
    }

    let letters = ('A'..='Z').enumerate().filter(|(bit, _)| mask & (1 << bit) != 0);
    let drives = letters.map(|(_, letter)| format!("{letter}:"));
    Ok(drives.filter(|drive| drive_type(drive) == DRIVE_FIXED).collect())
}

pub fn space(drive: &str) -> io::Result<DriveSpace> {
    let root = root_directory(drive);
    let mut space = DriveSpace { size_bytes: 0, free_bytes: 0 };
    // SAFETY: `root` is null-terminated, and each output is writable or null.
    check_bool(unsafe {
        GetDiskFreeSpaceExW(root.as_ptr(), ptr::null_mut(), &mut space.size_bytes, &mut space.free_bytes)
    })?;

    Ok(space)
}

pub fn describe(name: &str) -> io::Result<Volume> {
    // A volume that is not mounted is named after its device.
    let is_mounted = name.contains(':');
    let path = if is_mounted { name.to_owned() } else { format!(r"\\?\{name}") };
    let root = root_directory(&path);

    let mut label = [0; MAX_NAME_LENGTH];
    let mut filesystem = [0; MAX_NAME_LENGTH];
    let mut serial_number = 0;
    // SAFETY: `root` is null-terminated, the lengths are those of the arrays, and the nulls are optional.
    check_bool(unsafe {
        GetVolumeInformationW(
            root.as_ptr(),
            label.as_mut_ptr(),
            label.len() as u32,
            &mut serial_number,
            ptr::null_mut(),
            ptr::null_mut(),
            filesystem.as_mut_ptr(),
            filesystem.len() as u32,
        )
    })?;

    // Virtual drives have no device or no extents.
    let device = if is_mounted { mounted_device(&path) } else { Ok(path.clone()) };
    let disks = device.and_then(|device| disk_numbers(&device)).unwrap_or_default();

    Ok(Volume {
        disks,
        drive_type: drive_type(&path),
        label: from_wide(&label),
        filesystem: from_wide(&filesystem),
        serial_number,
    })
}

fn root_directory(path: &str) -> Vec<u16> {
    to_wide(&format!(r"{path}\"))
}

fn drive_type(path: &str) -> u32 {
    let root = root_directory(path);
    // SAFETY: `root` is null-terminated.
    unsafe { GetDriveTypeW(root.as_ptr()) }
}

/// Returns the path of the device that is mounted at `path`.
fn mounted_device(path: &str) -> io::Result<String> {
    let root = root_directory(path);
    let mut name = [0; MAX_NAME_LENGTH];
    // SAFETY: `root` is null-terminated, and the length is that of the array.
    check_bool(unsafe {
        GetVolumeNameForVolumeMountPointW(root.as_ptr(), name.as_mut_ptr(), name.len() as u32)
    })?;

    // With the trailing backslash, the path would open the root directory.
    Ok(from_wide(&name).trim_end_matches('\\').to_owned())
}

fn disk_numbers(device: &str) -> io::Result<Vec<u32>> {
    // The request needs no access rights, and reading a device would require an administrator.
    let device = File::options().access_mode(0).open(device)?;

    let mut output = DiskExtents { count: 0, extents: [DISK_EXTENT::default(); MAX_EXTENTS] };
    let mut written = 0;
    // SAFETY: The handle is open and synchronous, there is no input, and the size is that of `output`.
    check_bool(unsafe {
        DeviceIoControl(
            device.as_raw_handle(),
            IOCTL_VOLUME_GET_VOLUME_DISK_EXTENTS,
            ptr::null(),
            0,
            (&raw mut output).cast(),
            size_of::<DiskExtents>() as u32,
            &mut written,
            ptr::null_mut(),
        )
    })?;

    Ok(output.extents.iter().take(output.count as usize).map(|extent| extent.DiskNumber).collect())
}
