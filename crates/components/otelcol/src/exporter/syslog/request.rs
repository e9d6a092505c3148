//! Selects and formats the messages of a request.

use delivery::Payload as _;
use otlp::{Kind, LogRecord};

use crate::exporter::QueuedTelemetry;
use crate::exporter::input::PayloadLimit;

/// The size of a batch on a stream. A broken connection or a stop repeats at most this much.
pub(super) const MAX_BATCH_BYTES: usize = 128 << 10;

/// The messages of such a payload fit into a batch, even if escaping doubles their size and each
/// gets a header. A batch therefore consists of whole payloads, and a crash repeats none that is resolved.
pub(super) const PAYLOAD_LIMIT: PayloadLimit = PayloadLimit { items: 500, bytes: 48 << 10 };

/// A batch of messages.
#[derive(Default)]
pub(in crate::exporter) struct Request {
    /// One framed message for each row.
    pub(super) messages: Vec<String>,
    /// The size of the messages.
    pub(super) bytes: usize,
}

impl Request {
    /// Builds a request with at most `limit` bytes of messages, unless the first one is larger.
    pub(super) fn build(
        payloads: &mut dyn Iterator<Item = (QueuedTelemetry, usize)>,
        limit: usize,
        format: &dyn Fn(&LogRecord<'_>) -> String,
    ) -> Self {
        let mut request = Self::default();

        for (payload, first_row) in payloads {
            if !request.add_messages(&payload, first_row, limit, format) {
                break;
            }
        }
        request
    }

    /// Adds the messages of a payload from `first_row` on, and returns whether all of them fit. Only a
    /// payload that starts the batch is added in part.
    fn add_messages(
        &mut self,
        payload: &QueuedTelemetry,
        first_row: usize,
        limit: usize,
        format: &dyn Fn(&LogRecord<'_>) -> String,
    ) -> bool {
        let earlier_rows = self.messages.len();
        let starts_batch = self.bytes == 0;

        // This estimate saves formatting a payload that is unlikely to fit.
        if !starts_batch && self.bytes + payload.weight() > limit {
            return false;
        }

        let telemetry = payload.telemetry(Kind::Logs);
        for record in telemetry.log_records().skip(first_row) {
            let message = format(&record);

            if self.bytes > 0 && self.bytes + message.len() > limit {
                if !starts_batch {
                    self.truncate(earlier_rows);
                }
                return false;
            }

            self.bytes += message.len();
            self.messages.push(message);
        }

        // A payload that was damaged on disk has fewer records than rows, which would shift all later rows.
        self.messages.len() - earlier_rows == payload.rows() - first_row
    }

    fn truncate(&mut self, rows: usize) {
        self.messages.truncate(rows);
        self.bytes = self.messages.iter().map(String::len).sum();
    }
}
