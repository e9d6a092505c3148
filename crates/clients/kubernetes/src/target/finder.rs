//! Incrementally derives targets from one kind of object. Only the targets of changed objects are rebuilt.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use futures_util::future::select_all;
use model::Labels;

use super::{Around, Related, Source};
use crate::access::Access;
use crate::object::{Meta, Namespace, NodeMeta, Object, Pod, Service};
use crate::objects::Objects;
use crate::watches::{Query, View, Watched, Watches};

/// The maximum number of warnings to report.
const MAX_REMARKS: usize = 5;

/// Selects the objects that produce targets, and the metadata to attach.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Wanted {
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

impl Wanted {
    fn view<O: Object>(&self, access: &Access, namespace: &str) -> View<O> {
        let selector = self.selectors.iter().find(|selector| selector.plural == O::RESOURCE.plural);
        let (labels, fields) =
            selector.map(|selector| (selector.labels.clone(), selector.fields.clone())).unwrap_or_default();
        Watches::shared().view(access, Query { namespace: namespace.to_owned(), labels, fields })
    }
}

/// The interface of a finder, independent of the object kind.
pub trait Find: Send {
    /// Returns all targets ordered by object name, or `None` while [`Self::refresh`] returns false.
    fn targets(&mut self) -> Option<Vec<Labels>> {
        self.refresh().then(|| self.groups("").flat_map(|group| group.targets.iter().cloned()).collect())
    }

    /// Rebuilds the targets of changed objects. Returns false until all initial lists have completed.
    /// Namespaces with denied access do not block the others.
    fn refresh(&mut self) -> bool;

    /// Returns the targets grouped by object, in name order. An empty `namespace` selects all namespaces.
    fn groups(&self, namespace: &str) -> Box<dyn Iterator<Item = Group<'_>> + '_>;

    /// Returns the first few warnings about the source objects.
    fn remarks(&self) -> Vec<String>;

    /// Returns the underlying watches.
    fn watched(&mut self) -> Vec<&mut dyn Watched>;
}

/// The targets of one object.
pub struct Group<'a> {
    /// The metadata that a monitor's selector matches: the service for endpoints, if there is one, and
    /// otherwise the object itself.
    pub chosen: Option<&'a Meta>,
    /// Its targets.
    pub targets: &'a [Labels],
}

/// Derives targets from one kind of object.
pub struct Finder<S> {
    places: Vec<Place<S>>,
    nodes: Option<View<NodeMeta>>,
    namespaces: Option<View<Namespace>>,
    known: BTreeMap<Box<str>, Known<S>>,
}

/// The watches for one namespace, or for all namespaces.
struct Place<S> {
    objects: View<S>,
    pods: Option<View<Pod>>,
    services: Option<View<Service>>,
}

/// The targets of an object, and the objects that they were derived from.
struct Known<S> {
    object: Arc<S>,
    related: Related,
    targets: Vec<Labels>,
}

impl<S: Source> Known<S> {
    fn group(&self) -> Group<'_> {
        Group { chosen: self.object.chosen(&self.related), targets: &self.targets }
    }
}

impl<S: Source> Finder<S> {
    /// Starts or joins the watches. Must be called inside a runtime.
    #[must_use]
    pub fn new(access: &Access, wanted: &Wanted) -> Self {
        let all = [String::new()];
        let namespaces = if wanted.namespaces.is_empty() { &all[..] } else { &wanted.namespaces };
        let place = |namespace: &String| Place {
            objects: wanted.view(access, namespace),
            pods: wanted.pods_and_services.then(|| wanted.view(access, namespace)),
            services: wanted.pods_and_services.then(|| wanted.view(access, namespace)),
        };
        Self {
            places: namespaces.iter().map(place).collect(),
            nodes: wanted.nodes.then(|| wanted.view(access, "")),
            namespaces: wanted.namespace_labels.then(|| wanted.view(access, "")),
            known: BTreeMap::new(),
        }
    }

