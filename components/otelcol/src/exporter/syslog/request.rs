//! Selects and formats the messages of a request.

use delivery::Payload as _;
use otlp::{Kind, LogRecord};
use stream_sender::{BatchState, Remainder};

use super::sent_rows::SentRows;
use crate::exporter::QueuedTelemetry;
use crate::exporter::input::PayloadLimit;
use crate::exporter::payload::RowId;

/// The messages of such a payload fit into the smallest batch, even if escaping doubles their size and each
/// gets a header. A batch therefore consists of whole payloads, and a crash repeats none that is resolved.
pub(super) const PAYLOAD_LIMIT: PayloadLimit = PayloadLimit { items: 500, bytes: 48 << 10 };

/// A log record of a request.
pub(super) struct Row {
    pub id: RowId,
    /// The framed message, or `None` if an earlier request has sent it.
    pub message: Option<String>,
}

/// The oldest rows of a lane: those that wait for the result of their connection, and the next batch.
#[derive(Default)]
pub(in crate::exporter) struct Request {
    pub(super) rows: Vec<Row>,
    /// The size of the messages.
    pub(super) bytes: usize,
    pub(super) remainder: Remainder,
}

impl Request {
    /// Builds a request with at most `limit` bytes of messages, unless the first one is larger.
    pub(super) fn build(
        payloads: &mut dyn Iterator<Item = (QueuedTelemetry, usize)>,
        limit: usize,
        sent_rows: &SentRows,
        format: &dyn Fn(&LogRecord<'_>) -> String,
    ) -> Self {
        let mut request = Self::default();

        for (payload, first_row) in payloads {
            let sent_ids = (first_row..payload.rows())
                .map(|row| payload.row_id(row))
                .take_while(|id| sent_rows.state(*id).is_some_and(|state| state != BatchState::Broken));

            let earlier_rows = request.rows.len();
            request.rows.extend(sent_ids.map(|id| Row { id, message: None }));

            let next_row = first_row + request.rows.len() - earlier_rows;
            if next_row < payload.rows() && !request.add_messages(&payload, next_row, limit, format) {
                request.remainder = Remainder::Waiting;
                break;
            }
        }

        // Rows that have arrived leave the queue without waiting for those behind them.
        let arrived_rows = sent_rows.count_arrived(&request.rows);
        if arrived_rows > 0 {
            request.truncate(arrived_rows);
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
        let earlier_rows = self.rows.len();
        let starts_batch = self.bytes == 0;

        // This estimate saves formatting a payload that is unlikely to fit.
        if !starts_batch && self.bytes + payload.weight() > limit {
            return false;
        }

        let telemetry = payload.telemetry(Kind::Logs);
        for (row, record) in telemetry.log_records().enumerate().skip(first_row) {
            let message = format(&record);

            if self.bytes > 0 && self.bytes + message.len() > limit {
                if !starts_batch {
                    self.truncate(earlier_rows);
                }
                return false;
            }

            self.bytes += message.len();
            self.rows.push(Row { id: payload.row_id(row), message: Some(message) });
        }

        // A payload that was damaged on disk has fewer records than rows, which would shift all later rows.
        self.rows.len() - earlier_rows == payload.rows() - first_row
    }

    fn truncate(&mut self, rows: usize) {
        self.rows.truncate(rows);
        self.bytes = self.rows.iter().filter_map(|row| row.message.as_ref()).map(String::len).sum();
    }
}
