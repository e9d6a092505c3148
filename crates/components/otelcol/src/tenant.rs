//! Keeps tenants apart in components that combine items.
//!
//! A tenant is the part of a request's metadata that the exporters downstream forward. Without such an
//! exporter, all data has the same tenant, because the receivers could not distinguish its series.

use std::sync::Arc;

use component::Fanout;
use hashbrown::HashMap;
use model::Receipt;
use model::flow::{Consume as _, Downstream as _, TenantKey};
use otlp::{Kind, Origin, Otlp, Part, Telemetry};
use parking_lot::Mutex;

/// The forwarded metadata of a request. The default is the tenant of requests that have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Tenant(Option<Arc<Origin>>);

impl Tenant {
    fn of(origin: &Origin, keys: &[TenantKey]) -> Self {
        let mut forwarded = Origin::default();
        for key in keys {
            match key {
                TenantKey::Header(name) => {
                    forwarded.headers.extend(origin.header(name).map(|value| (name.clone(), value.into())));
                }
                TenantKey::Attribute(name) => {
                    let attributes = origin.attributes.iter().filter(|(other, _)| other == name);
                    forwarded.attributes.extend(attributes.cloned());
                }
            }
        }

        Self((forwarded != Origin::default()).then(|| Arc::new(forwarded)))
    }

    /// Returns the metadata that identifies the tenant.
    pub fn origin(&self) -> Option<&Arc<Origin>> {
        self.0.as_ref()
    }

    /// Returns the estimated heap memory, which state that holds the tenant must include.
    pub fn heap_bytes(&self) -> usize {
        let Some(origin) = &self.0 else { return 0 };
        let pairs = origin.headers.iter().chain(&origin.attributes);

        size_of::<Origin>() + pairs.map(|pair| size_of_val(pair) + pair.0.len() + pair.1.len()).sum::<usize>()
    }

    /// Wraps a valid export request with this many items as data of the tenant.
    pub fn part(&self, request: impl Into<bytes::Bytes>, items: usize) -> Part {
        Part { bytes: request.into(), items, origin: self.0.clone(), ..Part::default() }
    }

    /// Forwards an export request that is derived from the input of `receipt`. If it has no items, the input
    /// is acknowledged.
    pub fn forward_derived(
        &self,
        kind: Kind,
        request: Vec<u8>,
        items: usize,
        receipt: Receipt,
        next: &Fanout<Otlp>,
    ) {
        if items == 0 {
            return receipt.acknowledge();
        }
        next.consume(Telemetry::from_part(kind, Part { receipt, ..self.part(request, items) }));
    }
}

/// Groups the entries of a component's state by their tenant.
pub(crate) fn group<'a, T>(
    entries: impl IntoIterator<Item = (&'a Tenant, T)>,
) -> HashMap<&'a Tenant, Vec<T>> {
    let mut groups: HashMap<&Tenant, Vec<T>> = HashMap::new();
    for (tenant, entry) in entries {
        groups.entry(tenant).or_default().push(entry);
    }
    groups
}

/// Joins the parts of each tenant, which [`Tenant::part`] has made. Queues account for the bytes of a part,
/// but a small one takes several times as much memory.
pub(crate) fn concatenate(telemetry: Telemetry) -> Telemetry {
    let tenants = Vec::from_iter(telemetry.parts().iter().map(|part| Tenant(part.origin.clone())));

    let mut joined = Telemetry::empty(telemetry.kind());
    for (tenant, parts) in group(tenants.iter().zip(telemetry.parts())) {
        let request = Vec::from_iter(parts.iter().map(|part| &part.bytes[..])).concat();
        joined.push(tenant.part(request, parts.iter().map(|part| part.items).sum()));
    }
    joined
}

/// The request metadata that the exporters behind a component forward.
///
/// A key is never removed, because an exporter that is being reloaded reports none.
#[derive(Default)]
pub(crate) struct TenantKeys(Mutex<Vec<TenantKey>>);

impl TenantKeys {
    /// Divides telemetry by tenant, in order within each. `output` is the signal that `next` receives.
    pub fn split(&self, telemetry: Telemetry, output: Kind, next: &Fanout<Otlp>) -> Vec<(Tenant, Telemetry)> {
        let keys = self.refresh(output, next);
        if keys.is_empty() {
            return vec![(Tenant::default(), telemetry)];
        }

        let kind = telemetry.kind();
        let mut groups: Vec<(Tenant, Telemetry)> = Vec::new();
        for part in telemetry.into_parts() {
            let tenant = part.origin.as_ref().map(|origin| Tenant::of(origin, &keys)).unwrap_or_default();
            match groups.iter_mut().find(|(other, _)| *other == tenant) {
                Some((_, group)) => group.push(part),
                None => groups.push((tenant, Telemetry::from_part(kind, part))),
            }
        }
        groups
    }

    /// Returns a function that finds the tenant in metadata that another node has sent.
    pub fn resolver(&self, output: Kind, next: &Fanout<Otlp>) -> impl Fn(Option<&Origin>) -> Tenant + use<> {
        let keys = self.refresh(output, next);
        move |origin| origin.map(|origin| Tenant::of(origin, &keys)).unwrap_or_default()
    }

    /// Returns the tenant according to the keys that have been reported so far.
    pub fn tenant_of(&self, origin: &Origin) -> Tenant {
        Tenant::of(origin, &self.0.lock())
    }

    /// Adds the keys that the endpoints behind `next` report now, and returns all keys.
    pub fn refresh(&self, output: Kind, next: &Fanout<Otlp>) -> Vec<TenantKey> {
        let mut reported = Vec::new();
        next.for_each_metadata_policy(output, |policy| reported.extend_from_slice(policy.tenant_keys()));

        let mut keys = self.0.lock();
        for key in reported {
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        keys.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(headers: &[(&str, &str)], attributes: &[(&str, &str)]) -> Origin {
        let owned =
            |pairs: &[(&str, &str)]| pairs.iter().map(|&(name, value)| (name.into(), value.into())).collect();
        Origin { headers: owned(headers), attributes: owned(attributes), ..Origin::default() }
    }

    #[test]
    fn only_forwarded_metadata_distinguishes_tenants() {
        let keys = [TenantKey::Header("X-Scope-OrgID".into()), TenantKey::Attribute("username".into())];
        let tenant = |headers, attributes| Tenant::of(&origin(headers, attributes), &keys);

        let north = tenant(&[("x-scope-orgid", "north"), ("user-agent", "go")], &[]);
        assert_eq!(north, tenant(&[("user-agent", "java"), ("x-scope-orgid", "north")], &[("raw", "1")]));
        assert_ne!(north, tenant(&[("x-scope-orgid", "south")], &[]));
        assert_ne!(north, tenant(&[("x-scope-orgid", "north")], &[("username", "ada")]));
        assert_eq!(tenant(&[("user-agent", "go")], &[]), Tenant::default());
    }
}
