//! The cases of writers whose destination sends no responses, so that it can only be available or not.

#![allow(clippy::unwrap_used)] // a test that cannot continue has failed

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use component::HealthState;
use model::Receipt;
use model::flow::Consume as _;
use otlp::{Kind, Otlp};

use super::syslog::{Link, refusing_socket, serve_syslog};
use super::writer::{Flush, Payload, items_in, send_to_receiver};
use super::{ITEMS_PER_PAYLOAD, PAYLOADS};
use crate::Suite;
use crate::harness::{Harness, poll_until};

const BACKLOG_BYTES: &str = "collector_exporter_file_backlog_bytes";

/// A writer whose destination does not acknowledge data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnacknowledgedWriter {
    /// `otelcol.exporter.file`.
    File,
    /// `otelcol.exporter.syslog` over TCP.
    Syslog,
}

impl UnacknowledgedWriter {
    pub(super) const ALL: [Self; 2] = [Self::File, Self::Syslog];

    pub(super) const fn component(self) -> &'static str {
        match self {
            Self::File => "otelcol.exporter.file",
            Self::Syslog => "otelcol.exporter.syslog",
        }
    }

    pub(super) fn block(self, directory: &Path, port: u16) -> String {
        let body = match self {
            Self::File => format!(
                "path = {:?}\ngroup_by {{\nenabled = true\nresource_attribute = \"tenant\"\n}}",
                directory.join("*")
            ),
            Self::Syslog => format!(
                "endpoint = \"127.0.0.1\"\nport = {port}\ntls {{ insecure = true }}
                retry_on_failure {{\ninitial_interval = \"10ms\"\nmax_interval = \"40ms\"\n}}"
            ),
        };
        format!("{} \"outage\" {{\n{body}\n}}\n", self.component())
    }
}

/// What happens to a writer while its destination is unavailable.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DuringOutage {
    KeepsRunning,
    Restarts,
}

impl Suite {
    /// Runs `writer` while its destination is unavailable and after it has recovered, also with a restart.
    ///
    /// # Errors
    /// Fails unless the writer reports the outage, makes no source resend, and then delivers each item once.
    ///
    /// # Panics
    /// Panics if the mock destination cannot be set up.
    pub fn check_outage(&self, writer: UnacknowledgedWriter) -> Result<(), String> {
        self.run_outage(writer, DuringOutage::KeepsRunning)?;
        self.run_outage(writer, DuringOutage::Restarts).map_err(|error| format!("with a restart: {error}"))
    }

    /// Runs the file exporter without data while its directory cannot be created, and after it can.
    ///
    /// # Errors
    /// Fails unless the health follows the directory, which must stay empty.
    ///
    /// # Panics
    /// Panics if the directory cannot be set up.
    pub fn check_idle_file_health(&self) -> Result<(), String> {
        const ID: &str = "otelcol.exporter.file.outage";

        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("output");
        fs::write(&directory, "").unwrap();

        let harness = Harness::start(self);
        harness.load(&UnacknowledgedWriter::File.block(&directory, 0))?;
        harness.wait_for_idle_outage(ID)?;

        fs::remove_file(&directory).unwrap();
        poll_until(self.timeout, || harness.health(ID).filter(|health| health.state == HealthState::Healthy))
            .ok_or_else(|| format!("no recovery: {:?}", harness.health(ID)))?;

        match fs::read_dir(&directory).unwrap().next() {
            None => Ok(()),
            Some(entry) => Err(format!("a writer without data created {entry:?}")),
        }
    }

    fn run_outage(&self, writer: UnacknowledgedWriter, during_outage: DuringOutage) -> Result<(), String> {
        // A regular file takes the place of the directory, and the socket does not listen yet.
        let root = tempfile::tempdir().unwrap();
        let directory = root.path().join("output");
        fs::write(&directory, "").unwrap();
        let socket = refusing_socket();

        let storage = Arc::new(tempfile::tempdir().unwrap());
        let config = writer.block(&directory, socket.local_addr().unwrap().port());
        let mut harness = Harness::start_with(self, storage.clone(), (self.services)());
        harness.load(&config)?;

        let id = format!("{}.outage", writer.component());
        let exports = harness.exports(&id).ok_or("the component has no exports")?;

        let must_resend = Arc::new(AtomicBool::new(false));
        send_to_receiver::<Otlp>(&exports, Kind::Logs, Flush::Now, |input| {
            for number in 0..PAYLOADS {
                let must_resend = must_resend.clone();
                let receipt =
                    Receipt::replayable(move |is_safe| _ = must_resend.fetch_or(!is_safe, Ordering::Relaxed));
                input.consume(
                    Payload::new(number).telemetry(Kind::Logs).with_origin_and_receipt(None, &receipt),
                );
                receipt.acknowledge();
            }
        })?;

        // The health can report the outage before the writer has tried to write the data.
        let has_stored_backlog = || harness.metric(&id, BACKLOG_BYTES) > 0;
        if writer == UnacknowledgedWriter::File {
            poll_until(self.timeout, || has_stored_backlog().then_some(())).ok_or("no backlog is stored")?;
        }
        harness.wait_for_unhealthy(&id).ok_or("the outage is not reported")?;

        if during_outage == DuringOutage::Restarts {
            drop(exports);
            harness.shut_down().map_or(Ok(()), Err)?;
            harness = Harness::start_with(self, storage, (self.services)());
            harness.load(&config)?;
        }

        fs::remove_file(&directory).unwrap();
        fs::create_dir_all(&directory).unwrap();
        let messages = fs::File::create(directory.join("syslog")).unwrap();
        harness.handle().spawn(serve_syslog(socket, messages, Link::Fast));

        let expected: Vec<usize> = (0..PAYLOADS * ITEMS_PER_PAYLOAD).collect();
        let is_counted =
            || harness.metric(&id, "otelcol_exporter_sent_log_records_total") == expected.len() as u64;
        poll_until(self.timeout, || (stored_items(&directory) == expected && is_counted()).then_some(()))
            .ok_or_else(|| {
                format!("each item must arrive and be counted once; stored: {:?}", stored_items(&directory))
            })?;

        if must_resend.load(Ordering::Relaxed) {
            return Err("the source had to send its data again, also to its other outputs".to_owned());
        }
        Ok(())
    }
}

/// Returns the sorted items in all files of a directory.
fn stored_items(directory: &Path) -> Vec<usize> {
    let files = fs::read_dir(directory).unwrap().map(|entry| fs::read(entry.unwrap().path()).unwrap());
    let mut items: Vec<usize> = files.flat_map(|content| items_in(&content)).collect();
    items.sort_unstable();
    items
}
