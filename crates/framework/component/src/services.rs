//! Shared services that the application provides to components, such as the cluster or the address of its
//! HTTP server. Services are looked up by type, so this crate does not depend on them.

use std::any::{Any, TypeId};
use std::collections::HashMap;
use std::sync::Arc;

/// A map of services, keyed by type.
#[derive(Clone, Default)]
pub struct Services(Arc<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>);

impl Services {
    /// Adds a service, replacing any existing service of the same type.
    #[must_use]
    pub fn with<T: Any + Send + Sync>(self, service: T) -> Self {
        let mut services = (*self.0).clone();
        services.insert(TypeId::of::<T>(), Arc::new(service));
        Self(Arc::new(services))
    }

    /// Returns the service of type `T`, if there is one.
    #[must_use]
    pub fn get<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        self.0.get(&TypeId::of::<T>())?.clone().downcast().ok()
    }
}

impl std::fmt::Debug for Services {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Services({})", self.0.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_are_looked_up_and_replaced_by_type() {
        let services = Services::default().with(1_u8).with("text").with(2_u8);
        assert_eq!(services.get::<u8>().as_deref(), Some(&2));
        assert_eq!(services.get::<&str>().as_deref(), Some(&"text"));
        assert!(services.get::<u16>().is_none());
    }
}
