//! A line on its way through the stages: a view of what came, and what the stages have changed.

use std::borrow::Cow;

use model::logs::Pairs;
use model::{Labels, Receipt};

/// A text of the batch, of a stage's arguments, or one that a stage has made.
pub(super) type Text<'a> = Cow<'a, str>;

/// A line.
pub(super) struct Row<'a> {
    /// Nanoseconds since the epoch.
    pub time: i64,
    pub line: Text<'a>,
    pub labels: RowLabels<'a>,
    /// What stages have extracted, by name. None hides a label of the same name.
    values: Vec<(Text<'a>, Option<Value<'a>>)>,
    pub metadata: Vec<(Text<'a>, Text<'a>)>,
    pub origin: Origin<'a>,
}

/// A value that a stage has extracted.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Value<'a> {
    Text(Text<'a>),
    Number(f64),
    Bool(bool),
    /// There, but nothing that could be a text.
    Null,
}

impl<'a> Value<'a> {
    /// As a text, in the form that Go gives numbers.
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
    /// A line as it came.
    pub fn new(
        time: i64,
        line: &'a str,
        labels: &'a Labels,
        metadata: Pairs<'a>,
        receipt: &'a Receipt,
    ) -> Self {
        let metadata = metadata.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
        Self {
            time,
            line: line.into(),
            labels: RowLabels { base: Cow::Borrowed(labels), changes: Vec::new() },
            values: Vec::new(),
            metadata,
            origin: Origin::Batch(receipt),
        }
    }

    /// What was extracted under this name; labels that the line came with count as extracted.
    pub fn value(&self, name: &str) -> Option<Value<'a>> {
        match self.values.iter().find(|(known, _)| known == name) {
            Some((_, value)) => value.clone(),
            None => self.labels.original(name).map(Value::Text),
        }
    }

    /// The same as a text.
    pub fn text(&self, name: &str) -> Option<Text<'a>> {
        self.value(name)?.text()
    }

    /// What a stage is to read: the line, or an extracted value.
    pub fn input(&self, source: Option<&str>) -> Option<Text<'a>> {
        source.map_or_else(|| Some(self.line.clone()), |name| self.text(name))
    }

    /// Extracts a value.
    pub fn extract(&mut self, name: impl Into<Text<'a>>, value: impl Into<Value<'a>>) {
        self.set(name.into(), Some(value.into()));
    }

    /// There is no such value any more.
    pub fn forget(&mut self, name: &'a str) {
        self.set(name.into(), None);
    }

    fn set(&mut self, name: Text<'a>, value: Option<Value<'a>>) {
        match self.values.iter_mut().find(|(known, _)| *known == name) {
            Some((_, known)) => *known = value,
            None => self.values.push((name, value)),
        }
    }

    /// All extracted values.
    pub fn values(&self) -> Vec<(Text<'a>, Value<'a>)> {
        let own = self.values.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
        let is_hidden = |name: &str| self.values.iter().any(|(known, _)| known == name);
        let labels = self.labels.originals().into_iter().filter(|(name, _)| !is_hidden(name));
        own.chain(labels.map(|(name, value)| (name, Value::Text(value)))).collect()
    }

    /// The labels count as extracted, as at the beginning of each pipeline.
    pub fn enter(&mut self) {
        if self.labels.changes.is_empty() && self.values.is_empty() {
            return;
        }
        for (name, value) in self.labels.all() {
            if self.labels.original(&name).as_ref() != Some(&value)
                || self.values.iter().any(|(known, _)| *known == name)
            {
                self.set(name, Some(Value::Text(value)));
            }
        }
    }

    /// The row by itself, to be kept for a while.
    pub fn into_owned(self) -> Row<'static> {
        let owned = |text: Text<'_>| -> Text<'static> { text.into_owned().into() };
        Row {
            time: self.time,
            line: owned(self.line),
            labels: RowLabels {
                base: Cow::Owned(self.labels.base.into_owned()),
                changes: self
                    .labels
                    .changes
                    .into_iter()
                    .map(|(name, value)| (owned(name), owned(value)))
                    .collect(),
            },
            values: self
                .values
                .into_iter()
                .map(|(name, value)| (owned(name), value.map(Value::into_owned)))
                .collect(),
            metadata: self.metadata.into_iter().map(|(name, value)| (owned(name), owned(value))).collect(),
            origin: Origin::Held(self.origin.into_held()),
        }
    }

    /// The approximate memory that the row occupies while a stage buffers it.
    pub fn bytes(&self) -> usize {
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

    /// Another row with the same labels, values and metadata.
    pub fn with_line(&self, line: Text<'a>) -> Self {
        Self {
            time: self.time,
            line,
            labels: self.labels.clone(),
            values: self.values.clone(),
            metadata: self.metadata.clone(),
            origin: match &self.origin {
                Origin::Batch(receipt) => Origin::Batch(receipt),
                Origin::Held(Held(receipts)) => Origin::Held(Held(receipts.clone())),
            },
        }
    }
}

