//! The `tcp` prober.

use component::exporter::Families;
use model::re2::Template;
use net::{BoxedStream, Dialer};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

use super::config::Tcp;
use super::{Probe, certificate, gauge, resolver};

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
    let (host, port) = probe.target.rsplit_once(':').ok_or("the target has no port; expected host:port")?;
    let port = port.parse().map_err(|_| format!("invalid port {port:?}"))?;
    let host = host.trim_matches(['[', ']']);
    let (address, _) =
        resolver::resolve(host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out).await?;
    let dialer = Dialer::new(&module.tls_config.config()).map_err(|error| error.to_string())?;
    let mut stream = dialer
        .connect(&address.to_string(), port, probe.deadline)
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
            *failed_by_pattern = true;
            let line = loop {
                let mut line = Vec::new();
                let read = (&mut io).take(MAX_LINE).read_until(b'\n', &mut line).await;
                if read.map_err(|error| error.to_string())? == 0 {
                    return Err(format!("no line matches {}", expected.0));
                }
                let line = String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']).to_owned();
                if expected.0.is_match(&line) {
                    break line;
                }
            };
            *failed_by_pattern = false;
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

async fn start_tls(
    dialer: &Dialer,
    stream: BoxedStream,
    name: &str,
    probe: &Probe<'_>,
    out: &mut Families,
) -> Result<BoxedStream, String> {
    let tls_info = dialer.start_tls(stream, name, &[], probe.deadline).await;
    let (stream, tls_info) = tls_info.map_err(|error| error.to_string())?;
    certificate::write_metrics(&tls_info, out);
    Ok(stream)
}
