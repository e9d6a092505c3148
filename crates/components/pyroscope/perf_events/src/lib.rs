//! Samples the CPU time of one thread with `perf_event_open(2)`, which also defines the constants and record
//! layouts (<https://man7.org/linux/man-pages/man2/perf_event_open.2.html>).

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[allow(unsafe_code)]
#[path = "linux.rs"]
mod platform;
#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
#[path = "unsupported.rs"]
mod platform;

pub use platform::Event;

/// The size of an event's ring buffer. It is a power of two and a multiple of every page size.
pub const RING_BYTES: usize = 128 << 10;
/// The maximum size of the stack copy in a sample.
pub const STACK_BYTES: usize = 16 << 10;

const RECORD_LOST: u32 = 2;
const RECORD_SAMPLE: u32 = 9;
const REGS_ABI_64: u64 = 2;
/// Call chain entries from this value up are markers, not addresses.
const CONTEXT_MAX: u64 = u64::MAX - 4094;
const CONTEXT_USER: u64 = u64::MAX - 511;

/// The user-space registers that unwinding needs.
#[derive(Clone, Copy, Debug)]
pub struct Registers {
    /// The instruction pointer.
    pub ip: u64,
    /// The stack pointer.
    pub sp: u64,
    /// The frame pointer.
    pub fp: u64,
    /// The link register, or 0 on x86-64.
    pub lr: u64,
}

/// The state of a thread at one instant.
#[derive(Debug, Default)]
pub struct Sample<'a> {
    /// The kernel call chain, innermost first.
    pub kernel_chain: Vec<u64>,
    /// The user-space call chain according to frame pointers, innermost first.
    pub user_chain: Vec<u64>,
    /// The registers, unless the thread is a kernel thread or runs 32-bit code.
    pub registers: Option<Registers>,
    /// A copy of the stack, starting at the stack pointer.
    pub stack: &'a [u8],
}

/// Parses the output of [`Event::read`]. Returns the samples and the number of samples that the kernel
/// dropped.
pub fn parse(mut records: &[u8]) -> (Vec<Sample<'_>>, u64) {
    let (mut samples, mut lost) = (Vec::new(), 0);
    while let Some(&[a, b, c, d, _, _, low, high]) = records.first_chunk::<8>() {
        let size = usize::from(u16::from_ne_bytes([low, high]));
        let Some(mut body) = records.get(8..size) else { break };
        match u32::from_ne_bytes([a, b, c, d]) {
            RECORD_SAMPLE => samples.extend(parse_sample(body)),
            // The event's ID precedes the count.
            RECORD_LOST => lost += word(&mut body).and_then(|_| word(&mut body)).unwrap_or(0),
            _ => {}
        }
        records = &records[size..];
    }
    (samples, lost)
}

fn parse_sample(mut body: &[u8]) -> Option<Sample<'_>> {
    let mut sample = Sample::default();
    let mut is_user = false;
    for _ in 0..word(&mut body)? {
        match word(&mut body)? {
            marker @ CONTEXT_MAX.. => is_user = marker == CONTEXT_USER,
            address if is_user => sample.user_chain.push(address),
            address => sample.kernel_chain.push(address),
        }
    }
    if word(&mut body)? != REGS_ABI_64 {
        return Some(sample);
    }
    let fp = word(&mut body)?;
    let lr = if cfg!(target_arch = "aarch64") { word(&mut body)? } else { 0 };
    let (sp, ip) = (word(&mut body)?, word(&mut body)?);
    sample.registers = Some(Registers { ip, sp, fp, lr });
    let size = word(&mut body)? as usize;
    let (stack, mut rest) = body.split_at_checked(size)?;
    sample.stack = stack.get(..word(&mut rest).unwrap_or(0) as usize)?;
    Some(sample)
}

fn word(bytes: &mut &[u8]) -> Option<u64> {
    let (first, rest) = bytes.split_first_chunk::<8>()?;
    *bytes = rest;
    Some(u64::from_ne_bytes(*first))
}
