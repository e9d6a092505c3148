//! The general path for OpenMetrics lines.

use memchr::{memchr, memchr2, memrchr};

use super::Parser;
use super::lines::{KnownSeries, Line};
use crate::error::Error;
use crate::open_metrics::comment::{self, Comment};
use crate::open_metrics::start_timestamps::{has_start_timestamp, is_created};
use crate::open_metrics::tail::{self, Tail, begins_exemplar, read_exemplar};
use crate::series::Series;
use crate::visitor::{CommentDetail, Visitor};

impl Parser {
    /// Parses a metadata line or `# EOF`. Returns the number of bytes consumed, or `None` if the line is
    /// incomplete.
    pub(super) fn parse_metadata_line<V: Visitor>(
        &mut self,
        rest: &[u8],
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        let Some(newline) = self.newline(rest)? else { return Ok(None) };
        let metadata = match comment::read(self.view(rest), newline, CommentDetail::wanted_by(visitor)) {
            Ok(Comment::Metadata(metadata)) => metadata,
            Ok(Comment::Eof { end }) => {
                self.ended = true;
                return self.complete(rest, Ok(end));
            }
            Err(error) => return self.complete(rest, Err(error)),
        };
        let used = self.complete_at(rest, newline, metadata.end)?;
        self.kind = metadata.kind.unwrap_or(self.kind);
        self.saw_type |= metadata.kind.is_some();
        self.help_line = metadata.is_help.then_some(self.line);
        self.start_timestamps.family(metadata.family_len);
        if let Some(entry) = metadata.entry {
            visitor.metadata(entry);
        }
        Ok(used)
    }

    /// Parses the rest of the line after the expected series and its value and timestamp.
    pub(super) fn parse_expected_tail<V: Visitor>(
        &mut self,
        line: Line<'_>,
        series: KnownSeries,
        value: f64,
        timestamp: Option<i64>,
        mut end: usize,
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        let rest = line.rest();
        if self.skip_created && has_start_timestamp(self.kind) && is_created(&rest[..series.len]) {
            return Ok(None);
        }
        let mut exemplar = None;
        if rest[end] == b' ' && begins_exemplar(rest, end) == Ok(true) {
            exemplar = read_exemplar(rest, end, &mut self.exemplar_labels).ok();
            end = exemplar.as_ref().map_or(end, |exemplar| exemplar.end);
        }
        if rest[end] != b'\n' || end > self.max_line {
            return Ok(None);
        }
        self.emit_sample(line, series, &Tail { value, timestamp, exemplar, end }, visitor)?;
        Ok(Some(end + 1))
    }

    /// Parses any sample line. Returns the number of bytes consumed, or `None` if the line is incomplete.
    pub(super) fn parse_sample_line<V: Visitor>(
        &mut self,
        line: Line<'_>,
        visitor: &mut V,
    ) -> Result<Option<usize>, Error<V::Error>> {
        let rest = line.rest();
        if rest[0] == 0 && self.help_line == Some(self.line) {
            return Ok(Some(1));
        }
        let Some(newline) = self.newline(rest)? else { return Ok(None) };
        let view = self.view(rest);
        let skips_created = self.skip_created && has_start_timestamp(self.kind);
        let guess = guess_end(&rest[..newline]);
        let (known_end, row) = if skips_created && guess.is_some_and(|end| is_created(&rest[..end])) {
            (self.start_timestamps.known_end(line.text, view), None)
        } else {
            let row = guess.and_then(|end| visitor.find(&rest[..end]));
            (guess.filter(|_| row.is_some()), row)
        };
        let end = known_end.map_or_else(|| self.spans.lex_open_metrics(view), Ok);
        let parts = end.and_then(|end| Ok((end, tail::read(view, end, &mut self.exemplar_labels)?)));
        let (end, tail) = match parts {
            Ok((end, tail)) if tail.end <= self.max_line => (end, tail),
            Ok((_, tail)) => return self.complete(rest, Ok(tail.end)),
            Err(error) => return self.complete(rest, Err(error)),
        };
        let series = &view[..end];
        if skips_created && is_created(series) {
            self.start_timestamps
                .created(line.text, series, self.kind, tail.value, |row, at| visitor.created(row, at));
            return self.complete_at(rest, newline, tail.end);
        }
        let row = match row.or_else(|| visitor.find(series)) {
            Some(row) => row,
            None => visitor.learn(Series::new(series, &self.spans, self.kind)).map_err(Error::Rejected)?,
        };
        self.emit_sample(line, KnownSeries { row, len: end }, &tail, visitor)?;
        self.complete_at(rest, newline, tail.end)
    }

    /// Emits a sample with its exemplar and start timestamp.
    fn emit_sample<V: Visitor>(
        &mut self,
        line: Line<'_>,
        series: KnownSeries,
        tail: &Tail,
        visitor: &mut V,
    ) -> Result<(), Error<V::Error>> {
        let KnownSeries { row, len } = series;
        visitor.sample(row, tail.value, tail.timestamp).map_err(Error::Rejected)?;
        if let Some(exemplar) = &tail.exemplar {
            match exemplar.build(line.rest(), &self.exemplar_labels) {
                Ok(exemplar) => visitor.exemplar(row, exemplar),
                Err(_) => self.rejected_exemplars += 1,
            }
        }
        if !self.skip_created {
            return Ok(());
        }
        if !has_start_timestamp(self.kind) {
            self.start_timestamps.skip();
        } else if let Some(at) =
            self.start_timestamps.sample(row, line.text, line.at..line.at + len, self.kind)
        {
            visitor.created(row, at);
        }
        Ok(())
    }
}

/// Guesses the end of the series: at the first space, or after the last closing brace before an exemplar.
fn guess_end(line: &[u8]) -> Option<usize> {
    let end = memchr2(b'{', b' ', line)?;
    if line[end] == b' ' {
        return Some(end);
    }
    let exemplar = memchr(b'#', line)
        .and_then(|hash| hash.checked_sub(1))
        .filter(|at| begins_exemplar(line, *at) == Ok(true));
    memrchr(b'}', &line[..exemplar.unwrap_or(line.len())]).map(|brace| brace + 1)
}

/// Returns the length of the family name in the last line of a known run of comments.
pub(super) fn last_family_len(mut run: &[u8]) -> usize {
    if memchr2(b'"', 0, run).is_none() {
        let line = memrchr(b'\n', &run[..run.len().saturating_sub(1)]).map_or(0, |newline| newline + 1);
        let name = run.get(line + b"# TYPE ".len()..).unwrap_or_default();
        return memchr(b' ', name).unwrap_or(0);
    }
    let mut len = 0;
    while let Some(newline) = memchr(b'\n', run)
        && let Ok(Comment::Metadata(metadata)) = comment::read(run, newline, CommentDetail::Minimal)
    {
        len = metadata.family_len;
        run = &run[metadata.end + 1..];
    }
    len
}
