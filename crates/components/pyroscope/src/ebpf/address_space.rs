//! The executable mappings of a process, and stack unwinding through them.

use std::collections::HashMap;
use std::fs::{self, File};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;

#[cfg(target_arch = "aarch64")]
use framehop::aarch64::{
    CacheAarch64 as Cache, UnwindRegsAarch64 as UnwindRegs, UnwinderAarch64 as Unwinder,
};
#[cfg(not(target_arch = "aarch64"))]
use framehop::x86_64::{CacheX86_64 as Cache, UnwindRegsX86_64 as UnwindRegs, UnwinderX86_64 as Unwinder};
use framehop::{FrameAddress, Module};
use perf_events::Sample;
use rustix::fs::{Mode, OFlags};

use super::binary::{Binaries, Binary};

/// The maximum number of user-space frames in a stack trace. Outer frames are omitted.
const MAX_FRAMES: usize = 128;
/// The maximum number of executable mappings per process.
const MAX_REGIONS: usize = 4096;
/// The bits of a return address that remain without an arm64 pointer authentication code.
const ADDRESS_MASK: u64 = if cfg!(target_arch = "aarch64") { (1 << 48) - 1 } else { u64::MAX };

/// Unwind rules, shared by all processes.
pub(super) type UnwindCache = Cache;

/// An executable line of `/proc/PID/maps`.
#[derive(PartialEq)]
struct Region {
    addresses: Range<u64>,
    offset: u64,
    inode: u64,
    path: String,
}

impl Region {
    fn parse(line: &str) -> Option<Self> {
        let hex = |text: &str| u64::from_str_radix(text, 16).ok();
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        if !fields.next()?.contains('x') {
            return None;
        }
        let offset = hex(fields.next()?)?;
        let inode = fields.nth(1)?.parse().ok()?;
        let path = fields.next().unwrap_or_default().trim_start().trim_end_matches(" (deleted)").to_owned();
        Some(Self { addresses: hex(start)?..hex(end)?, offset, inode, path })
    }

    /// Opens the mapped file, in any mount namespace. `map_files` also works for deleted files, but requires
    /// more privileges. The process controls its root directory, so the other path may lead to another file.
    fn open(&self, pid: u32) -> Option<File> {
        let mapped = format!("/proc/{pid}/map_files/{:x}-{:x}", self.addresses.start, self.addresses.end);
        let named = format!("/proc/{pid}/root{}", self.path);
        [(mapped, true), (named, false)].into_iter().find_map(|(path, is_exact)| {
            fs::metadata(&path)
                .ok()
                .filter(|file| file.is_file() && (is_exact || file.ino() == self.inode))?;
            let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
            rustix::fs::open(path.as_str(), flags, Mode::empty()).ok().map(File::from)
        })
    }
}

/// A code address, resolved to a file.
pub(super) struct Code<'a> {
    pub file_name: &'a str,
    /// The virtual address in the file, or the file offset if the file is not loaded.
    pub address: u64,
    pub binary: Option<&'a Binary>,
}

/// The code of one process. Files are loaded when a stack trace first reaches them.
#[derive(Default)]
pub(super) struct AddressSpace {
    /// The process or thread through which the files are opened.
    pid: u32,
    regions: Vec<Region>,
    /// The result of each attempt to load a region, by index.
    loaded: HashMap<usize, Option<Arc<Binary>>>,
    unwinder: Unwinder<Arc<[u8]>>,
}

impl AddressSpace {
    /// Reads the mappings again, and returns whether they changed. If the main thread has exited, they are
    /// only available through another `thread`.
    pub fn refresh(&mut self, pid: u32, thread: u32) -> bool {
        let read = |id: u32| {
            let maps = fs::read(format!("/proc/{id}/maps")).ok()?;
            let regions: Vec<Region> =
                String::from_utf8_lossy(&maps).lines().filter_map(Region::parse).take(MAX_REGIONS).collect();
            (!regions.is_empty()).then_some((id, regions))
        };
        // A process that has exited has no mappings, but its last samples still need them.
        let Some((id, regions)) = read(pid).or_else(|| read(thread)) else { return false };
        let is_changed = regions != self.regions;
        if is_changed {
            *self = Self { regions, ..Self::default() };
        }
        if id != self.pid {
            // The previous thread may have exited before a file was opened.
            self.loaded.retain(|_, binary| binary.is_some());
            self.pid = id;
        }
        is_changed
    }

    /// Whether the address is executable.
    pub fn contains(&self, address: u64) -> bool {
        let index = self.regions.partition_point(|region| region.addresses.end <= address);
        self.regions.get(index).is_some_and(|region| region.addresses.contains(&address))
    }

