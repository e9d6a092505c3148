//! Watches of the objects that pods belong to. Only the kinds that the configuration needs are watched.

use std::collections::BTreeMap;

use kubernetes::object::{
    DaemonSetMeta, DeploymentMeta, JobMeta, Meta, Namespace, NodeMeta, Object, ReplicaSetMeta, Resource,
    StatefulSetMeta,
};
use kubernetes::{Access, News, Query, View, Watched, Watches};

/// The kinds that can be watched.
pub(super) const KINDS: [&str; 7] =
    ["namespace", "node", "replicaset", "deployment", "statefulset", "daemonset", "job"];

/// Views by kind.
#[derive(Default)]
pub(super) struct Related(BTreeMap<&'static str, Box<dyn Find>>);

/// A view with its object type erased.
trait Find: Send + Sync {
    fn find(&self, key: &str, see: &mut dyn FnMut(&Meta));
    fn is_complete(&self) -> bool;
    fn news(&mut self) -> News;
}

impl<O: Object> Find for View<O> {
    fn find(&self, key: &str, see: &mut dyn FnMut(&Meta)) {
        if let Some(object) = self.objects().get(key) {
            see(object.meta());
        }
    }

    fn is_complete(&self) -> bool {
        View::is_complete(self)
    }

    fn news(&mut self) -> News {
        Watched::news(self)
    }
}

/// Returns the API resource of a kind.
pub(super) fn resource(kind: &str) -> Resource {
    match kind {
        "namespace" => Namespace::RESOURCE,
        "node" => NodeMeta::RESOURCE,
        "replicaset" => ReplicaSetMeta::RESOURCE,
        "deployment" => DeploymentMeta::RESOURCE,
        "statefulset" => StatefulSetMeta::RESOURCE,
        "daemonset" => DaemonSetMeta::RESOURCE,
        _ => JobMeta::RESOURCE,
    }
}

impl Related {
    /// Starts watching `kinds`. If `namespace` is not empty, namespaced kinds are restricted to it.
    pub fn new(kinds: &[&'static str], access: &Access, namespace: &str) -> Self {
        fn view<O: Object>(access: &Access, namespace: &str) -> Box<dyn Find> {
            let query = Query { namespace: namespace.to_owned(), ..Query::default() };
            Box::new(Watches::shared().view::<O>(access, query))
        }
        let begin = |kind: &&'static str| {
            let view = match *kind {
                "namespace" => view::<Namespace>(access, ""),
                "node" => view::<NodeMeta>(access, ""),
                "replicaset" => view::<ReplicaSetMeta>(access, namespace),
                "deployment" => view::<DeploymentMeta>(access, namespace),
                "statefulset" => view::<StatefulSetMeta>(access, namespace),
                "daemonset" => view::<DaemonSetMeta>(access, namespace),
                _ => view::<JobMeta>(access, namespace),
            };
            (*kind, view)
        };
        Self(kinds.iter().map(begin).collect())
    }

    /// Applies `of` to an object's metadata. Returns the default value if the object is unknown.
    pub fn with<T: Default>(&self, kind: &str, key: &str, of: impl Fn(&Meta) -> T) -> T {
        let mut found = T::default();
        self.see(kind, key, &mut |meta| found = of(meta));
        found
    }

    /// Calls `see` with an object's metadata, if the object is known.
    pub fn see(&self, kind: &str, key: &str, see: &mut dyn FnMut(&Meta)) {
        if let Some(view) = self.0.get(kind) {
            view.find(key, see);
        }
    }

    pub fn is_complete(&self) -> bool {
        self.0.values().all(|view| view.is_complete())
    }

    pub fn news(&mut self) -> Vec<News> {
        self.0.values_mut().map(|view| view.news()).collect()
    }
}
