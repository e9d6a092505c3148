//! The program `collector`: reads the command line and hands over to the subcommand.

use std::process::ExitCode;

fn main() -> ExitCode {
    allocator::avoid_huge_pages();
    // One provider for the whole process, chosen before anything asks for TLS; a second call can't happen
    // here.
    let _ = rustls::crypto::ring::default_provider().install_default();
    collector::main()
}
