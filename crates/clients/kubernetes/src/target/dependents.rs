//! Finds the objects whose targets depend on another object, such as the endpoints that list a pod.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use key_map::PackedSet;

use crate::object::Object;

/// Identifies an object that need not exist. A collision of the hash only causes a needless check.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Dependency(u64);

impl Dependency {
    pub fn on<O: Object>(key: &str) -> Self {
        Self(BuildHasherDefault::<DefaultHasher>::new().hash_one((O::RESOURCE.plural, key)))
    }
}

/// The keys of the objects that have each dependency.
#[derive(Default)]
pub(super) struct Dependents(PackedSet<(Dependency, Arc<str>)>);

impl Dependents {
    pub fn insert(&mut self, key: &Arc<str>, dependencies: Vec<Dependency>) {
        self.0.extend(dependencies.into_iter().map(|dependency| (dependency, key.clone())));
    }

    pub fn remove(&mut self, key: &Arc<str>, dependencies: Vec<Dependency>) {
        for dependency in dependencies {
            self.0.remove(&(dependency, key.clone()));
        }
    }

    pub fn of(&self, dependency: Dependency) -> impl Iterator<Item = Arc<str>> {
        let entries = self.0.range((dependency, Arc::default())..);
        entries.take_while(move |(other, _)| *other == dependency).map(|(_, key)| key.clone())
    }
}
