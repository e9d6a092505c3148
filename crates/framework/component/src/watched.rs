//! Traces items through a transform for live debugging.

use std::sync::Arc;

use model::flow::{Consume, QueueControl, Signal};
use model::{Item, LabelsBuilder};

use crate::fanout::Fanout;
use crate::tap::{Passed, Tap};
use crate::transform::Transform;

/// The data type of a transform's signal.
type Data<'a, T> = <<T as Transform>::Signal as Signal>::Data<'a>;

/// Applies a transform and publishes the outcome for a sample of the items.
pub(crate) fn apply<T: Transform>(transform: &T, data: Data<'_, T>, next: &Fanout<T::Signal>, tap: &Tap) {
    if next.is_nobody() {
        tap.receives::<T::Signal>(&data);
        return transform.apply(data, &next.unwatched());
    }
    if T::Signal::around(&data, 0).is_some() {
        return one_by_one(transform, data, next, tap);
    }
    let edits = transform.edit(&mut LabelsBuilder::default()).is_some();
    if edits {
        tap.look::<T::Signal>(&data, |item| edited(transform, item));
        transform.apply(data, &next.unwatched());
    } else {
        tap.receives::<T::Signal>(&data);
        transform.apply(data, next);
    }
}

/// Passes each sampled item to the transform separately and in order, so that the output of that call can be
/// attributed to the item.
fn one_by_one<T: Transform>(transform: &T, data: Data<'_, T>, next: &Fanout<T::Signal>, tap: &Tap) {
    let unwatched = next.unwatched();
    let give = |data: Data<'_, T>, next: &Fanout<T::Signal>| {
        if T::Signal::count(&data) > 0 {
            transform.apply(data, next);
        }
    };
    let mut rest = data;
    while tap.has_time() {
        let wanted = T::Signal::items(&rest).enumerate().find(|(_, item)| tap.wants(item));
        let Some((at, came)) = wanted.map(|(at, item)| (at, item.to_item())) else { break };
        let Some([before, one, after]) = T::Signal::around(&rest, at) else { break };
        give(before, &unwatched);
        let notes = Arc::default();
        let kept_before = transform.keeps();
        let by = transform.follow(one, &next.noting(&notes));
        let went = std::mem::take(&mut *notes.lock());
        if kept_before || transform.keeps() {
            // The item may have been buffered, and the output may belong to earlier items.
            tap.show(&Passed { came: Some(came), ..Passed::default() });
            let others = went.into_iter().map(|went| Passed { went: Some(vec![went]), ..Passed::default() });
            others.for_each(|other| tap.show(&other));
        } else {
            let by = by.filter(|_| went.is_empty());
            tap.show(&Passed { came: Some(came), went: Some(went), by });
        }
        rest = after;
    }
    give(rest, &unwatched);
}

/// Computes the outcome of an item for a transform that only edits labels.
fn edited<T: Transform>(transform: &T, came: Item) -> Passed {
    let mut labels = came.labels.to_builder();
    let is_kept = transform.edit(&mut labels) != Some(false) && !labels.is_empty();
    let went = is_kept.then(|| Item { labels: labels.build(), ..came.clone() });
    Passed { came: Some(came), went: Some(went.into_iter().collect()), by: None }
}

/// Wraps a consumer at the end of a pipeline and publishes its input to live debugging.
pub(crate) struct Watched<C> {
    pub consumer: C,
    pub tap: Tap,
}

impl<S: Signal, C: Consume<S>> Consume<S> for Watched<C> {
    fn consume(&self, data: S::Data<'_>) {
        self.tap.receives::<S>(&data);
        self.consumer.consume(data);
    }

    fn queues(&self, kind: S::Kind, visit: &mut dyn FnMut(&dyn QueueControl)) {
        self.consumer.queues(kind, visit);
    }
}
