//! Converts a JFR recording to pprof profiles. The profile types and function names are those of Grafana's
//! jfr-parser, which Alloy uses.

use std::collections::{BTreeMap, HashMap};

use super::jfr::{Chunk, Object};
use crate::profile_builder::{CPU, NO_MAPPING, ProfileBuilder, Unit};

/// The maximum memory of one profile.
const MAX_PROFILE_BYTES: usize = 64 << 20;
/// The maximum depth of a stack trace, which is also async-profiler's default.
const MAX_FRAMES: usize = 2048;
/// Longer class names are not searched for a generated suffix, because the search runs for every frame.
const MAX_GENERATED_NAME_BYTES: usize = 4096;
const WALL: Unit = ("wall", "nanoseconds");
const SPACE: Unit = ("space", "bytes");
const CONTENTION: [Unit; 2] = [("contentions", "count"), ("delay", "nanoseconds")];

/// The events of one profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Kind {
    Cpu,
    Wall,
    InNewTlab,
    OutsideTlab,
    AllocationSample,
    LiveObject,
    Malloc,
    Lock,
    Park,
}

impl Kind {
    /// Returns the value of `__name__`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cpu => "process_cpu",
            Self::Wall => "wall",
            Self::Lock => "mutex",
            Self::Park => "block",
            _ => "memory",
        }
    }

    fn builder(self) -> ProfileBuilder {
        let memory = |objects: &'static str, bytes: &'static str, period: Unit| {
            ProfileBuilder::new(&[(objects, "count"), (bytes, "bytes")], period, 0)
        };
        match self {
            Self::Cpu => ProfileBuilder::new(&[CPU], CPU, 0),
            Self::Wall => ProfileBuilder::new(&[WALL], WALL, 0),
            Self::InNewTlab => memory("alloc_in_new_tlab_objects", "alloc_in_new_tlab_bytes", SPACE),
            Self::OutsideTlab => memory("alloc_outside_tlab_objects", "alloc_outside_tlab_bytes", SPACE),
            Self::AllocationSample => memory("alloc_sample_objects", "alloc_sample_bytes", SPACE),
            Self::LiveObject => ProfileBuilder::new(&[("live", "count")], ("objects", "count"), 0),
            Self::Malloc => memory("malloc_objects", "malloc_bytes", SPACE),
            Self::Lock => ProfileBuilder::new(&CONTENTION, ("mutex", "count"), 0),
            Self::Park => ProfileBuilder::new(&CONTENTION, ("block", "count"), 0),
        }
    }
}

/// The contents of a recording.
#[derive(Default)]
pub(super) struct Converted {
    /// The event that triggered CPU samples, such as `itimer`.
    pub event: String,
    pub profiles: BTreeMap<Kind, ProfileBuilder>,
    /// The locations of each stack trace in the current chunk.
    stacks: HashMap<(Kind, u64), Vec<u64>>,
}

/// Returns `None` if the recording is malformed. `period` is the time between CPU samples, in nanoseconds.
pub(super) fn convert(mut recording: &[u8], period: i64) -> Option<Converted> {
    let mut converted = Converted::default();
    while !recording.is_empty() {
        let (chunk, rest) = Chunk::parse(recording)?;
        chunk.for_each_event(&mut |event| {
            // An event without the expected fields is skipped.
            let _ = converted.add_event(&chunk, event, period);
        })?;
        converted.stacks.clear();
        recording = rest;
    }
    Some(converted)
}

impl Converted {
    fn add_event(&mut self, chunk: &Chunk<'_>, event: Object<'_>, period: i64) -> Option<()> {
        let number = |field: &str| event.number(field).and_then(|number| i64::try_from(number).ok());
        let delay = || {
            let nanos = u128::from(event.number("duration")?) * 1_000_000_000;
            i64::try_from(nanos.checked_div(u128::from(chunk.ticks_per_second))?).ok()
        };
        let (kind, values) = match event.class.name.as_str() {
            "jdk.ActiveSetting" if event.string("name") == Some("event") => {
                self.event = format!("{:.128}", event.string("value")?);
                return Some(());
            }
            "jdk.ExecutionSample" => {
                if self.event == "wall" {
                    self.add_sample(chunk, event, Kind::Wall, [period, 0])?;
                }
                if chunk.follow(event, "state")?.string("name")? == "STATE_SLEEPING" {
                    return Some(());
                }
                (Kind::Cpu, [period, 0])
            }
            "profiler.WallClockSample" => (Kind::Wall, [period.saturating_mul(number("samples")?), 0]),
            "jdk.ObjectAllocationInNewTLAB" => (Kind::InNewTlab, [1, number("tlabSize")?]),
            "jdk.ObjectAllocationOutsideTLAB" => (Kind::OutsideTlab, [1, number("allocationSize")?]),
            "jdk.ObjectAllocationSample" => (Kind::AllocationSample, [1, number("weight")?]),
            "profiler.LiveObject" => (Kind::LiveObject, [1, 0]),
            "profiler.Malloc" => (Kind::Malloc, [1, number("size")?]),
            "jdk.JavaMonitorEnter" => (Kind::Lock, [1, delay()?]),
            "jdk.ThreadPark" => (Kind::Park, [1, delay()?]),
            _ => return None,
        };
        self.add_sample(chunk, event, kind, values)
    }

