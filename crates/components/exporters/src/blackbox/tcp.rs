//! The `tcp` prober.

use std::io::ErrorKind;
use std::net::SocketAddr;

use component::exporter::Families;
use model::re2::Template;
use net::{BoxedStream, Dialer};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::config::Tcp;
use super::{Probe, certificate, decode_text, gauge, resolver};

/// The maximum line length, as in Go's `bufio.Scanner`.
const MAX_LINE: u64 = 64 << 10;

pub async fn run(probe: &Probe<'_>, module: &Tcp, out: &mut Families) -> Result<(), String> {
    let mut failed_by_pattern = false;
    let result = probe.with_deadline(run_probe(probe, module, &mut failed_by_pattern, out)).await;
    gauge(out, "probe_failed_due_to_regex", &[], f64::from(u8::from(failed_by_pattern)));
    result
}

async fn run_probe(
    probe: &Probe<'_>,
    module: &Tcp,
    failed_by_pattern: &mut bool,
    out: &mut Families,
) -> Result<(), String> {
    let target = resolver::with_numeric_port(probe.target, "tcp");
    let (host, port) = target.rsplit_once(':').ok_or("the target has no port; expected host:port")?;
    let port = port.parse().map_err(|_| format!("invalid port {port:?}"))?;
    let host = host.trim_matches(['[', ']']);
    let (address, _) =
        resolver::resolve(host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out).await?;
    let dialer = module.tls_config.dialer()?;
    let mut stream = dialer
        .connect_from(module.source_ip_address, SocketAddr::new(address, port), probe.deadline)
        .await
        .map_err(|error| error.to_string())?;
    let name = probe.hostname.unwrap_or(host);
    if module.tls {
        stream = start_tls(&dialer, stream, name, probe, out).await?;
    }
    let mut io = BufReader::new(stream);
    for step in &module.query_response {
        let mut send = step.send.clone();
        if let Some(expected) = &step.expect {
            let line = loop {
                let Some(line) = read_line(&mut io).await? else {
                    // Only the end of the stream counts as a mismatch. Timeouts and read errors do not.
                    *failed_by_pattern = true;
                    return Err(format!("no line matches {}", expected.0));
                };
                if expected.0.is_match(&line) {
                    break line;
                }
            };
            // The line to send may reference capture groups of the expected line.
            if let Some(captures) = expected.0.captures(&line) {
                let mut expanded = String::new();
                let template = Template::new(&send, &expected.1);
                template.expand(&mut expanded, |group| captures.get(group).map(|part| part.as_str()));
                send = expanded;
            }
        }
        if !send.is_empty() {
            let sent = io.get_mut().write_all(format!("{send}\n").as_bytes()).await;
            sent.map_err(|error| error.to_string())?;
        }
        if step.starttls {
            io = BufReader::new(start_tls(&dialer, io.into_inner(), name, probe, out).await?);
        }
    }
    Ok(())
}

/// Reads a line without its terminator. Returns `None` at the end of the stream.
async fn read_line(io: &mut BufReader<BoxedStream>) -> Result<Option<String>, String> {
    let mut line = Vec::new();
    // Many servers close TLS connections without `close_notify`.
    if let Err(error) = io.take(MAX_LINE).read_until(b'\n', &mut line).await
        && error.kind() != ErrorKind::UnexpectedEof
    {
        return Err(error.to_string());
    }
    if line.len() as u64 == MAX_LINE && !line.ends_with(b"\n") {
        return Err(format!("a line is longer than {MAX_LINE} bytes"));
    }
    let text = line.strip_suffix(b"\n").unwrap_or(&line);
    let text = text.strip_suffix(b"\r").unwrap_or(text);
    Ok((!line.is_empty()).then(|| decode_text(text).into_owned()))
}

async fn start_tls(
    dialer: &Dialer,
    stream: BoxedStream,
    name: &str,
    probe: &Probe<'_>,
    out: &mut Families,
) -> Result<BoxedStream, String> {
    let tls_info = dialer.start_tls(stream, name, &[], probe.deadline).await;
    let (stream, tls_info) = tls_info.map_err(|error| error.to_string())?;
    certificate::check_root(&tls_info, dialer)?;
    certificate::write_metrics(&tls_info, dialer, out);
    Ok(stream)
}
