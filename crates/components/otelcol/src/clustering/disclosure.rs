//! Keeps the credentials in request metadata off connections that are not encrypted: those of a cluster
//! without a key or TLS.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use component::Fanout;
use model::flow::Downstream as _;
use otlp::{Kind, Origin, Otlp, Part};

use crate::tenant::TenantKeys;

/// Decides which request metadata may be sent to other nodes.
pub(super) struct Disclosure {
    is_encrypted: bool,
    tenant_keys: TenantKeys,
    /// Stays set, because buffered data keeps the credentials after an exporter has stopped forwarding them.
    has_credentials: AtomicBool,
}

impl Disclosure {
    pub fn new(is_encrypted: bool) -> Self {
        Self { is_encrypted, tenant_keys: TenantKeys::default(), has_credentials: false.into() }
    }

    /// Reads which metadata the exporters behind `next` forward. `output` is the signal that they receive.
    pub fn refresh(&self, output: Kind, next: &Fanout<Otlp>) {
        next.for_each_metadata_policy(output, |policy| {
            self.has_credentials.fetch_or(policy.may_forward_credentials(), Relaxed);
        });
        self.tenant_keys.refresh(output, next);
    }

    /// Returns whether all data must stay on this node, because its owner could not export it without
    /// credentials.
    pub fn forbids_forwarding(&self) -> bool {
        self.has_credentials.load(Relaxed) && !self.is_encrypted
    }

    /// Removes all metadata but the tenant and the client's address, unless the connections are encrypted.
    pub fn restrict(&self, part: Part) -> Part {
        let has_metadata = |origin: &&Origin| !(origin.headers.is_empty() && origin.attributes.is_empty());
        let Some(origin) = part.origin.as_deref().filter(|origin| !self.is_encrypted && has_metadata(origin))
        else {
            return part;
        };

        let tenant = self.tenant_keys.tenant_of(origin);
        let forwarded = tenant.origin().map(|forwarded| Origin::clone(forwarded)).unwrap_or_default();
        let origin = Origin { peer: origin.peer, grpc_port: origin.grpc_port, ..forwarded };

        Part { origin: Some(Arc::new(origin)), ..part }
    }
}