    fn add_sample(
        &mut self,
        chunk: &Chunk<'_>,
        event: Object<'_>,
        kind: Kind,
        values: [i64; 2],
    ) -> Option<()> {
        let (key, trace) = (event.number("stackTrace")?, chunk.follow(event, "stackTrace")?);
        let builder = self.profiles.entry(kind).or_insert_with(|| kind.builder());
        let stack = self
            .stacks
            .entry((kind, key))
            .or_insert_with(|| locations(chunk, trace, builder).unwrap_or_default());
        builder.add(stack.clone(), &[], values);
        Some(())
    }
}

fn locations(chunk: &Chunk<'_>, trace: Object<'_>, builder: &mut ProfileBuilder) -> Option<Vec<u64>> {
    let (_, frame_class) = chunk.field_class(trace.class, "frames")?;
    let (method, line) = (frame_class.position("method")?, frame_class.position("lineNumber")?);
    let frames = trace.record.numbers.get(trace.class.position("frames")? + 1..)?;
    let mut stack = Vec::new();
    for frame in frames.chunks_exact(frame_class.field_count()).take(MAX_FRAMES) {
        if builder.bytes() > MAX_PROFILE_BYTES {
            return Some(vec![builder.location(NO_MAPPING, 0, "[truncated]", 0)]);
        }
        let method = chunk.constant(frame_class, "method", frame[method]);
        if let Some(name) = method.and_then(|method| function_name(chunk, method)) {
            stack.push(builder.location(NO_MAPPING, 0, &name, i64::from(frame[line] as u32)));
        }
    }
    Some(stack)
}

fn function_name(chunk: &Chunk<'_>, method: Object<'_>) -> Option<String> {
    let class = chunk.follow(method, "type")?;
    let class_name =
        chunk.follow(class, "name").and_then(|symbol| symbol.string("string")).unwrap_or_default();
    let method_name = chunk.follow(method, "name")?.string("string")?;
    Some(match stable_prefix(class_name) {
        Some(prefix) => format!("{prefix:.1024}_.{method_name:.4096}"),
        None => format!("{class_name:.1024}.{method_name:.4096}"),
    })
}

/// Returns the name of a generated class without the suffix that differs between runs.
fn stable_prefix(class: &str) -> Option<&str> {
    if class.len() > MAX_GENERATED_NAME_BYTES {
        return None;
    }
    ["$$Lambda", "jdk/internal/reflect/GeneratedMethodAccessor"].into_iter().find_map(|marker| {
        let (prefix, suffix) = class.split_at(class.rfind(marker)? + marker.len());
        let is_generated =
            !suffix.is_empty() && suffix.chars().all(|c| c.is_ascii_hexdigit() || "$./x".contains(c));
        is_generated.then_some(prefix)
    })
}

/// Converts a recording, for fuzzing.
#[cfg(target_os = "linux")]
pub fn fuzz(data: &[u8]) {
    drop(convert(data, 10));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::test_programs::{stacks, total};

    /// Recorded by async-profiler 4.6 from `testdata/Hot.java`.
    const RECORDING: &[u8] = include_bytes!("../../testdata/hot.jfr");

    #[test]
    fn recording_matches_the_output_of_the_jfr_tool() {
        let mut converted = convert(&RECORDING.repeat(2), 10).unwrap();
        assert_eq!(converted.event, "itimer");
        assert_eq!(converted.profiles.keys().copied().collect::<Vec<_>>(), [Kind::Cpu, Kind::InNewTlab]);
        let mut take =
            |kind: Kind| stacks(&converted.profiles.remove(&kind).unwrap().finish(0, Duration::ZERO));
        let cpu = take(Kind::Cpu);
        assert_eq!((total(&cpu, ""), total(&cpu, "Hot.hot;Hot.main")), (2 * 10 * 66, 2 * 10 * 50));
        assert_eq!(total(&take(Kind::InNewTlab), ""), 2 * 14);
    }

    #[test]
    fn damaged_recordings_never_panic() {
        for offset in (0..68).chain((68..RECORDING.len()).step_by(149)) {
            assert!(convert(&RECORDING[..offset.max(1)], 1).is_none());
            let mut damaged = RECORDING.to_vec();
            damaged[offset] ^= 0xff;
            drop(convert(&damaged, 1));
        }
    }

    #[test]
    fn generated_class_names_are_merged() {
        assert_eq!(stable_prefix("a/B$$Lambda$669.0x0000000800fd7318"), Some("a/B$$Lambda"));
        assert_eq!(stable_prefix("a/B$$LambdaTools"), None);
        assert_eq!(stable_prefix(&format!("{}$$Lambda$1", "a".repeat(MAX_GENERATED_NAME_BYTES))), None);
    }
}
