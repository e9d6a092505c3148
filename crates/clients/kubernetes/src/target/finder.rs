//! Incrementally derives targets from one kind of object. Only the targets of changed objects are rebuilt.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use futures_util::future::select_all;
use model::{Labels, LabelsList};

use super::segments::Segments;
use super::{ObjectLookup, Related, Source};
use crate::access::Access;
use crate::object::{Meta, Namespace, NodeMeta, Object, Pod, Service};
use crate::objects::Objects;
use crate::watches::{AnyView, Query, View, Watches};

/// The maximum number of warnings to report.
const MAX_WARNINGS: usize = 5;

/// Selects the objects that produce targets, and the metadata to attach.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Selection {
    /// The namespaces. An empty list means all.
    pub namespaces: Vec<String>,
    /// Selectors for kinds of objects.
    pub selectors: Vec<Selector>,
    /// Whether the labels of pods and services are added.
    pub pods_and_services: bool,
    /// Whether the labels of nodes are added.
    pub nodes: bool,
    /// Whether the labels of namespaces are added.
    pub namespace_labels: bool,
}

/// The selectors for one kind of object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selector {
    /// The plural name of the kind, such as `pods`.
    pub plural: &'static str,
    /// The label selector.
    pub labels: String,
    /// The field selector.
    pub fields: String,
}

impl Selection {
    fn view<O: Object>(&self, access: &Access, namespace: &str) -> View<O> {
        let selector = self.selectors.iter().find(|selector| selector.plural == O::RESOURCE.plural);
        let (labels, fields) =
            selector.map(|selector| (selector.labels.clone(), selector.fields.clone())).unwrap_or_default();
        Watches::shared().view(access, Query { namespace: namespace.to_owned(), labels, fields })
    }
}

/// The interface of a finder, independent of the object kind.
pub trait FindTargets: Send {
    /// Returns all targets ordered by object name, or `None` while [`Self::refresh`] returns false.
    fn targets(&mut self) -> Option<LabelsList>;

    /// Rebuilds the targets of changed objects. Returns false until all initial lists have completed.
    /// Namespaces with denied access do not block the others.
    fn refresh(&mut self) -> bool;

    /// Returns the targets grouped by object, in name order. An empty `namespace` selects all namespaces.
    fn groups(&self, namespace: &str) -> Box<dyn Iterator<Item = Group<'_>> + '_>;

    /// Returns the first few warnings about the source objects.
    fn warnings(&self) -> Vec<String>;

    /// Returns the underlying watches.
    fn watches(&mut self) -> Vec<&mut dyn AnyView>;
}

/// The targets of one object.
pub struct Group<'a> {
    /// The metadata that a monitor's selector matches: the service for endpoints, if there is one, and
    /// otherwise the object itself.
    pub selector_meta: Option<&'a Meta>,
    /// Its targets.
    pub targets: &'a [Labels],
}

/// Derives targets from one kind of object.
pub struct Finder<S> {
    scopes: Vec<NamespaceViews<S>>,
    nodes: Option<View<NodeMeta>>,
    namespaces: Option<View<Namespace>>,
    cached: BTreeMap<Arc<str>, CachedTargets<S>>,
    segments: Segments,
    /// The warnings about objects, by key.
    warnings: BTreeMap<Arc<str>, String>,
}

/// The watches for one namespace, or for all namespaces.
struct NamespaceViews<S> {
    objects: View<S>,
    pods: Option<View<Pod>>,
    services: Option<View<Service>>,
}

/// The targets of an object, and the objects that they were derived from.
struct CachedTargets<S> {
    object: Arc<S>,
    /// `None` if there are none, which is usual for pods.
    related: Option<Box<Related>>,
    targets: Box<[Labels]>,
}

impl<S: Source> CachedTargets<S> {
    fn new(object: Arc<S>, related: Related) -> Self {
        let targets = object.targets(&related).into_boxed_slice();
        Self { object, related: (!related.is_empty()).then(|| Box::new(related)), targets }
    }

    fn related(&self) -> &Related {
        self.related.as_deref().unwrap_or(&super::NO_RELATED)
    }

