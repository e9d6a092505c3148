//! A map keyed by position number. Numbers are sequential, so adjacent slots share an allocation. A hash
//! table or a plain tree would take twice the memory for each of thousands of files.

use std::collections::BTreeMap;

/// The number of slots per allocation. One live slot keeps its whole group allocated.
const GROUP_SIZE: usize = 8;

/// The number of a stored position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Slot(pub(crate) u32);

impl Slot {
    pub(crate) const FIRST: Self = Self(0);

    /// Returns the first slot of the group, and the index within it.
    fn locate(self) -> (u32, usize) {
        let offset = self.0 % GROUP_SIZE as u32;
        (self.0 - offset, offset as usize)
    }
}

/// A compact map from slots to values.
pub(crate) struct Slots<T>(BTreeMap<u32, Box<[Option<T>; GROUP_SIZE]>>);

impl<T> Slots<T> {
    pub fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub fn get(&self, slot: Slot) -> Option<&T> {
        let (first, offset) = slot.locate();
        self.0.get(&first)?[offset].as_ref()
    }

    pub fn get_mut(&mut self, slot: Slot) -> Option<&mut T> {
        let (first, offset) = slot.locate();
        self.0.get_mut(&first)?[offset].as_mut()
    }

    pub fn insert(&mut self, slot: Slot, value: T) {
        let (first, offset) = slot.locate();
        self.0.entry(first).or_default()[offset] = Some(value);
    }

    pub fn remove(&mut self, slot: Slot) -> Option<T> {
        let (first, offset) = slot.locate();
        let group = self.0.get_mut(&first)?;
        let value = group[offset].take();
        if group.iter().all(Option::is_none) {
            self.0.remove(&first);
        }
        value
    }

    /// From the oldest to the newest.
    pub fn iter(&self) -> impl Iterator<Item = (Slot, &T)> {
        let entries = self.0.iter().flat_map(|(first, group)| (*first..=u32::MAX).zip(group.iter()));
        entries.filter_map(|(number, value)| Some((Slot(number), value.as_ref()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn behaves_like_a_map_and_frees_empty_groups(steps: Vec<(u8, Option<u8>)>) {
            let (mut slots, mut map) = (Slots::new(), BTreeMap::new());
            for (number, value) in steps {
                let slot = Slot(u32::from(number % 40));
                prop_assert_eq!(slots.get(slot), map.get(&slot));
                if let Some(value) = value {
                    slots.insert(slot, value);
                    map.insert(slot, value);
                } else {
                    prop_assert_eq!(slots.remove(slot), map.remove(&slot));
                }
            }
            prop_assert!(slots.iter().eq(map.iter().map(|(slot, value)| (*slot, value))));
            map.keys().for_each(|slot| _ = slots.remove(*slot));
            prop_assert!(slots.0.is_empty());
        }
    }
}
