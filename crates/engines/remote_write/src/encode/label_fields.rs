//! Encodes the labels of consecutive series for remote write 1.0. Neighbors mostly differ in one value, so the
//! fields of the other labels are copied from the previous series.

use std::ops::Range;

use model::SeriesRef;

use super::outgoing::OutgoingLabels;
use super::wire;

/// The `TimeSeries.labels` fields of the last series.
#[derive(Default)]
pub(super) struct LabelFields {
    bytes: Vec<u8>,
    /// The field of each of the series' own labels. Those of external labels lie between them.
    own: Vec<Range<usize>>,
    spare: Vec<u8>,
}

impl LabelFields {
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Encodes `series`, and returns whether it is sent. `previous` is the series of the last call, if it is
    /// in the same chunk.
    pub fn encode(
        &mut self,
        outgoing: &OutgoingLabels,
        series: SeriesRef<'_>,
        previous: Option<SeriesRef<'_>>,
    ) -> bool {
        match previous.filter(|previous| series.shares_names_with(*previous)) {
            Some(previous) => self.replace_values(series, previous),
            None => self.encode_all(outgoing, series),
        }
        !self.bytes.is_empty()
    }

    fn encode_all(&mut self, outgoing: &OutgoingLabels, series: SeriesRef<'_>) {
        self.bytes.clear();
        self.own.clear();

        let mut own_labels = series.iter().peekable();
        outgoing.labels(series, |name, value| {
            let start = self.bytes.len();
            wire::put_label(&mut self.bytes, name, value);

            if !outgoing.has_external() || own_labels.next_if(|(own, _)| *own == name).is_some() {
                self.own.push(start..self.bytes.len());
            }
        });
    }

    fn replace_values(&mut self, series: SeriesRef<'_>, previous: SeriesRef<'_>) {
        let Self { bytes, own, spare: old } = self;
        std::mem::swap(bytes, old);
        bytes.clear();

        let chunk = series.chunk();
        let mut copied = 0;
        for ((field, (name, value)), (_, old_value)) in
            own.iter_mut().zip(series.symbols()).zip(previous.symbols())
        {
            let start = bytes.len() + field.start - copied;
            if value == old_value {
                *field = start..start + field.len();
                continue;
            }

            bytes.extend_from_slice(&old[copied..field.start]);
            wire::put_label(bytes, chunk.symbol(name), chunk.symbol(value));
            copied = field.end;
            *field = start..bytes.len();
        }
        bytes.extend_from_slice(&old[copied..]);
    }
}

#[cfg(test)]
mod tests {
    use model::{ChunkBuilder, Labels};
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn labels(names: &'static str) -> impl Strategy<Value = Labels> {
        btree_map(names, "x|yy|z{130}", 0..4).prop_map(Labels::from_iter)
    }

    proptest! {
        #[test]
        fn fields_do_not_depend_on_the_previous_series(external in labels("[a-g]"), rows in vec(labels("[bdf]"), 40)) {
            let outgoing = OutgoingLabels::new(external, None);
            let mut builder = ChunkBuilder::default();
            rows.iter().for_each(|labels| builder.push(labels.iter()).unwrap());
            let chunk = builder.finish();

            let mut fields = LabelFields::default();
            let mut previous = None;
            for series in chunk.iter() {
                let mut expected = Vec::new();
                let is_sent = outgoing.labels(series, |name, value| wire::put_label(&mut expected, name, value));

                prop_assert_eq!(fields.encode(&outgoing, series, previous.replace(series)), is_sent);
                prop_assert_eq!(fields.bytes(), expected);
            }
        }
    }
}
