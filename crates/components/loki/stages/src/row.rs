//! A log line in the pipeline: a view of the input batch plus the changes that stages have made.

use std::borrow::Cow;

use model::key_index::{KeyIndex, has_key};
use model::logs::Pairs;
use model::{Labels, Receipt};

use super::row_labels::RowLabels;

/// A string that is borrowed from the batch or a stage's arguments, or produced by a stage.
pub(super) type Text<'a> = Cow<'a, str>;

/// Compares two names. Most differ in their length or their first byte, which saves a call of `memcmp`.
#[inline]
pub(super) fn is_same_name(a: &str, b: &str) -> bool {
    a.len() == b.len() && a.as_bytes().first() == b.as_bytes().first() && (std::ptr::eq(a, b) || a == b)
}

/// A log line with its labels, structured metadata and extracted values.
pub(super) struct Row<'a> {
    /// Nanoseconds since the epoch.
    pub time: i64,
    pub line: Text<'a>,
    pub labels: RowLabels<'a>,
    /// The extracted values by name. `None` shadows a label of the same name.
    values: Vec<(Text<'a>, Option<Value<'a>>)>,
    value_index: KeyIndex,
    pub metadata: Vec<(Text<'a>, Text<'a>)>,
    pub origin: Origin<'a>,
}

/// An extracted value.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value<'a> {
    Text(Text<'a>),
    Number(f64),
    Bool(bool),
    /// A value that exists but has no string representation.
    Null,
}

impl<'a> Value<'a> {
    /// Converts the value to a string, formatting numbers as Go does.
    pub fn text(&self) -> Option<Text<'a>> {
        match self {
            Self::Text(text) => Some(text.clone()),
            Self::Number(number) => Some(number.to_string().into()),
            Self::Bool(is_true) => Some(if *is_true { "true" } else { "false" }.into()),
            Self::Null => None,
        }
    }

    fn into_owned(self) -> Value<'static> {
        match self {
            Self::Text(text) => Value::Text(text.into_owned().into()),
            Self::Number(number) => Value::Number(number),
            Self::Bool(is_true) => Value::Bool(is_true),
            Self::Null => Value::Null,
        }
    }
}

impl<'a, T: Into<Text<'a>>> From<T> for Value<'a> {
    fn from(text: T) -> Self {
        Self::Text(text.into())
    }
}

impl<'a> Row<'a> {
    /// Creates a row that borrows from the input batch.
    pub fn new(
        time: i64,
        line: &'a str,
        labels: &'a Labels,
        metadata: Pairs<'a>,
        receipt: &'a Receipt,
    ) -> Self {
        let mut row = Self {
            time,
            line: Text::default(),
            labels: RowLabels::new(labels),
            values: Vec::new(),
            value_index: KeyIndex::default(),
            metadata: Vec::new(),
            origin: Origin::Batch(receipt),
        };
        row.reset(time, line, labels, metadata, receipt);
        row
    }

    /// Like [`Row::new`], but keeps the buffers.
    #[inline]
    pub fn reset(
        &mut self,
        time: i64,
        line: &'a str,
        labels: &'a Labels,
        metadata: Pairs<'a>,
        receipt: &'a Receipt,
    ) {
        self.time = time;
        self.line = line.into();
        self.labels.reset(labels);
        if !self.values.is_empty() {
            self.values.clear();
            self.value_index = KeyIndex::default();
        }
        self.metadata.clear();
        self.metadata.extend(metadata.iter().map(|(name, value)| ((*name).into(), (*value).into())));
        self.origin = Origin::Batch(receipt);
    }

    /// Moves the content to a new row.
    pub fn take(&mut self) -> Self {
        Self {
            time: self.time,
            line: std::mem::take(&mut self.line),
            labels: self.labels.take(),
            values: std::mem::take(&mut self.values),
            value_index: std::mem::take(&mut self.value_index),
            metadata: std::mem::take(&mut self.metadata),
            origin: self.origin.take(),
        }
    }

