//! The parsers of the body formats. This is the only module that dispatches on the format.

use std::borrow::Cow;

use exposition::{Error, Parser, ProtobufParser, Visitor};

use super::appender::Appender;
use super::error::SeriesError;
use crate::settings::{Format, Rules};

impl Format {
    /// The text of a HELP entry with its escapes resolved.
    pub(super) fn unescape_help(self, text: &str) -> Cow<'_, str> {
        match self {
            Self::OpenMetrics => exposition::Format::OpenMetrics { skip_created: false }.unescape_help(text),
            // Protobuf has no escapes, but its parser escapes help like the text format.
            Self::PrometheusText | Self::Protobuf => exposition::unescape_help(text),
        }
    }
}

/// One parser per format, reset on demand.
#[derive(Default)]
pub(super) struct Parsers {
    format: Format,
    text: Parser,
    protobuf: ProtobufParser,
}

impl Parsers {
    /// Returns the size of an incomplete protobuf message. The line length limit bounds incomplete text.
    pub(super) fn buffered_bytes(&self) -> usize {
        if self.format == Format::Protobuf { self.protobuf.buffered_bytes() } else { 0 }
    }

    /// Prepares the parser of `format` for a new body under `rules`.
    pub(super) fn reset(&mut self, format: Format, rules: &Rules) {
        self.format = format;
        match format {
            Format::PrometheusText => self.text.reset(),
            // As in Prometheus, `_created` series are dropped only if they are converted to zero samples.
            Format::OpenMetrics => self
                .text
                .reset_for(exposition::Format::OpenMetrics { skip_created: rules.ingest_start_zeros }),
            Format::Protobuf => {
                self.protobuf.reset();
                self.protobuf.set_histograms(rules.histograms);
            }
        }
    }

    /// Parses the next bytes of the body.
    ///
    /// # Errors
    /// Returns [`SeriesError`] if the scrape has failed.
    pub(super) fn feed(&mut self, bytes: &[u8], appender: &mut Appender<'_>) -> Result<(), SeriesError> {
        self.parse(appender, Input::Bytes(bytes))
    }

    /// Parses the remaining input at the end of the body.
    ///
    /// # Errors
    /// See [`Parsers::feed`].
    pub(super) fn finish(&mut self, appender: &mut Appender<'_>) -> Result<(), SeriesError> {
        self.parse(appender, Input::End)?;
        appender.dropped.exemplars_rejected += self.text.rejected_exemplars() as usize;
        if let Some(mut classic) = appender.target.classic.take() {
            appender.dropped.not_converted = classic.finish(appender)? as usize;
            appender.target.classic = Some(classic);
        }
        Ok(())
    }

    fn parse(&mut self, appender: &mut Appender<'_>, input: Input<'_>) -> Result<(), SeriesError> {
        let keep = appender.target.rules.histograms.keep_classic;
        // The histogram converter sits between the parser and the visitor, and its state belongs to the
        // target.
        let Some(mut classic) = appender.target.classic.take() else {
            return self.dispatch(appender, input).map_err(flatten_error);
        };
        let parsed = classic.with_converter(keep, appender, |converting| self.dispatch(converting, input));
        appender.target.classic = Some(classic);
        parsed.map_err(flatten_error)
    }

    fn dispatch<V: Visitor>(&mut self, visitor: &mut V, input: Input<'_>) -> Result<(), Error<V::Error>> {
        match (self.format, input) {
            (Format::PrometheusText | Format::OpenMetrics, Input::Bytes(bytes)) => {
                self.text.feed(bytes, visitor)
            }
            (Format::PrometheusText | Format::OpenMetrics, Input::End) => self.text.finish(visitor),
            (Format::Protobuf, Input::Bytes(bytes)) => self.protobuf.feed(bytes, visitor),
            (Format::Protobuf, Input::End) => self.protobuf.finish(visitor),
        }
    }
}

/// A piece of a body.
#[derive(Clone, Copy)]
enum Input<'a> {
    Bytes(&'a [u8]),
    End,
}

fn flatten_error(error: Error<SeriesError>) -> SeriesError {
    match error {
        Error::Syntax(error) => error.into(),
        Error::Protobuf(error) => error.into(),
        Error::Rejected(error) => error,
    }
}
