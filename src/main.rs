//! The entry point of `collector`.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::configure();
    // Install the process-wide crypto provider before any use of TLS. This is the only call, so it cannot
    // fail.
    let _ = net::ring_provider().install_default();
    collector::main()
}