    /// Returns an extracted value, falling back to the line's original label of that name.
    pub fn value(&self, name: &str) -> Option<Value<'a>> {
        match self.values.iter().find(|(existing, _)| is_same_name(existing, name)) {
            Some((_, value)) => value.clone(),
            None => self.labels.original(name).map(Value::Text),
        }
    }

    /// Returns an extracted value as a string.
    pub fn text(&self, name: &str) -> Option<Text<'a>> {
        match self.value(name)? {
            Value::Text(text) => Some(text),
            other => other.text(),
        }
    }

    /// Returns a stage's input: the extracted value `source`, or the line if `source` is `None`.
    pub fn input(&self, source: Option<&str>) -> Option<Text<'a>> {
        source.map_or_else(|| Some(self.line.clone()), |name| self.text(name))
    }

    /// Sets an extracted value.
    #[inline]
    pub fn extract(&mut self, name: impl Into<Text<'a>>, value: impl Into<Value<'a>>) {
        self.set(name.into(), Some(value.into()));
    }

    /// Removes an extracted value.
    pub fn remove_value(&mut self, name: &'a str) {
        self.set(name.into(), None);
    }

    #[inline]
    fn set(&mut self, name: Text<'a>, value: Option<Value<'a>>) {
        self.value_index.upsert(&mut self.values, name, value);
    }

    /// Returns all extracted values, including the original labels that they do not shadow.
    pub fn values(&self) -> Vec<(Text<'a>, Value<'a>)> {
        let extracted = self.values.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
        let is_shadowed = has_key(self.values.as_slice());
        let labels = self.labels.originals().into_iter().filter(|(name, _)| !is_shadowed(name));
        extracted.chain(labels.map(|(name, value)| (name, Value::Text(value)))).collect()
    }

    /// Copies the current labels into the extracted values. Every pipeline starts with this step.
    pub fn copy_labels_to_values(&mut self) {
        // `value` falls back to the original labels, so only shadowed and changed ones need a copy.
        for (name, value) in &mut self.values {
            if let Some(label) = self.labels.get(name) {
                *value = Some(Value::Text(label));
            }
        }

        for (name, value) in &self.labels.changes {
            if !value.is_empty() && self.labels.original(name).as_ref() != Some(value) {
                self.value_index.upsert(&mut self.values, name.clone(), Some(Value::Text(value.clone())));
            }
        }
    }

    /// Detaches the row from its batch so that a stage can buffer it.
    pub fn into_owned(self) -> Row<'static> {
        let owned = |text: Text<'_>| -> Text<'static> { text.into_owned().into() };
        Row {
            time: self.time,
            line: owned(self.line),
            labels: self.labels.into_owned(),
            values: self
                .values
                .into_iter()
                .map(|(name, value)| (owned(name), value.map(Value::into_owned)))
                .collect(),
            value_index: self.value_index,
            metadata: self.metadata.into_iter().map(|(name, value)| (owned(name), owned(value))).collect(),
            origin: Origin::Held(self.origin.into_held()),
        }
    }

    /// Detaches the row from its batch, and splits off its line and its receipts for a held record.
    pub fn into_parts(mut self) -> (Row<'static>, Text<'a>, Vec<Receipt>) {
        let line = std::mem::take(&mut self.line);
        let origin = self.origin.take();

        (self.into_owned(), line, origin.into_held().take())
    }

    /// Reverses [`Row::into_parts`], with the text and the receipts of a whole record.
    pub fn with_parts(mut self, text: String, receipts: Vec<Receipt>) -> Self {
        self.line = text.into();
        self.origin = Origin::Held(HeldReceipts(receipts));
        self
    }

    /// Returns the receipts of the senders that wait for the row. They do not wait for a held record, but for
    /// the records that their row completes.
    pub fn waiting_senders(&self) -> HeldReceipts {
        HeldReceipts(self.origin.receipts().iter().filter(|receipt| receipt.is_awaited()).cloned().collect())
    }

    /// Makes `senders` wait for a completed record.
    pub fn awaited_by(mut self, senders: &HeldReceipts) -> Self {
        let mut held = self.origin.into_held();
        held.0.extend_from_slice(&senders.0);
        self.origin = Origin::Held(held);
        self
    }

    /// The approximate memory that the row occupies while a stage buffers it.
    pub fn memory_size(&self) -> usize {
        size_of::<Self>()
            + self.line.len()
            + pair_bytes(&self.labels.changes)
            + self.value_bytes()
            + self.metadata_bytes()
    }

    /// The approximate size of the extracted values.
    pub fn value_bytes(&self) -> usize {
        let bytes = |pair: &(Text<'_>, Option<Value<'_>>)| {
            let text = if let Some(Value::Text(text)) = &pair.1 { text.len() } else { 0 };
            size_of_val(pair) + pair.0.len() + text
        };
        self.values.iter().map(bytes).sum()
    }

    /// The approximate size of the structured metadata.
    pub fn metadata_bytes(&self) -> usize {
        pair_bytes(&self.metadata)
    }

    /// Returns a copy of the row with a different line.
    pub fn with_line(&self, line: Text<'a>) -> Self {
        Self {
            time: self.time,
            line,
            labels: self.labels.clone(),
            values: self.values.clone(),
            value_index: KeyIndex::default(),
            metadata: self.metadata.clone(),
            origin: match &self.origin {
                Origin::Batch(receipt) => Origin::Batch(receipt),
                Origin::Held(HeldReceipts(receipts)) => Origin::Held(HeldReceipts(receipts.clone())),
            },
        }
    }
}

fn pair_bytes(pairs: &[(Text<'_>, Text<'_>)]) -> usize {
    size_of_val(pairs) + pairs.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
}

/// The receipts to acknowledge once the row is durable.
pub(super) enum Origin<'a> {
    /// The receipt of the batch that is being processed.
    Batch(&'a Receipt),
    /// Owned receipts, which may include those of earlier batches.
    Held(HeldReceipts),
}

impl Origin<'_> {
    pub fn receipts(&self) -> &[Receipt] {
        match self {
            Self::Batch(receipt) => std::slice::from_ref(*receipt),
            Self::Held(held) => &held.0,
        }
    }

    /// Moves the receipts to a new value.
    pub fn take(&mut self) -> Self {
        std::mem::replace(self, Self::Held(HeldReceipts::default()))
    }

    pub fn into_held(self) -> HeldReceipts {
        match self {
            Self::Batch(receipt) => HeldReceipts(vec![receipt.clone()]),
            Self::Held(held) => held,
        }
    }
}

/// The receipts of buffered lines. Dropping them acknowledges them, because a dropped line needs no delivery.
#[derive(Default)]
pub(super) struct HeldReceipts(Vec<Receipt>);

impl HeldReceipts {
    pub fn take(&mut self) -> Vec<Receipt> {
        std::mem::take(&mut self.0)
    }
}

impl Drop for HeldReceipts {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.0.drain(..).for_each(Receipt::acknowledge);
        }
    }
}
