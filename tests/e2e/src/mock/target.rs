//! A mock application that numbers its scrapes and its log lines.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Result;
use http::{StatusCode, header};
use parking_lot::Mutex;

use super::server::{Handler, serve};
use crate::records::{PADDING, SCRAPE_COUNTER};

const LINE_INTERVAL: Duration = Duration::from_millis(250);

pub async fn run(namespace: &str, pod: &str) -> Result<()> {
    let prefix = format!("e2e {namespace} {pod}");
    std::thread::spawn(move || {
        for number in 1..u64::MAX {
            println!("{prefix} {number}");
            std::thread::sleep(LINE_INTERVAL);
        }
    });
    let padding = Arc::new(AtomicUsize::new(0));
    let wide = Arc::new(AtomicUsize::new(0));
    let listen = |port| serve(port, None, handler(format!("{pod}:{port}"), padding.clone(), wide.clone()));
    tokio::try_join!(listen(8080), listen(8081), listen(8082))?;
    Ok(())
}

/// Each path is a separate endpoint with its own counter. `/padding/N` adds N series to every endpoint of
/// the pod, and `/authenticated` requires credentials. `/wide` has only series of 1 KB, as many as the last
/// `/wide/N` has set.
fn handler(address: String, padding: Arc<AtomicUsize>, wide: Arc<AtomicUsize>) -> Handler {
    let scrapes = Mutex::new(HashMap::<String, u64>::new());
    Arc::new(move |_, request| {
        let path = request.uri().path();
        if let Some(count) = path.strip_prefix("/padding/") {
            padding.store(count.parse()?, Ordering::Relaxed);
            return Ok((StatusCode::OK, String::new()));
        }
        if let Some(count) = path.strip_prefix("/wide/") {
            wide.store(count.parse()?, Ordering::Relaxed);
            return Ok((StatusCode::OK, String::new()));
        }
        if path == "/wide" {
            let filler = "x".repeat(1000);
            let line = |index| format!("{PADDING}{{index=\"{index}{filler}\"}} 1\n");
            return Ok((StatusCode::OK, (0..wide.load(Ordering::Relaxed)).map(line).collect()));
        }
        if path == "/authenticated" && !request.headers().contains_key(header::AUTHORIZATION) {
            return Ok((StatusCode::UNAUTHORIZED, String::new()));
        }
        let number = *scrapes.lock().entry(path.to_owned()).and_modify(|number| *number += 1).or_insert(1);
        let mut body = format!("{SCRAPE_COUNTER}{{source=\"{address}{path}\"}} {number}\n");
        for index in 0..padding.load(Ordering::Relaxed) {
            writeln!(body, "{PADDING}{{index=\"{index}\"}} 1")?;
        }
        Ok((StatusCode::OK, body))
    })
}
