//! Traces items through a transform for live debugging.

use std::sync::Arc;

use model::Item;
use model::flow::{Consume, Signal, Visitor};

use crate::fanout::Fanout;
use crate::tap::{Outcomes, Tap, TapEvent};
use crate::transform::{LabelEditor, Transform};

/// The data type of a transform's signal.
type Data<'a, T> = <<T as Transform>::Signal as Signal>::Data<'a>;

/// Applies a transform and publishes the outcome for a sample of the items.
pub(crate) fn apply<T: Transform>(transform: &T, data: Data<'_, T>, next: &Fanout<T::Signal>, tap: &Tap) {
    if next.is_empty() {
        tap.publish_input::<T::Signal>(&data);
        return transform.apply(data, &next.without_tap());
    }
    if T::Signal::split_around(&data, 0).is_some() {
        return trace_items(transform, data, next, tap);
    }
    if let Some(editor) = transform.parts().labels {
        tap.sample::<T::Signal>(&data, |item| trace_label_edit(editor, item));
        transform.apply(data, &next.without_tap());
    } else {
        tap.publish_input::<T::Signal>(&data);
        transform.apply(data, next);
    }
}

/// Passes each sampled item to the transform separately and in order, so that the output of that call can be
/// attributed to the item.
fn trace_items<T: Transform>(transform: &T, data: Data<'_, T>, next: &Fanout<T::Signal>, tap: &Tap) {
    let parts = transform.parts();
    let untapped = next.without_tap();
    let apply_non_empty = |data: Data<'_, T>, next: &Fanout<T::Signal>| {
        if T::Signal::count(&data) > 0 {
            transform.apply(data, next);
        }
    };
    let mut rest = data;
    while tap.has_budget(Outcomes::Staged) {
        let matching =
            T::Signal::items(&rest).enumerate().find(|(_, item)| tap.matches_item(Outcomes::Staged, item));
        let Some((index, input)) = matching.map(|(index, item)| (index, item.to_item())) else { break };
        let Some([before, single, after]) = T::Signal::split_around(&rest, index) else { break };
        apply_non_empty(before, &untapped);
        let recorded = Arc::default();
        let was_buffering = parts.has_buffered_data();
        let recording = next.recording_to(&recorded);
        let dropped_by = match parts.stages {
            Some(stages) => stages.trace(single, &recording),
            None => {
                transform.apply(single, &recording);
                None
            }
        };
        let output = std::mem::take(&mut *recorded.lock());
        if was_buffering || parts.has_buffered_data() {
            // The item may have been buffered, and the output may belong to earlier items.
            tap.publish(Outcomes::Staged, &TapEvent { input: Some(input), ..TapEvent::default() });
            for item in output {
                tap.publish(Outcomes::Staged, &TapEvent { output: Some(vec![item]), ..TapEvent::default() });
            }
        } else {
            let stage = dropped_by.filter(|_| output.is_empty());
            let (dropped_by, dropped_at) = stage.map(|stage| (stage.description, stage.path)).unzip();
            let event = TapEvent {
                input: Some(input),
                output: Some(output),
                dropped_by,
                dropped_at: dropped_at.unwrap_or_default(),
                loss: None,
            };
            tap.publish(Outcomes::Staged, &event);
        }
        rest = after;
    }
    apply_non_empty(rest, &untapped);
}

/// Computes the outcome of an item for a transform that only edits labels.
fn trace_label_edit(editor: &dyn LabelEditor, input: Item) -> TapEvent {
    let mut labels = input.labels.to_builder();
    let is_retained = editor.edit(&mut labels) && !labels.is_empty();
    let output = is_retained.then(|| Item { labels: labels.build(), ..input.clone() });
    TapEvent { input: Some(input), output: Some(output.into_iter().collect()), ..TapEvent::default() }
}

/// Wraps a consumer at the end of a pipeline and publishes its input to live debugging.
pub(crate) struct TappedConsumer<C> {
    pub consumer: C,
    pub tap: Tap,
}

impl<S: Signal, C: Consume<S>> Consume<S> for TappedConsumer<C> {
    fn consume(&self, data: S::Data<'_>) {
        self.tap.publish_input::<S>(&data);
        self.consumer.consume(data);
    }

    fn walk(&self, kind: S::Kind, visitor: &mut dyn Visitor) {
        self.consumer.walk(kind, visitor);
    }
}