    /// Returns whether the targets were derived from this version of the object and of its related objects.
    fn is_current(&self, object: &Arc<S>, lookup: &ObjectLookup) -> bool {
        Arc::ptr_eq(&self.object, object)
            && (lookup.is_unused() || self.related().is_identical(&object.related(lookup)))
    }

    fn group(&self) -> Group<'_> {
        Group { selector_meta: self.object.selector_meta(self.related()), targets: &self.targets }
    }
}

impl<S: Source> Finder<S> {
    /// Starts or joins the watches. Must be called inside a runtime.
    #[must_use]
    pub fn new(access: &Access, selection: &Selection) -> Self {
        let all_namespaces = [String::new()];
        let namespaces =
            if selection.namespaces.is_empty() { &all_namespaces[..] } else { &selection.namespaces };
        let scope = |namespace: &String| NamespaceViews {
            objects: selection.view(access, namespace),
            pods: selection.pods_and_services.then(|| selection.view(access, namespace)),
            services: selection.pods_and_services.then(|| selection.view(access, namespace)),
        };
        Self {
            scopes: namespaces.iter().map(scope).collect(),
            nodes: selection.nodes.then(|| selection.view(access, "")),
            namespaces: selection.namespace_labels.then(|| selection.view(access, "")),
            cached: BTreeMap::new(),
            segments: Segments::default(),
            warnings: BTreeMap::new(),
        }
    }

    /// Returns whether all initial lists have completed, apart from those of forbidden namespaces.
    fn is_ready(&self) -> bool {
        self.nodes.as_ref().is_none_or(View::is_complete)
            && self.namespaces.as_ref().is_none_or(View::is_complete)
            && self.scopes.iter().any(NamespaceViews::is_complete)
            && self.scopes.iter().all(|scope| scope.is_complete() || scope.is_forbidden())
    }

    /// Returns the keys of the changed objects, or `None` if the targets of any object may have changed.
    fn take_changed_keys(&mut self) -> Option<Vec<Arc<str>>> {
        fn is_unchanged<O: Object>(view: &mut Option<View<O>>) -> bool {
            view.as_mut().is_none_or(|view| view.take_changed_keys().is_some_and(|keys| keys.is_empty()))
        }

        // Every view must advance, so nothing here may short-circuit.
        let mut are_keys_known = is_unchanged(&mut self.nodes) & is_unchanged(&mut self.namespaces);
        let mut keys = Vec::new();
        for scope in &mut self.scopes {
            let changed = scope.objects.take_changed_keys();
            are_keys_known &=
                changed.is_some() & is_unchanged(&mut scope.pods) & is_unchanged(&mut scope.services);
            keys.extend(changed.into_iter().flatten());
        }
        are_keys_known.then_some(keys)
    }

    /// Compares the cache with all objects, and returns the keys that differ.
    fn outdated_keys(&self, snapshots: &[Objects<S>], lookup: &ObjectLookup) -> Vec<Arc<str>> {
        let mut objects: Vec<_> = snapshots.iter().flat_map(Objects::entries).collect();
        if snapshots.len() > 1 {
            objects.sort_by_key(|(key, _)| *key);
            objects.dedup_by_key(|(key, _)| *key);
        }

        let mut outdated = Vec::new();
        let mut cached = self.cached.iter().peekable();
        for (key, object) in objects {
            // Comparing pointers first avoids reading the keys of unchanged objects.
            while let Some((old_key, _)) =
                cached.next_if(|(old_key, old)| !Arc::ptr_eq(&old.object, &object) && *old_key < key)
            {
                outdated.push(old_key.clone());
            }

            let old = cached.next_if(|(old_key, old)| Arc::ptr_eq(&old.object, &object) || *old_key == key);
            if !old.is_some_and(|(_, old)| old.is_current(&object, lookup)) {
                outdated.push(key.clone());
            }
        }

        outdated.extend(cached.map(|(key, _)| key.clone()));
        outdated
    }

