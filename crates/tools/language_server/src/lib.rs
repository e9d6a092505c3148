//! A language server for configurations: diagnostics with quick fixes, completion, hover, go to definition
//! and formatting.
//!
//! It uses the parser, the schemas and the validation of the collector itself. It opens no socket and reads
//! no environment variable. The only files that it reads are the `*.alloy` files next to an open document,
//! and it uses only the names that they define.

mod catalog;
mod completion;
mod cursor;
mod diagnostics;
mod documentation;
mod formatting;
mod navigation;
mod neighbors;
mod server;
mod text;
mod transport;
mod workspace;

use std::io::{self, Read, Write};
use std::sync::mpsc;

use runtime::Families;
use syntax::Stability;

use crate::server::Server;

/// The number of messages that are read ahead. Diagnostics are computed only once none is waiting, so a burst
/// of keystrokes is validated once.
const READ_AHEAD: usize = 8;

/// The configuration language as the running program accepts it.
#[derive(Clone, Copy)]
pub struct Options {
    /// The available components.
    pub families: Families,
    /// The minimum stability level that configurations may use.
    pub stability: Stability,
    /// The program's version, which the client displays.
    pub version: &'static str,
}

/// How a session ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The client requested a shutdown first.
    Orderly,
    /// The client exited or closed the connection without a shutdown request.
    Abrupt,
}

/// Serves one client until it sends `exit` or closes `input`.
///
/// # Errors
/// Fails if the connection breaks, or if the input is not framed as the protocol specifies.
pub fn serve(
    input: impl Read + Send + 'static,
    mut output: impl Write,
    options: Options,
) -> io::Result<Exit> {
    let (sender, inbox) = mpsc::sync_channel(READ_AHEAD);
    // The thread is not joined, because a read of standard input cannot be interrupted.
    std::thread::Builder::new()
        .name("lsp-reader".to_owned())
        .spawn(move || transport::forward(&mut io::BufReader::new(input), &sender))?;

    Server::new(options, &mut output).run(&inbox)
}
