//! Finds the owner of each trace or resource, and divides requests among the owners.

use cluster::ownership::Name;
use cluster::ring::Ring;
use otlp::{Kind, Part, RequestWriter, Resource, ResourceGroup, ScopeGroup, Span, Telemetry};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::identity::{IDENTIFYING, attributes_hash};

/// The hash that selects an owner. All releases must compute the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RoutingKey(u64);

impl RoutingKey {
    pub fn of_trace(trace_id: &[u8]) -> Self {
        Self(xxh3_64(trace_id))
    }

    pub fn of_resource(resource: &Resource<'_>) -> Self {
        Self(attributes_hash(resource.attributes()) as u64)
    }

    /// Returns the key of the resources that have the same `job` and `instance`. Only the attributes that
    /// `is_included` accepts count.
    pub fn of_instance(resource: &Resource<'_>, is_included: impl Fn(&str) -> bool) -> Self {
        let values = IDENTIFYING.map(|name| resource.attributes().get(name).filter(|_| is_included(name)));
        Self::of_names(
            values.iter().map(|value| value.as_ref().map(|value| value.to_text()).unwrap_or_default()),
        )
    }

    pub fn of_names(names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        Self(names.into_iter().fold(0, |seed, name| xxh3_64_with_seed(name.as_ref().as_bytes(), seed)))
    }

    pub fn to_le_bytes(self) -> [u8; 8] {
        self.0.to_le_bytes()
    }

    pub fn from_le_bytes(bytes: [u8; 8]) -> Self {
        Self(u64::from_le_bytes(bytes))
    }
}

