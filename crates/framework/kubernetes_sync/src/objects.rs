//! Watches the selected objects, and reports watch failures.

use std::sync::Arc;

use kubernetes::object::{Namespace, Object};
use kubernetes::{News, Query, View, Watched, Watches};

use crate::Source;

pub(crate) struct Objects<O> {
    objects: View<O>,
    /// `None` if all namespaces are selected, in which case they need no watch.
    namespaces: Option<View<Namespace>>,
}

impl<O: Object> Objects<O> {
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
        let counts = |object: &Arc<O>| {
            namespaces.as_ref().is_none_or(|known| known.contains_key(&object.meta().namespace))
        };
        is_complete.then(|| self.objects.objects().values().filter(counts).collect())
    }

    /// Returns the watch failures, and the resources that are not installed.
    pub fn troubles(&mut self) -> (Vec<String>, Vec<String>) {
        let mut news = vec![self.objects.news()];
        news.extend(self.namespaces.as_mut().map(Watched::news));
        (news.iter().filter_map(News::failure).collect(), news.iter().filter_map(News::missing).collect())
    }
}
