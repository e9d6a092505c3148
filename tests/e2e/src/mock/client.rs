//! Sends requests from inside a pod, to find out what other pods can reach.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;

use anyhow::{Context as _, Result};

#[derive(clap::Args)]
pub struct Options {
    /// A further request header, as `Name: value`
    #[arg(long)]
    header: Option<String>,
    address: String,
    paths: Vec<String>,
}

pub fn run(Options { header, address, paths }: &Options) -> Result<()> {
    let header = header.as_ref().map_or_else(String::new, |header| format!("{header}\r\n"));

    for path in paths {
        let mut stream = TcpStream::connect(address)?;
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n{header}\r\n").as_bytes())?;

        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line)?;
        println!("{}", line.split(' ').nth(1).with_context(|| format!("GET {path}: no response"))?);
    }
    Ok(())
}