/// What determines the owner of an item.
#[derive(Clone, Copy)]
pub(crate) enum RouteBy {
    /// The trace ID. Spans that the function returns `false` for stay on their node.
    Trace(fn(&Span<'_>) -> bool),
    /// The resource of a data point.
    Resource,
    /// A key that the function derives from the resource. Resources without one stay on their node.
    Key(Kind, fn(&ResourceGroup<'_>) -> Option<RoutingKey>),
}

impl RouteBy {
    /// Returns the signal that is routed.
    pub const fn kind(self) -> Kind {
        match self {
            Self::Trace(_) => Kind::Traces,
            Self::Resource => Kind::Metrics,
            Self::Key(kind, _) => kind,
        }
    }

    /// Returns the key of all items of a resource, if they have a common one.
    fn key_of(self, group: &ResourceGroup<'_>) -> Option<RoutingKey> {
        match self {
            Self::Trace(_) => None,
            Self::Resource => Some(RoutingKey::of_resource(&group.resource())),
            Self::Key(_, key_of) => key_of(group),
        }
    }
}

/// The nodes that share a component, as this node sees them. With an empty ring, this node owns everything.
pub(super) struct Routes {
    ring: Ring,
    own_index: Option<usize>,
}

/// The items of a request that one node owns.
#[derive(Clone, Default)]
struct Share {
    request: Vec<u8>,
    items: usize,
}

/// A span with its destination, as an index of the shares, and the index of its scope.
struct RoutedSpan<'a> {
    share: usize,
    scope: usize,
    content: &'a [u8],
}

impl Routes {
    pub fn new(nodes: Vec<Name>, own_name: &str) -> Self {
        let ring = Ring::new(nodes);
        let own_index = ring.nodes().iter().position(|name| &**name == own_name);

        Self { ring, own_index }
    }

    /// Returns the nodes in the ring, sorted by name.
    pub fn nodes(&self) -> &[Name] {
        self.ring.nodes()
    }

    /// Returns whether the ring has any other node.
    pub fn has_peers(&self) -> bool {
        self.nodes().len() > usize::from(self.own_index.is_some())
    }

    /// Returns whether this node is in the ring.
    pub fn includes_self(&self) -> bool {
        self.own_index.is_some()
    }

    /// Returns the owner of a key, unless that is this node.
    pub fn foreign_owner(&self, key: RoutingKey) -> Option<&Name> {
        self.nodes().get(self.share_index(key))
    }

    /// Returns whether another node owns any item of a request.
    pub fn has_foreign_items(&self, route_by: RouteBy, telemetry: &Telemetry) -> bool {
        let is_foreign = |key| self.foreign_owner(key).is_some();

        match route_by {
            RouteBy::Trace(_) => {
                telemetry.spans().any(|span| is_foreign(RoutingKey::of_trace(&span.trace_id())))
            }
            RouteBy::Resource | RouteBy::Key(..) => {
                telemetry.resources().any(|group| route_by.key_of(&group).is_some_and(is_foreign))
            }
        }
    }

    /// Divides a request by owner, where `None` is this node. All shares keep the request's metadata. The
    /// local share gets its receipt, which is acknowledged if there is no such share.
    pub fn split(&self, route_by: RouteBy, part: Part) -> Vec<(Option<&Name>, Part)> {
        // The cluster already assigns each scrape target to one node, and orders its samples at a move.
        let is_scraped = part.origin.as_ref().is_some_and(|origin| origin.target.is_some());
        if is_scraped || !self.has_peers() {
            return vec![(None, part)];
        }

        let telemetry = Telemetry::from_part(route_by.kind(), part.content());
        if matches!(route_by, RouteBy::Key(..)) && !self.has_foreign_items(route_by, &telemetry) {
            return vec![(None, part)];
        }

        let mut shares = vec![Share::default(); self.local_index() + 1];
        for group in telemetry.resources() {
            match route_by {
                RouteBy::Trace(needs_owner) => self.split_spans(&group, needs_owner, &mut shares),
                RouteBy::Resource | RouteBy::Key(..) => self.assign_resource(&group, route_by, &mut shares),
            }
        }

        let Part { origin, receipt, .. } = part;
        let mut parts = Vec::new();
        for (index, Share { request, items }) in shares.into_iter().enumerate() {
            if !request.is_empty() {
                let share = Part { bytes: request.into(), items, origin: origin.clone(), ..Part::default() };
                parts.push((self.nodes().get(index), share));
            }
        }

        match parts.last_mut() {
            Some((None, local)) => local.receipt = receipt,
            _ => receipt.acknowledge(),
        }
        parts
    }

    /// The index of the local share, which follows those of the ring's nodes.
    fn local_index(&self) -> usize {
        self.nodes().len()
    }

    fn share_index(&self, key: RoutingKey) -> usize {
        let foreign = self.ring.owner_index(key.0).filter(|index| Some(*index) != self.own_index);
        foreign.unwrap_or(self.local_index())
    }

    fn assign_resource(&self, group: &ResourceGroup<'_>, route_by: RouteBy, shares: &mut [Share]) {
        let key = route_by.key_of(group);
        let share = &mut shares[key.map_or(self.local_index(), |key| self.share_index(key))];
        RequestWriter::new(&mut share.request).encoded_resource_group(group.content());

        for scope in group.scopes() {
            share.items += if route_by.kind() == Kind::Metrics {
                scope
                    .metrics()
                    .filter_map(|metric| metric.points())
                    .map(|points| points.iter().count())
                    .sum::<usize>()
            } else {
                scope.encoded_items().count()
            };
        }
    }

    /// Copies each span once, and the resource once for each owner.
    fn split_spans(
        &self,
        group: &ResourceGroup<'_>,
        needs_owner: fn(&Span<'_>) -> bool,
        shares: &mut [Share],
    ) {
        let scopes: Vec<ScopeGroup<'_>> = group.scopes().collect();

        let mut spans = Vec::new();
        for (scope, scope_group) in scopes.iter().enumerate() {
            for span in scope_group.spans() {
                let key = needs_owner(&span).then(|| RoutingKey::of_trace(&span.trace_id()));
                let share = key.map_or(self.local_index(), |key| self.share_index(key));
                spans.push(RoutedSpan { share, scope, content: span.content() });
            }
        }
        spans.sort_by_key(|span| span.share);

        for owned in spans.chunk_by(|left, right| left.share == right.share) {
            let share = &mut shares[owned[0].share];
            share.items += owned.len();
            write_spans(&group.resource(), &scopes, owned, &mut share.request);
        }
    }
}

fn write_spans(
    resource: &Resource<'_>,
    scopes: &[ScopeGroup<'_>],
    spans: &[RoutedSpan<'_>],
    out: &mut Vec<u8>,
) {
    // The allowance covers the length prefixes and a typical scope.
    out.reserve(
        resource.content().len() + spans.iter().map(|span| span.content.len() + 4).sum::<usize>() + 128,
    );

    RequestWriter::new(out).resource_group(|group| {
        group.resource(|fields| fields.copy(resource));

        for of_scope in spans.chunk_by(|left, right| left.scope == right.scope) {
            let scope = scopes[of_scope[0].scope].scope();
            group.scope_group(|group| {
                group.scope(|fields| fields.copy(&scope));
                of_scope.iter().for_each(|span| group.encoded_item(span.content));
                group.schema_url(&scope.schema_url());
            });
        }
        group.schema_url(&resource.schema_url());
    });
}
