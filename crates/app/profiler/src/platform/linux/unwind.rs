//! Stack unwinding with framehop.
//!
//! The unwinder that the standard library links is too slow in musl builds. Each stack ends in a frame
//! without unwind information, for which LLVM's libunwind searches all tables linearly.

use std::arch::asm;
use std::sync::{Mutex, OnceLock, PoisonError};

use framehop::{CacheNative, ExplicitModuleSectionInfo, Module, UnwindRegsNative, UnwinderNative};

use super::loader::loaded_objects;
use super::signal::{Registers, register_thread, used_stack};

/// The unwinder of [`backtrace`].
static SHARED: OnceLock<Mutex<Unwinder>> = OnceLock::new();

/// The unwind tables of the mapped files, and a fixed-size cache of their rules.
pub struct Unwinder {
    tables: UnwinderNative<&'static [u8]>,
    cache: CacheNative,
}

impl Unwinder {
    pub fn new() -> Self {
        let mut tables = UnwinderNative::new();
        for object in loaded_objects() {
            let Some((index, frames)) = object.unwind_tables else { continue };
            let file_addresses = |section: &[u8]| {
                let start = (section.as_ptr().addr() as u64).wrapping_sub(object.bias);
                start..start + section.len() as u64
            };
            let sections = ExplicitModuleSectionInfo {
                eh_frame_hdr_svma: Some(file_addresses(index)),
                eh_frame_hdr: Some(index),
                eh_frame_svma: Some(file_addresses(frames)),
                eh_frame: Some(frames),
                ..ExplicitModuleSectionInfo::default()
            };
            tables.add_module(Module::new(object.path, object.addresses, object.bias, sections));
        }
        Self { tables, cache: CacheNative::new() }
    }

    /// Writes the addresses of the active calls to `frames`, innermost first, and returns their number.
    /// `read_word` must check its bounds, so that wrong unwind tables only shorten the result.
    pub fn unwind(
        &mut self,
        registers: Registers,
        read_word: impl Fn(u64) -> Option<u64>,
        frames: &mut [u64],
    ) -> usize {
        #[cfg(target_arch = "x86_64")]
        let initial = UnwindRegsNative::new(registers.instruction, registers.stack, registers.frame);
        #[cfg(target_arch = "aarch64")]
        let initial = UnwindRegsNative::new(registers.link, registers.stack, registers.frame);
        let mut read_word = |address| read_word(address).ok_or(());
        let mut calls =
            self.tables.iter_frames(registers.instruction, initial, &mut self.cache, &mut read_word);
        let mut depth = 0;
        while depth < frames.len()
            && let Ok(Some(call)) = calls.next()
        {
            frames[depth] = call.address_for_lookup();
            depth += 1;
        }
        depth
    }
}

/// Loads the unwind tables for [`backtrace`]. This takes the dynamic loader's lock, whose holder may
/// allocate, so it must not happen inside the allocator.
pub fn enable_backtraces() {
    SHARED.get_or_init(|| Mutex::new(Unwinder::new()));
}

/// Unwinds the calling thread's stack like [`Unwinder::unwind`]. Returns 0 before [`enable_backtraces`]. This
/// function locks and can allocate, so it must not be reentered or run in a signal handler.
pub fn backtrace(frames: &mut [u64]) -> usize {
    let Some(unwinder) = SHARED.get() else { return 0 };
    let registers = current_registers();
    let stack = used_stack(registers.stack).or_else(|| {
        // The thread is not registered, or it is musl's main thread, whose bounds change as its stack grows.
        register_thread();
        used_stack(registers.stack)
    });
    let Some(stack) = stack else { return 0 };
    let read_word = |address: u64| {
        let is_valid = stack.contains(&address) && stack.end - address >= 8 && address.is_multiple_of(8);
        // SAFETY: the word is aligned and in the used part of this thread's stack, which is mapped. It is
        // only interpreted as an integer.
        is_valid.then(|| unsafe { (address as *const u64).read_volatile() })
    };
    unwinder.lock().unwrap_or_else(PoisonError::into_inner).unwind(registers, read_word, frames)
}

/// Must be inlined, because the registers are valid only while their function is active.
#[cfg(target_arch = "x86_64")]
#[inline(always)]
fn current_registers() -> Registers {
    let (instruction, stack, frame);
    // SAFETY: the instructions only copy registers.
    unsafe {
        asm!(
            "mov rax, rbp", "mov rcx, rsp", "lea rdx, [rip]",
            out("rax") frame, out("rcx") stack, out("rdx") instruction,
            options(nomem, preserves_flags),
        );
    }
    Registers { instruction, stack, frame }
}

/// Must be inlined, because the registers are valid only while their function is active.
#[cfg(target_arch = "aarch64")]
#[inline(always)]
fn current_registers() -> Registers {
    let (instruction, stack, frame, link);
    // SAFETY: the instructions only copy registers.
    unsafe {
        asm!(
            "mov x0, x29", "mov x1, x30", "mov x2, sp", "adr x3, .",
            out("x0") frame, out("x1") link, out("x2") stack, out("x3") instruction,
            options(nomem, preserves_flags),
        );
    }
    Registers { instruction, stack, frame, link }
}
