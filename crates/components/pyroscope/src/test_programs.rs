//! Runs the programs in `testdata` as child processes, and reads their profiles.

use std::io::{BufRead as _, BufReader, Read as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use prost::Message as _;

use crate::pprof::{Pprof, Sample};

/// The directory with the sources of the programs.
pub const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/testdata");

/// Runs a command line in `directory`. `SOURCES` in an argument is replaced by [`SOURCES`].
pub fn run(directory: &Path, line: &str) {
    let words: Vec<String> = line.split(' ').map(|word| word.replace("SOURCES", SOURCES)).collect();
    let output = Command::new(&words[0]).args(&words[1..]).current_dir(directory).output();
    let output = output.unwrap_or_else(|error| panic!("this test needs {}: {error}", words[0]));
    assert!(output.status.success(), "{line}: {output:?}");
}

/// A child process, which is killed when this is dropped.
pub struct Program(Child);

impl Program {
    /// Starts a program and waits for its first line of output.
    pub fn start(command: &mut Command) -> Self {
        let mut program = Self(command.stdout(Stdio::piped()).spawn().unwrap());
        let mut line = String::new();
        BufReader::new(program.0.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "ready\n");
        program
    }

    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    pub fn close_input(&mut self) {
        self.0.stdin = None;
    }

    pub fn is_running(&mut self) -> bool {
        self.0.try_wait().unwrap().is_none()
    }

    /// Returns arguments that select this process.
    pub fn arguments(&self) -> String {
        let pid = self.pid();
        format!(
            "forward_to = []\ntargets = [{{\"__process_pid__\" = \"{pid}\", \"service_name\" = \"hot\"}}]\n"
        )
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the function names of each sample, innermost first and separated by `;`, and its first value.
pub fn stacks(body: &[u8]) -> Vec<(String, i64)> {
    let mut encoded = Vec::new();
    flate2::read::GzDecoder::new(body).read_to_end(&mut encoded).unwrap();
    let profile = Pprof::decode(encoded.as_slice()).unwrap();
    let name = |id: &u64| {
        let line = profile.location[*id as usize - 1].line.first();
        let index = line.map_or(0, |line| profile.function[line.function_id as usize - 1].name);
        String::from_utf8_lossy(profile.text(index)).into_owned()
    };
    let samples = profile.sample.iter().map(|sample| Sample::decode(sample.clone()).unwrap());
    samples
        .map(|sample| (sample.location_id.iter().map(name).collect::<Vec<_>>().join(";"), sample.value[0]))
        .collect()
}

/// Returns the total value of the stacks that contain `part`.
pub fn total(stacks: &[(String, i64)], part: &str) -> i64 {
    stacks.iter().filter(|(stack, _)| stack.contains(part)).map(|(_, value)| value).sum()
}

/// Asserts that the stacks with `part` have about three times the total of their counterparts in `cold`. The
/// runtime's own threads are excluded from that ratio, because their share grows on a busy machine.
pub fn assert_hot(stacks: &[(String, i64)], part: &str) {
    let (hot, cold) = (total(stacks, part), total(stacks, &part.replace("hot", "cold")));
    assert!(2 * (hot + cold) > total(stacks, ""), "most stacks are unexpected: {stacks:?}");
    let share = hot as f64 / (hot + cold) as f64;
    assert!((0.55..0.92).contains(&share), "{part} has a share of {share}: {stacks:?}");
}
