//! Type-erased sets of objects, so that the code that stores and watches them is compiled once for all kinds.
//! Only this module erases and restores the types.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;

use key_map::PackedMap;

use crate::object::{Object, Parser, Resource};

/// An object of any kind.
pub(crate) type ErasedObject = Arc<dyn Any + Send + Sync>;
/// Objects by key.
pub(crate) type ObjectMap = PackedMap<Arc<str>, ErasedObject>;

/// The operations that a watch needs for a kind of object.
#[derive(Clone, Copy)]
pub(crate) struct Kind {
    pub resource: Resource,
    pub parse: Parser<ParsedObject>,
    pub is_same: fn(&ErasedObject, &ErasedObject) -> bool,
}

/// An object that was read.
pub(crate) struct ParsedObject {
    pub key: Arc<str>,
    pub version: Box<str>,
    pub object: ErasedObject,
}

impl Kind {
    pub fn of<O: Object>() -> Self {
        let parse = |json: &str| {
            O::from_json(json).map(|object| ParsedObject {
                key: object.meta().key().clone(),
                version: object.meta().version().into(),
                object: Arc::new(object),
            })
        };
        let is_same =
            |left: &ErasedObject, right: &ErasedObject| left.downcast_ref::<O>() == right.downcast_ref::<O>();
        Self { resource: O::RESOURCE, parse, is_same }
    }
}

/// The objects of a query, in key order.
#[derive(Debug)]
pub struct Objects<O> {
    map: Arc<ObjectMap>,
    kind: PhantomData<fn() -> O>,
}

impl<O> Clone for Objects<O> {
    fn clone(&self) -> Self {
        Self { map: self.map.clone(), kind: PhantomData }
    }
}

impl<O: Object> Objects<O> {
    pub(crate) fn new(map: Arc<ObjectMap>) -> Self {
        Self { map, kind: PhantomData }
    }

    /// The object of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<Arc<O>> {
        self.map.get(key)?.clone().downcast().ok()
    }

    /// Returns whether an object with this key exists.
    #[must_use]
    pub fn contains_key(&self, key: &str) -> bool {
        self.map.contains_key(key)
    }

    /// Iterates over the keys and objects.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Arc<O>)> {
        self.entries().map(|(key, object)| (&**key, object))
    }

    /// Like [`Self::iter`], with keys that other maps can share.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&Arc<str>, Arc<O>)> {
        self.map.iter().filter_map(|(key, object)| Some((key, object.clone().downcast().ok()?)))
    }

    /// Iterates over the objects.
    pub fn values(&self) -> impl Iterator<Item = Arc<O>> {
        self.iter().map(|(_, object)| object)
    }
}
