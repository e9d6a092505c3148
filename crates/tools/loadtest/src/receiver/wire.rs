//! Decodes a remote write 1.0 request in place, without allocating per series, so that the receiver barely
//! affects measurements. The owned types are in `proto`. Field numbers follow `prompb/remote.proto` and
//! `types.proto` in prometheus/prometheus.

use proto::wire::{Reader, Value};

/// The bytes are not a write request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a remote write 1.0 request: {0}")]
pub struct Malformed(&'static str);

/// How much a request holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RequestCounts {
    /// Time series, each once per request.
    pub series: u64,
    /// Float samples.
    pub samples: u64,
    /// Native histogram samples.
    pub histograms: u64,
}

/// One time series of a request.
#[derive(Clone, Copy, Debug)]
pub struct Series<'a> {
    message: Reader<'a>,
}

/// One float sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Unix milliseconds.
    pub ts_ms: i64,
    /// The bits of the value, which distinguish staleness markers from other NaNs.
    pub bits: u64,
}

/// The time series of a request, in order.
pub fn series(request: &[u8]) -> impl Iterator<Item = Result<Series<'_>, Malformed>> {
    Fields { rest: Reader::new(request) }.filter_map(|field| match field {
        Ok((1, Value::Bytes(message))) => Some(Ok(Series { message })),
        Ok(_) => None,
        Err(malformed) => Some(Err(malformed)),
    })
}

/// Counts series and samples without decoding them.
///
/// # Errors
///
/// Fails if the bytes are not a write request.
pub fn count(request: &[u8]) -> Result<RequestCounts, Malformed> {
    let mut counts = RequestCounts::default();
    for time_series in series(request) {
        counts.series += 1;
        for field in (Fields { rest: time_series?.message }) {
            match field? {
                (2, Value::Bytes(_)) => counts.samples += 1,
                (4, Value::Bytes(_)) => counts.histograms += 1,
                _ => {}
            }
        }
    }
    Ok(counts)
}

impl<'a> Series<'a> {
    /// Name and value of each label, in the order of the wire.
    pub fn labels(&self) -> impl Iterator<Item = Result<(&'a str, &'a str), Malformed>> + use<'a> {
        self.messages(1).map(|message| label(message?))
    }

    /// The float samples, in the order of the wire.
    pub fn samples(&self) -> impl Iterator<Item = Result<Sample, Malformed>> + use<'a> {
        self.messages(2).map(|message| sample(message?))
    }

    /// Returns the encoded labels, which senders write first, and the series without them.
    pub(crate) fn split_labels(&self) -> (&'a [u8], Self) {
        let message = self.message.rest();
        let mut end = 0;

        // A label is field 1, and one of 16 KiB or more ends the search.
        while end + 2 < message.len() && message[end] == 0x0a {
            end += match (message[end + 1] as usize, message[end + 2] as usize) {
                (length @ ..0x80, _) => 2 + length,
                (low, high @ ..0x80) => 3 + (low & 0x7f) + (high << 7),
                _ => break,
            };
        }

        let (labels, rest) = message.split_at(end.min(message.len()));
        (labels, Self { message: Reader::new(rest) })
    }

    /// Returns its size in a request, with the tag and the length.
    pub(crate) fn encoded_len(&self) -> usize {
        let length = self.message.rest().len();
        1 + prost::length_delimiter_len(length) + length
    }

    /// The embedded messages of one field.
    fn messages(&self, field_number: u32) -> impl Iterator<Item = Result<Reader<'a>, Malformed>> + use<'a> {
        Fields { rest: self.message }.filter_map(move |field| match field {
            Ok((number, Value::Bytes(message))) if number == field_number => Some(Ok(message)),
            Ok(_) => None,
            Err(malformed) => Some(Err(malformed)),
        })
    }
}

fn label(message: Reader<'_>) -> Result<(&str, &str), Malformed> {
    let (mut name, mut value) = ("", "");
    for field in (Fields { rest: message }) {
        match field? {
            (1, Value::Bytes(bytes)) => name = utf8(bytes)?,
            (2, Value::Bytes(bytes)) => value = utf8(bytes)?,
            _ => {}
        }
    }
    Ok((name, value))
}

fn sample(message: Reader<'_>) -> Result<Sample, Malformed> {
    let mut sample = Sample { ts_ms: 0, bits: 0 };
    for field in (Fields { rest: message }) {
        match field? {
            (1, Value::Fixed64(bits)) => sample.bits = bits,
            // int64 is a two's complement varint: the cast restores the sign.
            (2, Value::Varint(ts)) => sample.ts_ms = ts as i64,
            _ => {}
        }
    }
    Ok(sample)
}

fn utf8(bytes: Reader<'_>) -> Result<&str, Malformed> {
    std::str::from_utf8(bytes.rest()).map_err(|_| Malformed("a label is not UTF-8"))
}

/// The fields of one message; stops after the first error.
struct Fields<'a> {
    rest: Reader<'a>,
}

impl<'a> Iterator for Fields<'a> {
    type Item = Result<(u32, Value<'a>), Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        let field = self.rest.field().map_err(|malformed| Malformed(malformed.0));
        if field.is_err() {
            self.rest = Reader::new(&[]);
        }
        field.transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One series `{a="b"}` with the samples (1.5 at -1) and (NaN at 7), a metadata entry and an unknown
    /// field.
    const REQUEST: &[u8] = &[
        0x0a, 41, // timeseries
        0x0a, 6, 0x0a, 1, b'a', 0x12, 1, b'b', // label
        0x12, 20, 0x09, 0, 0, 0, 0, 0, 0, 0xf8, 0x3f, 0x10, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
        0xff, 0x01, // sample
        0x12, 9, 0x09, 2, 0, 0, 0, 0, 0, 0xf0, 0x7f, // stale marker without a timestamp
        0x1a, 0, // metadata
        0x25, 1, 2, 3, 4, // field 4, fixed32
    ];

    #[test]
    fn decodes_labels_and_samples() {
        let decoded: Vec<Series<'_>> = series(REQUEST).collect::<Result<_, _>>().unwrap();
        assert_eq!(decoded.len(), 1);
        assert_eq!(decoded[0].labels().collect::<Result<Vec<_>, _>>().unwrap(), [("a", "b")]);
        let samples: Vec<Sample> = decoded[0].samples().collect::<Result<_, _>>().unwrap();
        assert_eq!(
            samples,
            [
                Sample { ts_ms: -1, bits: 1.5_f64.to_bits() },
                Sample { ts_ms: 0, bits: model::stale::STALE_NAN_BITS }
            ]
        );
        assert_eq!(count(REQUEST), Ok(RequestCounts { series: 1, samples: 2, histograms: 0 }));
        assert_eq!((decoded[0].split_labels().0, decoded[0].encoded_len()), (&REQUEST[2..10], 43));
        assert_eq!(count(&[]), Ok(RequestCounts::default()));
    }

    #[test]
    fn truncated_request_is_an_error_or_a_valid_prefix() {
        let inner = 43;
        for end in 1..REQUEST.len() {
            let result = count(&REQUEST[..end]);
            let is_valid_prefix = [inner, inner + 2].contains(&end);
            assert_eq!(result.is_ok(), is_valid_prefix, "cut at {end}: {result:?}");
        }
    }

    #[test]
    fn invalid_lengths_and_varints_are_rejected() {
        assert!(count(&[0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f]).is_err(), "longer than the request");
        assert!(count(&[0xff; 16]).is_err(), "unterminated varint");
        assert!(count(&[0x0b]).is_err(), "groups are not used");
    }
}
