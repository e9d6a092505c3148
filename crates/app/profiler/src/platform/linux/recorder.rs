//! Records CPU profiles by unwinding the snapshots that the signal handler takes.

use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::time::{Duration, Instant};

use attribution::CostOwner;

use super::signal::{DROPPED_NANOS, IS_RECORDING, IS_SAMPLING, Registers, SNAPSHOTS, Snapshot};
use super::unwind::Unwinder;
use crate::{CPU_PERIOD, CpuProfileError, CpuSample, MAX_FRAMES, MAX_STACKS, Stack};

/// The maximum number of stack bytes in a snapshot. Frames beyond them are omitted.
const SNAPSHOT_BYTES: usize = 128 << 10;

static IS_BUSY: AtomicBool = AtomicBool::new(false);

/// Exclusive use of the snapshots. Dropping it stops the recording and frees the buffers.
struct Recording;

impl Recording {
    fn start() -> Option<Self> {
        if IS_BUSY.swap(true, Acquire) {
            return None;
        }
        reset_snapshots(SNAPSHOT_BYTES);
        DROPPED_NANOS.store(0, Relaxed);
        IS_RECORDING.store(true, Relaxed);
        Some(Self)
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        IS_RECORDING.store(false, Relaxed);
        reset_snapshots(0);
        IS_BUSY.store(false, Release);
    }
}

fn reset_snapshots(bytes: usize) {
    for slot in &SNAPSHOTS {
        let snapshot = Snapshot { buffer: vec![0; bytes], ..Snapshot::new() };
        *slot.lock().unwrap_or_else(PoisonError::into_inner) = snapshot;
        slot.clear_poison();
    }
}

/// Records a CPU profile. Blocks until `duration` has elapsed or `is_cancelled` returns true.
///
/// # Errors
/// Sampling has not started, or another profile is being recorded.
pub fn cpu_profile(
    duration: Duration,
    is_cancelled: &dyn Fn() -> bool,
) -> Result<BTreeMap<Stack, CpuSample>, CpuProfileError> {
    if !IS_SAMPLING.load(Relaxed) {
        return Err(CpuProfileError::NotSampling);
    }
    let _recording = Recording::start().ok_or(CpuProfileError::Busy)?;
    let mut unwinder = Unwinder::new();
    let mut profile = BTreeMap::<Stack, CpuSample>::new();
    let started = Instant::now();
    while started.elapsed() < duration && !is_cancelled() {
        std::thread::sleep(CPU_PERIOD);
        for slot in &SNAPSHOTS {
            let mut snapshot = slot.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(registers) = snapshot.registers.take() else { continue };
            let frames = unwind(&mut unwinder, registers, &snapshot.buffer[..snapshot.length]);
            let mut stack = Stack { account: snapshot.account, frames };
            if profile.len() >= MAX_STACKS && !profile.contains_key(&stack) {
                stack.frames = Vec::new();
            }
            let sample = profile.entry(stack).or_default();
            sample.count += 1;
            sample.nanos += snapshot.nanos;
        }
    }
    let dropped = DROPPED_NANOS.load(Relaxed);
    if dropped > 0 {
        let sample =
            profile.entry(Stack { account: CostOwner::UNATTRIBUTED, frames: Vec::new() }).or_default();
        sample.count += dropped.div_ceil(CPU_PERIOD.as_nanos() as u64);
        sample.nanos += dropped;
    }
    Ok(profile)
}

/// Unwinds a copy of a stack.
fn unwind(unwinder: &mut Unwinder, registers: Registers, stack: &[u8]) -> Vec<u64> {
    let read_word = |address: u64| {
        let offset = address.checked_sub(registers.stack)? as usize;
        Some(u64::from_ne_bytes(*stack.get(offset..)?.first_chunk::<8>()?))
    };
    let mut frames = [0; MAX_FRAMES];
    let depth = unwinder.unwind(registers, read_word, &mut frames);
    frames[..depth].to_vec()
}