    /// Returns `None` if the address is not executable.
    pub fn resolve(&mut self, address: u64, binaries: &mut Binaries) -> Option<Code<'_>> {
        let index = self.regions.partition_point(|region| region.addresses.end <= address);
        let region = self.regions.get(index).filter(|region| region.addresses.contains(&address))?;
        let offset = (address - region.addresses.start).wrapping_add(region.offset);
        let binary = self.loaded.entry(index).or_insert_with(|| {
            let binary = binaries.load(&region.open(self.pid)?)?;
            let bias = address.wrapping_sub(binary.virtual_address(offset)?);
            let sections = binary.unwind_sections.clone();
            self.unwinder.add_module(Module::new(String::new(), region.addresses.clone(), bias, sections));
            Some(binary)
        });
        let binary = binary.as_deref();
        Some(Code {
            file_name: region.path.rsplit('/').next().unwrap_or_default(),
            address: binary.and_then(|binary| binary.virtual_address(offset)).unwrap_or(offset),
            binary,
        })
    }

    /// Returns the instruction pointer of a sample, followed by its return addresses.
    pub fn unwind(
        &mut self,
        sample: &Sample<'_>,
        binaries: &mut Binaries,
        cache: &mut UnwindCache,
    ) -> Vec<u64> {
        let Some(registers) = sample.registers else { return sample.user_chain.clone() };
        // Go always has frame pointers and no `.eh_frame`.
        if self
            .resolve(registers.ip, binaries)
            .and_then(|code| code.binary)
            .is_some_and(|binary| binary.is_go)
        {
            return sample.user_chain.clone();
        }
        let first = if cfg!(target_arch = "aarch64") { registers.lr } else { registers.ip };
        let mut state = UnwindRegs::new(first, registers.sp, registers.fp);
        let mut read_stack = |address: u64| -> Result<u64, ()> {
            let offset = address.checked_sub(registers.sp).ok_or(())?;
            let word = sample.stack.get(offset as usize..).and_then(|rest| rest.first_chunk::<8>());
            word.map(|word| u64::from_ne_bytes(*word)).ok_or(())
        };
        let mut frames = vec![registers.ip];
        let mut frame = FrameAddress::from_instruction_pointer(registers.ip);
        while frames.len() < MAX_FRAMES {
            let caller = match self.unwinder.unwind_frame(frame, &mut state, cache, &mut read_stack) {
                Ok(Some(FrameAddress::ReturnAddress(address))) => {
                    FrameAddress::from_return_address(address.get() & ADDRESS_MASK)
                }
                // A signal interrupted the caller.
                Ok(interrupted @ Some(_)) => interrupted,
                Ok(None) => break,
                Err(_) => {
                    extend_with_chain(&mut frames, &sample.user_chain);
                    break;
                }
            };
            let Some(caller) = caller else { break };
            if self.resolve(caller.address_for_lookup(), binaries).is_none() {
                break;
            }
            frames.push(caller.address());
            frame = caller;
        }
        // framehop assumes that a function without an unwind table entry has no stack frame.
        if frames.len() == 1 {
            let callers = sample.user_chain.iter().copied().skip(1);
            frames.extend(callers.take_while(|address| self.resolve(*address, binaries).is_some()));
        }
        frames
    }
}

/// Continues a stack trace beyond the stack copy, if the frame pointer chain also reached its last frame.
fn extend_with_chain(frames: &mut Vec<u64>, chain: &[u64]) {
    let Some((last, inner)) = frames.split_last() else { return };
    let recursions = inner.iter().filter(|address| *address == last).count();
    let position = (0..chain.len()).filter(|index| chain[*index] == *last).nth(recursions);
    // The first entry always matches, even if the frame pointer register holds other data.
    if let Some(position @ 1..) = position {
        frames.extend_from_slice(&chain[position + 1..]);
        frames.truncate(MAX_FRAMES);
    }
}

/// Parses a line of `/proc/PID/maps`, for fuzzing.
#[cfg(target_os = "linux")]
pub fn fuzz(line: &str) {
    drop(Region::parse(line));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_executable_regions_are_parsed() {
        let region = Region::parse("1000-3000 r-xp 00002000 fe:00 42       /opt/my app (deleted)").unwrap();
        assert_eq!((region.addresses, region.offset, region.inode), (0x1000..0x3000, 0x2000, 42));
        assert_eq!(region.path, "/opt/my app");
        assert!(Region::parse("1000-3000 rwxp 00000000 00:00 0 ").is_some());
        assert!(Region::parse("1000-3000 rw-p 00000000 00:00 0  [heap]").is_none());
    }

    #[test]
    fn truncated_stack_continues_with_frame_pointers() {
        let mut frames = vec![1, 2, 2];
        extend_with_chain(&mut frames, &[1, 2, 2, 2, 3]);
        assert_eq!(frames, [1, 2, 2, 2, 3]);
        extend_with_chain(&mut frames, &[1, 9, 8]);
        assert_eq!(frames.len(), 5);
    }
}
