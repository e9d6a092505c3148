//! Converts the samples of one process to a profile.

use std::collections::HashMap;
use std::fs::File;
use std::io::BufReader;
use std::time::{Duration, Instant};

use bytes::Bytes;
use memory::Reservation;
use perf_events::Sample;

use super::Arguments;
use super::address_space::{AddressSpace, UnwindCache};
use super::binary::Binaries;
use super::symbols::{SymbolTable, demangle};
use crate::profile_builder::{CPU, NO_MAPPING, ProfileBuilder};

/// The maximum memory of one profile. Further samples are dropped until the next collection.
const MAX_PROFILE_BYTES: usize = 16 << 20;
/// The interval at which the mappings of a sampled process are read.
const MAPS_INTERVAL: Duration = Duration::from_secs(1);
/// The interval that applies instead if a sample is outside the mappings, as after `execve` or `dlopen`.
const UNMAPPED_INTERVAL: Duration = Duration::from_millis(50);
const UNKNOWN: &str = "[unknown]";

/// The caches that all processes share.
#[derive(Default)]
pub(super) struct Caches {
    pub binaries: Binaries,
    unwind: UnwindCache,
    kernel: Option<SymbolTable>,
}

/// The profile of the current collection interval.
struct Pending {
    builder: ProfileBuilder,
    /// Location IDs by code address.
    locations: HashMap<u64, u64>,
    samples: u64,
    reservation: Reservation,
}

/// The profiling state of one process.
#[derive(Default)]
pub(super) struct Recorder {
    space: AddressSpace,
    maps_read_at: Option<Instant>,
    pending: Option<Pending>,
}

impl Recorder {
    /// Reads the mappings of the process, unless they are recent. `address` is the instruction pointer of a
    /// sample of `thread`.
    pub fn refresh(&mut self, pid: u32, thread: u32, address: Option<u64>) {
        let is_mapped = address.is_none_or(|address| self.space.contains(address));
        let interval = if is_mapped { MAPS_INTERVAL } else { UNMAPPED_INTERVAL };
        if self.maps_read_at.is_some_and(|time| time.elapsed() < interval) {
            return;
        }
        self.maps_read_at = Some(Instant::now());
        if self.space.refresh(pid, thread)
            && let Some(pending) = &mut self.pending
        {
            pending.locations.clear();
        }
    }

    /// Adds a sample to the profile. Returns `None` if the profile has no capacity.
    pub fn record(
        &mut self,
        sample: &Sample<'_>,
        pid: u32,
        thread_name: &str,
        arguments: &Arguments,
        caches: &mut Caches,
    ) -> Option<()> {
        let period = arguments.period().as_nanos() as i64;
        if self.pending.is_none() {
            self.pending = Some(Pending {
                builder: ProfileBuilder::new(&[CPU], CPU, period),
                locations: HashMap::new(),
                samples: 0,
                reservation: memory::budget().reserve(0).ok()?,
            });
        }
        let Pending { builder, locations, samples, reservation } = self.pending.as_mut()?;
        if builder.bytes() > MAX_PROFILE_BYTES {
            return None;
        }
        reservation.resize(builder.bytes()).ok()?;

        let mut stack = Vec::new();
        if arguments.kernel_frames {
            for address in call_sites(&sample.kernel_chain) {
                stack.push(*locations.entry(address).or_insert_with(|| {
                    // The address is omitted, because it would reveal the kernel's randomized base address.
                    let name = caches.kernel.get_or_insert_with(kernel_symbols).find(address);
                    builder.location(NO_MAPPING, 0, name.as_deref().unwrap_or("[kernel]"), 0)
                }));
            }
        }
        let frames = self.space.unwind(sample, &mut caches.binaries, &mut caches.unwind);
        for address in call_sites(&frames) {
            stack.push(*locations.entry(address).or_insert_with(|| {
                user_location(address, &mut self.space, &mut caches.binaries, builder, arguments)
            }));
        }
        if matches!(arguments.comm.as_str(), "stackframe" | "both") {
            stack.push(builder.location(NO_MAPPING, 0, thread_name, 0));
        }
        let pid = pid.to_string();
        let mut labels = Vec::new();
        if matches!(arguments.comm.as_str(), "label" | "both") {
            labels.push(("comm", thread_name));
        }
        if arguments.pid_label {
            labels.push(("pid", pid.as_str()));
        }
        builder.add(stack, &labels, [period, 0]);
        *samples += 1;
        Some(())
    }

    pub fn has_samples(&self) -> bool {
        self.pending.is_some()
    }

    /// Returns the profile and its number of samples, if there are any, and starts a new one.
    pub fn finish(&mut self, start: i64, duration: Duration) -> Option<(Bytes, u64)> {
        let pending = self.pending.take()?;
        Some((pending.builder.finish(start, duration), pending.samples))
    }
}

/// A return address can belong to the next function, but the byte before it is part of the call.
fn call_sites(frames: &[u64]) -> impl Iterator<Item = u64> {
    frames.iter().enumerate().map(|(depth, address)| address.saturating_sub(u64::from(depth > 0)))
}

fn kernel_symbols() -> SymbolTable {
    File::open("/proc/kallsyms").map(BufReader::new).map(SymbolTable::from_kallsyms).unwrap_or_default()
}

fn user_location(
    address: u64,
    space: &mut AddressSpace,
    binaries: &mut Binaries,
    builder: &mut ProfileBuilder,
    arguments: &Arguments,
) -> u64 {
    let Some(code) = space.resolve(address, binaries).filter(|code| !code.file_name.is_empty()) else {
        return builder.location(NO_MAPPING, 0, UNKNOWN, 0);
    };
    let symbol = code
        .binary
        .filter(|binary| binary.is_go || arguments.debug_info.on_target_symbolization)
        .and_then(|binary| binary.symbols.find(code.address));
    let name = match symbol {
        Some(symbol) => demangle(&symbol, &arguments.demangle),
        None if arguments.reporter_unsymbolized_stubs => {
            format!("$ {} + {:#x}", code.file_name, code.address)
        }
        None => String::new(),
    };
    let mapping = builder.mapping(code.file_name, code.binary.map_or("", |binary| binary.build_id.as_str()));
    builder.location(mapping, code.address, &name, 0)
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn unmapped_address_causes_an_early_refresh() {
        let function: fn() -> SymbolTable = kernel_symbols;
        let (pid, address) = (std::process::id(), function as usize as u64);
        let maps_read_at = Instant::now().checked_sub(UNMAPPED_INTERVAL);
        let mut recorder = Recorder { maps_read_at, ..Recorder::default() };
        recorder.refresh(pid, pid, Some(address));
        assert!(recorder.space.contains(address));
    }
}