    /// Returns the targets of an object, and reuses the previous ones if their inputs are unchanged.
    fn of(&mut self, key: &str, object: Arc<S>, around: &Around) -> Known<S> {
        let related = object.related(around);
        match self.known.remove(key) {
            Some(known) if Arc::ptr_eq(&known.object, &object) && known.related.is(&related) => known,
            _ => Known { targets: object.targets(&related), object, related },
        }
    }
}

impl<S: Source> Find for Finder<S> {
    fn refresh(&mut self) -> bool {
        let everywhere =
            [self.nodes.as_ref().map(View::is_complete), self.namespaces.as_ref().map(View::is_complete)];
        if everywhere.contains(&Some(false)) {
            return false;
        }
        let (places, others): (Vec<&Place<S>>, Vec<_>) =
            self.places.iter().partition(|place| place.is_complete());
        if places.is_empty() || !others.into_iter().all(Place::is_forbidden) {
            return false;
        }
        let around = Around {
            pods: places.iter().filter_map(|place| by_namespace(place.pods.as_ref()?)).collect(),
            services: places.iter().filter_map(|place| by_namespace(place.services.as_ref()?)).collect(),
            nodes: self.nodes.as_ref().map(View::objects),
            namespaces: self.namespaces.as_ref().map(View::objects),
        };
        let all: Vec<_> = places.iter().map(|place| place.objects.objects()).collect();
        let found = all.iter().flat_map(|objects| objects.iter());
        let known = found.map(|(key, object)| (key.into(), self.of(key, object, &around))).collect();
        self.known = known;
        true
    }

    fn groups(&self, namespace: &str) -> Box<dyn Iterator<Item = Group<'_>> + '_> {
        if namespace.is_empty() {
            return Box::new(self.known.values().map(Known::group));
        }
        // Keys are `namespace/name`, and `0` comes after `/`.
        let (from, to) = (format!("{namespace}/"), format!("{namespace}0"));
        let range = (Bound::Included(&*from), Bound::Excluded(&*to));
        Box::new(self.known.range::<str, _>(range).map(|(_, known)| known.group()))
    }

    fn remarks(&self) -> Vec<String> {
        self.known.values().filter_map(|known| known.object.remark()).take(MAX_REMARKS).collect()
    }

    fn watched(&mut self) -> Vec<&mut dyn Watched> {
        let mut all: Vec<&mut dyn Watched> = Vec::new();
        for Place { objects, pods, services } in &mut self.places {
            all.push(objects);
            all.extend(pods.as_mut().map(|view| view as &mut dyn Watched));
            all.extend(services.as_mut().map(|view| view as &mut dyn Watched));
        }
        all.extend(self.nodes.as_mut().map(|view| view as &mut dyn Watched));
        all.extend(self.namespaces.as_mut().map(|view| view as &mut dyn Watched));
        all
    }
}

impl<S: Source> Place<S> {
    fn is_complete(&self) -> bool {
        self.objects.is_complete()
            && self.pods.as_ref().is_none_or(View::is_complete)
            && self.services.as_ref().is_none_or(View::is_complete)
    }

    /// Returns whether access to any of the watched resources is denied.
    fn is_forbidden(&self) -> bool {
        fn is<O: Object>(view: &View<O>) -> bool {
            view.trouble().is_some_and(|(_, refusal)| matches!(refusal.status, Some(401 | 403)))
        }
        is(&self.objects) || self.pods.as_ref().is_some_and(is) || self.services.as_ref().is_some_and(is)
    }
}

fn by_namespace<O: Object>(view: &View<O>) -> Option<(String, Objects<O>)> {
    Some((view.namespace().to_owned(), view.objects()))
}

/// Waits until any watch reports a change. Cancel-safe.
pub async fn any_change(finder: &mut dyn Find) {
    select_all(finder.watched().into_iter().map(Watched::change)).await;
}
