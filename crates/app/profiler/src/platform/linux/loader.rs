//! The executable and the shared libraries that are mapped into the process.

use std::ffi::{CStr, c_int, c_void};
use std::ops::Range;

/// A mapped ELF file.
pub struct LoadedObject {
    /// The path, which can be empty for the executable.
    pub path: String,
    /// The difference between addresses in memory and in the file.
    pub bias: u64,
    /// The addresses that the file occupies.
    pub addresses: Range<u64>,
    /// The `.eh_frame_hdr` and `.eh_frame` sections.
    pub unwind_tables: Option<(&'static [u8], &'static [u8])>,
}

/// Lists the mapped files, starting with the executable.
pub fn loaded_objects() -> Vec<LoadedObject> {
    let mut objects: Vec<LoadedObject> = Vec::new();
    // SAFETY: `visit` has the required signature, and `objects` outlives the call.
    unsafe { libc::dl_iterate_phdr(Some(visit), (&raw mut objects).cast()) };
    objects
}

unsafe extern "C" fn visit(info: *mut libc::dl_phdr_info, _: usize, objects: *mut c_void) -> c_int {
    // SAFETY: the loader passes a valid `info`, and `objects` is the vector of `loaded_objects`.
    let (info, objects) = unsafe { (&*info, &mut *objects.cast::<Vec<LoadedObject>>()) };
    if info.dlpi_phdr.is_null() {
        return 0;
    }
    // SAFETY: `dlpi_phdr` points to `dlpi_phnum` program headers.
    let headers = unsafe { std::slice::from_raw_parts(info.dlpi_phdr, usize::from(info.dlpi_phnum)) };
    let path = if info.dlpi_name.is_null() {
        String::new()
    } else {
        // SAFETY: a non-null `dlpi_name` is a C string.
        unsafe { CStr::from_ptr(info.dlpi_name) }.to_string_lossy().into_owned()
    };
    let bias = info.dlpi_addr;
    let segments = || headers.iter().filter(|header| header.p_type == libc::PT_LOAD);
    let start = segments().map(|header| addresses(header, bias).start).min().unwrap_or(0);
    let end = segments().map(|header| addresses(header, bias).end).max().unwrap_or(0);
    objects.push(LoadedObject {
        path,
        bias,
        addresses: start..end,
        unwind_tables: unwind_tables(headers, bias),
    });
    0
}

fn addresses(header: &libc::Elf64_Phdr, bias: u64) -> Range<u64> {
    let start = bias.wrapping_add(header.p_vaddr);
    start..start.saturating_add(header.p_memsz)
}

fn unwind_tables(headers: &[libc::Elf64_Phdr], bias: u64) -> Option<(&'static [u8], &'static [u8])> {
    let index_header = headers.iter().find(|header| header.p_type == libc::PT_GNU_EH_FRAME)?;
    let index_start = addresses(index_header, bias).start;
    let index = rest_of_segment(headers, bias, index_start)?.get(..index_header.p_memsz as usize)?;
    // Version 1, with the address of `.eh_frame` as a signed 32-bit offset from its own field at byte 4.
    let [1, 0x1b, _, _, a, b, c, d, ..] = *index else { return None };
    let frames_start = (index_start + 4).checked_add_signed(i64::from(i32::from_ne_bytes([a, b, c, d])))?;
    Some((index, rest_of_segment(headers, bias, frames_start)?))
}

/// Returns the memory from `start` to the end of the read-only segment that contains it.
fn rest_of_segment(headers: &[libc::Elf64_Phdr], bias: u64, start: u64) -> Option<&'static [u8]> {
    let segment = headers
        .iter()
        .filter(|header| header.p_type == libc::PT_LOAD)
        .filter(|header| header.p_flags & (libc::PF_R | libc::PF_W) == libc::PF_R)
        .map(|header| addresses(header, bias))
        .find(|segment| segment.contains(&start))?;
    // SAFETY: the range is within a mapped, readable and immutable segment. It stays mapped, because the
    // collector never unloads a library.
    Some(unsafe { std::slice::from_raw_parts(start as *const u8, (segment.end - start) as usize) })
}
