//! Packs the relocations of the optimized Linux binary, because the loader reads all of them into memory
//! (docs/development/design/build.md#optimizations-that-are-not-used).

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

const PACKING: &str = "-Wl,-z,pack-relative-relocs";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");

    // Another linker, such as Zig, may target an older C library than that of this machine.
    let is_native = variable("HOST") == variable("TARGET") && variable("RUSTC_LINKER").is_empty();
    let is_linux_release = variable("CARGO_CFG_TARGET_OS") == "linux" && variable("PROFILE") == "release";

    if is_native && is_linux_release && packed_program_runs() {
        println!("cargo::rustc-link-arg-bins={PACKING}");
    }
}

/// A linker accepts the option even if the loader lacks support, so only running a program is proof.
fn packed_program_runs() -> bool {
    let program = PathBuf::from(variable("OUT_DIR")).join("probe");
    let source = program.with_extension("rs");

    let mut rustc = Command::new(variable("RUSTC"));
    rustc.arg(&source).arg("-o").arg(&program).arg(format!("-Clink-arg={PACKING}"));
    rustc.args(variable("CARGO_ENCODED_RUSTFLAGS").split_terminator('\x1f'));

    fs::write(source, "fn main() { println!() }").is_ok()
        && succeeds(rustc)
        && succeeds(Command::new(program))
}

fn succeeds(mut command: Command) -> bool {
    command.output().is_ok_and(|output| output.status.success())
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}
