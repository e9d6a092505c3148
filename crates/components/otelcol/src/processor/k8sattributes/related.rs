//! Watches of the objects that pods belong to. Only the kinds that the configuration needs are watched.

use std::collections::BTreeMap;

use kubernetes::object::{
    DaemonSetMeta, DeploymentMeta, JobMeta, Meta, Namespace, NodeMeta, Object, ReplicaSetMeta, Resource,
    StatefulSetMeta,
};
use kubernetes::{Access, AnyView, Query, View, WatchStatus, Watches};

/// The kinds that can be watched.
pub(super) const KINDS: [&str; 7] =
    ["namespace", "node", "replicaset", "deployment", "statefulset", "daemonset", "job"];

/// Views by kind.
#[derive(Default)]
pub(super) struct RelatedViews(BTreeMap<&'static str, Box<dyn MetaView>>);

/// A view with its object type erased.
trait MetaView: Send + Sync {
    fn find(&self, key: &str, visit: &mut dyn FnMut(&Meta));
    fn is_complete(&self) -> bool;
    fn take_updates(&mut self) -> WatchStatus;
}

impl<O: Object> MetaView for View<O> {
    fn find(&self, key: &str, visit: &mut dyn FnMut(&Meta)) {
        if let Some(object) = self.objects().get(key) {
            visit(object.meta());
        }
    }

    fn is_complete(&self) -> bool {
        View::is_complete(self)
    }

    fn take_updates(&mut self) -> WatchStatus {
        AnyView::take_status(self)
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

impl RelatedViews {
    /// Starts watching `kinds`. If `namespace` is not empty, namespaced kinds are restricted to it.
    pub fn new(kinds: &[&'static str], access: &Access, namespace: &str) -> Self {
        fn view<O: Object>(access: &Access, namespace: &str) -> Box<dyn MetaView> {
            let query = Query { namespace: namespace.to_owned(), ..Query::default() };
            Box::new(Watches::shared().view::<O>(access, query))
        }
        let start_watch = |kind: &&'static str| {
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
        Self(kinds.iter().map(start_watch).collect())
    }

    /// Applies `select` to an object's metadata. Returns the default value if the object is unknown.
    pub fn map_meta<T: Default>(&self, kind: &str, key: &str, select: impl Fn(&Meta) -> T) -> T {
        let mut result = T::default();
        self.visit_meta(kind, key, &mut |meta| result = select(meta));
        result
    }

    /// Calls `visit` with an object's metadata, if the object is known.
    pub fn visit_meta(&self, kind: &str, key: &str, visit: &mut dyn FnMut(&Meta)) {
        if let Some(view) = self.0.get(kind) {
            view.find(key, visit);
        }
    }

    pub fn is_complete(&self) -> bool {
        self.0.values().all(|view| view.is_complete())
    }

    pub fn take_updates(&mut self) -> Vec<WatchStatus> {
        self.0.values_mut().map(|view| view.take_updates()).collect()
    }
}
