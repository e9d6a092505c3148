//! Watches the selected objects, and reports watch failures.

use std::sync::Arc;

use component::ClassifiedError;
use kubernetes::object::{Namespace, Object};
use kubernetes::{AnyView, Query, View, WatchStatus, Watches};

use crate::Source;

pub(crate) struct WatchedObjects<O> {
    objects: View<O>,
    /// `None` if all namespaces are selected, in which case they need no watch.
    namespaces: Option<View<Namespace>>,
}

impl<O: Object> WatchedObjects<O> {
    /// Starts or joins the watches.
    pub fn new(source: &Source<'_>) -> Self {
        let access = source.access();
        let query = |labels| Query { labels, ..Query::default() };
        let namespaces = Some(source.namespaces.text()).filter(|selector| !selector.is_empty());
        Self {
            objects: Watches::shared().view(&access, query(source.objects.text())),
            namespaces: namespaces.map(|selector| Watches::shared().view(&access, query(selector))),
        }
    }

    /// Waits for a change. Cancel-safe.
    pub async fn changed(&mut self) {
        match &mut self.namespaces {
            Some(namespaces) => tokio::select! {
                () = self.objects.changed() => {}
                () = namespaces.changed() => {}
            },
            None => self.objects.changed().await,
        }
    }

    /// Returns the selected objects, or `None` until the initial lists have completed.
    pub fn all(&self) -> Option<Vec<Arc<O>>> {
        let is_complete =
            self.objects.is_complete() && self.namespaces.as_ref().is_none_or(View::is_complete);
        let namespaces = self.namespaces.as_ref().map(View::objects);
        let is_selected = |object: &Arc<O>| {
            namespaces.as_ref().is_none_or(|selected| selected.contains_key(object.meta().namespace()))
        };
        is_complete.then(|| self.objects.objects().values().filter(is_selected).collect())
    }

    /// Returns the watch failures, and the resources that are not installed.
    pub fn watch_problems(&mut self) -> (Vec<ClassifiedError>, Vec<String>) {
        let mut statuses = vec![self.objects.take_status()];
        statuses.extend(self.namespaces.as_mut().map(AnyView::take_status));
        (
            statuses.iter().filter_map(WatchStatus::failure).collect(),
            statuses.iter().filter_map(WatchStatus::missing).collect(),
        )
    }
}