fn pair_bytes(pairs: &[(Text<'_>, Text<'_>)]) -> usize {
    size_of_val(pairs) + pairs.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
}

/// Labels that the line came with, and what is different.
#[derive(Clone)]
pub(super) struct RowLabels<'a> {
    pub base: Cow<'a, Labels>,
    /// An empty value removes a label.
    pub changes: Vec<(Text<'a>, Text<'a>)>,
}

impl<'a> RowLabels<'a> {
    /// Whether these are surely the same labels.
    pub fn is(&self, other: &Self) -> bool {
        std::ptr::eq(&*self.base, &*other.base) && self.changes == other.changes
    }

    fn original(&self, name: &str) -> Option<Text<'a>> {
        match &self.base {
            Cow::Borrowed(labels) => labels.get(name).map(Cow::Borrowed),
            Cow::Owned(labels) => labels.get(name).map(|value| value.to_owned().into()),
        }
    }

    fn originals(&self) -> Vec<(Text<'a>, Text<'a>)> {
        match &self.base {
            Cow::Borrowed(labels) => labels.iter().map(|(name, value)| (name.into(), value.into())).collect(),
            Cow::Owned(labels) => {
                labels.iter().map(|(name, value)| (name.to_owned().into(), value.to_owned().into())).collect()
            }
        }
    }

    /// The value of a label; none if it is not there.
    pub fn get(&self, name: &str) -> Option<Text<'a>> {
        match self.changes.iter().find(|(known, _)| known == name) {
            Some((_, value)) => Some(value.clone()).filter(|value| !value.is_empty()),
            None => self.original(name),
        }
    }

    pub fn set(&mut self, name: impl Into<Text<'a>>, value: impl Into<Text<'a>>) {
        let (name, value) = (name.into(), value.into());
        match self.changes.iter_mut().find(|(known, _)| *known == name) {
            Some((_, known)) => *known = value,
            None => self.changes.push((name, value)),
        }
    }

    pub fn remove(&mut self, name: impl Into<Text<'a>>) {
        let name = name.into();
        if self.get(&name).is_some() {
            self.set(name, "");
        }
    }

    /// All labels as they are now.
    pub fn all(&self) -> Vec<(Text<'a>, Text<'a>)> {
        let is_changed = |name: &str| self.changes.iter().any(|(known, _)| known == name);
        let mut all = self.originals();
        all.retain(|(name, _)| !is_changed(name));
        all.extend(self.changes.iter().filter(|(_, value)| !value.is_empty()).cloned());
        all
    }

    /// The finished set.
    pub fn build(&self) -> Labels {
        let mut labels = self.base.to_builder();
        for (name, value) in &self.changes {
            labels.set(name, value);
        }
        labels.build()
    }
}

/// Who waits for the row to be safe.
pub(super) enum Origin<'a> {
    /// Whoever has handed on the batch that is being worked on.
    Batch(&'a Receipt),
    /// Those of earlier batches too.
    Held(Held),
}

impl Origin<'_> {
    pub fn receipts(&self) -> &[Receipt] {
        match self {
            Self::Batch(receipt) => std::slice::from_ref(*receipt),
            Self::Held(held) => held.receipts(),
        }
    }

    pub fn into_held(self) -> Held {
        match self {
            Self::Batch(receipt) => Held(vec![receipt.clone()]),
            Self::Held(held) => held,
        }
    }
}

/// Receipts of lines that are kept. A line that is dropped on the way is one that nobody waits for any more.
#[derive(Default)]
pub(super) struct Held(Vec<Receipt>);

impl Held {
    pub fn receipts(&self) -> &[Receipt] {
        &self.0
    }

    pub fn add(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    pub fn take(&mut self) -> Vec<Receipt> {
        std::mem::take(&mut self.0)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.0.drain(..).for_each(Receipt::settle);
        }
    }
}