    /// Updates the targets of `key`, whose object is `None` if it was deleted.
    fn update(&mut self, key: Arc<str>, object: Option<Arc<S>>, lookup: &ObjectLookup) {
        self.warnings.remove(&key);
        let Some(object) = object else {
            self.cached.remove(&key);
            return self.segments.record_removal(&key);
        };

        self.warnings.extend(object.warning().map(|warning| (key.clone(), warning)));
        if !self.cached.get(&key).is_some_and(|cached| cached.is_current(&object, lookup)) {
            let related = object.related(lookup);
            self.segments.record_update(&key);
            self.cached.insert(key, CachedTargets::new(object, related));
        }
    }
}

impl<S: Source> FindTargets for Finder<S> {
    fn targets(&mut self) -> Option<LabelsList> {
        if !self.refresh() {
            return None;
        }

        Some(self.segments.rebuild(|range| {
            self.cached.range::<str, _>(range).flat_map(|(_, cached)| &cached.targets).cloned().collect()
        }))
    }

    fn refresh(&mut self) -> bool {
        if !self.is_ready() {
            return false;
        }
        let changed_keys = self.take_changed_keys();

        let scopes: Vec<_> = self.scopes.iter().filter(|scope| scope.is_complete()).collect();
        let lookup = ObjectLookup {
            pods: scopes.iter().filter_map(|scope| by_namespace(scope.pods.as_ref()?)).collect(),
            services: scopes.iter().filter_map(|scope| by_namespace(scope.services.as_ref()?)).collect(),
            nodes: self.nodes.as_ref().map(View::objects),
            namespaces: self.namespaces.as_ref().map(View::objects),
        };
        let snapshots: Vec<_> = scopes.iter().map(|scope| scope.objects.objects()).collect();

        for key in changed_keys.unwrap_or_else(|| self.outdated_keys(&snapshots, &lookup)) {
            let object = snapshots.iter().find_map(|objects| objects.get(&key));
            self.update(key, object, &lookup);
        }
        true
    }

    fn groups(&self, namespace: &str) -> Box<dyn Iterator<Item = Group<'_>> + '_> {
        if namespace.is_empty() {
            return Box::new(self.cached.values().map(CachedTargets::group));
        }
        // Keys are `namespace/name`, and `0` comes after `/`.
        let (from, to) = (format!("{namespace}/"), format!("{namespace}0"));
        let range = (Bound::Included(&*from), Bound::Excluded(&*to));
        Box::new(self.cached.range::<str, _>(range).map(|(_, cached)| cached.group()))
    }

    fn warnings(&self) -> Vec<String> {
        self.warnings.values().take(MAX_WARNINGS).cloned().collect()
    }

    fn watches(&mut self) -> Vec<&mut dyn AnyView> {
        let mut views: Vec<&mut dyn AnyView> = Vec::new();
        for NamespaceViews { objects, pods, services } in &mut self.scopes {
            views.push(objects);
            views.extend(pods.as_mut().map(|view| view as &mut dyn AnyView));
            views.extend(services.as_mut().map(|view| view as &mut dyn AnyView));
        }
        views.extend(self.nodes.as_mut().map(|view| view as &mut dyn AnyView));
        views.extend(self.namespaces.as_mut().map(|view| view as &mut dyn AnyView));
        views
    }
}

impl<S: Source> NamespaceViews<S> {
    fn is_complete(&self) -> bool {
        self.objects.is_complete()
            && self.pods.as_ref().is_none_or(View::is_complete)
            && self.services.as_ref().is_none_or(View::is_complete)
    }

    /// Returns whether access to any of the watched resources is denied.
    fn is_forbidden(&self) -> bool {
        fn is_denied<O: Object>(view: &View<O>) -> bool {
            view.last_error().is_some_and(|(_, error)| matches!(error.status, Some(401 | 403)))
        }
        is_denied(&self.objects)
            || self.pods.as_ref().is_some_and(is_denied)
            || self.services.as_ref().is_some_and(is_denied)
    }
}

fn by_namespace<O: Object>(view: &View<O>) -> Option<(String, Objects<O>)> {
    Some((view.namespace().to_owned(), view.objects()))
}

/// Waits until any watch reports a change. Cancel-safe.
pub async fn wait_for_change(finder: &mut dyn FindTargets) {
    select_all(finder.watches().into_iter().map(AnyView::change)).await;
}
