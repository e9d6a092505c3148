//! Lists of strings in a single allocation. Lists of label names are interned process-wide, because the pods
//! of one template share the same forty or so names.

use std::sync::Arc;

/// An immutable list of strings. Body size limits keep it far below the 4 GiB that it can address.
///
/// Every discovered target has several lists, so the offsets share the allocation of the text. The content is
/// the width of an offset, the offset of each string and of the end, and the strings. Offsets are written in
/// base 128, which keeps the content valid UTF-8. An empty list has no content.
#[derive(Debug, Default, PartialEq, Eq, Hash)]
pub struct StringList(Box<str>);

const DIGIT_BITS: usize = 7;
/// The number of digits of an offset in a list below 16 KiB.
const NARROW: usize = 2;
/// The number of digits of an offset in a larger list.
const WIDE: usize = 5;

impl StringList {
    /// Copies the strings into a list.
    pub fn new<'a>(texts: impl Iterator<Item = &'a str> + Clone) -> Self {
        let (count, text_len) =
            texts.clone().fold((0, 0), |(count, len), text| (count + 1, len + text.len()));
        if count == 0 {
            return Self::default();
        }

        let header_len = |width: usize| 1 + width * (count + 1);
        let width = if header_len(NARROW) + text_len < 1 << (NARROW * DIGIT_BITS) { NARROW } else { WIDE };
        let mut content = String::with_capacity(header_len(width) + text_len);
        content.push(char::from(width as u8));

        let mut offset = header_len(width);
        for len in texts.clone().map(str::len).chain([0]) {
            content.extend((0..width).map(|digit| char::from((offset >> (digit * DIGIT_BITS)) as u8 & 0x7f)));
            offset += len;
        }
        content.extend(texts);
        Self(content.into())
    }

    #[inline]
    fn is_narrow(&self) -> bool {
        self.0.as_bytes().first() == Some(&(NARROW as u8))
    }

    #[inline]
    fn offset<const WIDTH: usize>(&self, index: usize) -> usize {
        let digits = &self.0.as_bytes()[1 + WIDTH * index..][..WIDTH];
        digits.iter().rev().fold(0, |offset, digit| offset << DIGIT_BITS | usize::from(*digit))
    }

    /// Returns the string at `index`, which must be below [`Self::len`].
    #[inline]
    pub fn get(&self, index: usize) -> &str {
        if self.is_narrow() {
            &self.0[self.offset::<NARROW>(index)..self.offset::<NARROW>(index + 1)]
        } else {
            self.get_wide(index)
        }
    }

    #[cold]
    fn get_wide(&self, index: usize) -> &str {
        &self.0[self.offset::<WIDE>(index)..self.offset::<WIDE>(index + 1)]
    }

    /// Iterates over the strings.
    pub fn iter(&self) -> impl Iterator<Item = &str> + Clone {
        (0..self.len()).map(|index| self.get(index))
    }

    /// Returns the number of strings.
    pub fn len(&self) -> usize {
        if self.is_empty() {
            0
        } else if self.is_narrow() {
            self.offset::<NARROW>(0) / NARROW - 1
        } else {
            self.offset::<WIDE>(0) / WIDE - 1
        }
    }

    /// Returns whether there are no strings.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Binary-searches a sorted list. The error is the insertion index.
    pub(super) fn position(&self, text: &str) -> Result<usize, usize> {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            match self.get(middle).cmp(text) {
                std::cmp::Ordering::Less => low = middle + 1,
                std::cmp::Ordering::Greater => high = middle,
                std::cmp::Ordering::Equal => return Ok(middle),
            }
        }
        Err(low)
    }

    /// Interns the list. The shared copy lives as long as it is in use.
    pub(super) fn intern(self) -> Arc<Self> {
        crate::intern(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(texts: &[&str]) -> StringList {
        StringList::new(texts.iter().copied())
    }

    #[test]
    fn list_supports_iteration_and_binary_search() {
        let texts = list(&["a", "", "ö", "zz"]);
        assert_eq!(texts.iter().collect::<Vec<_>>(), ["a", "", "ö", "zz"]);
        let sorted = list(&["a", "c", "ö"]);
        assert_eq!(
            ["a", "b", "ö", "x", ""].map(|text| sorted.position(text)),
            [Ok(0), Err(1), Ok(2), Err(2), Err(0)]
        );
    }

    #[test]
    fn list_of_any_size_keeps_its_strings() {
        for len in (16_360..16_390).chain([0, 127, 128, 3 << 20]) {
            let texts = ["ö", &"x".repeat(len), ""];
            assert!(list(&texts).iter().eq(texts), "{len}");
        }
        assert_eq!(list(&[]).len(), 0);
    }

    #[test]
    fn equal_lists_are_interned_once() {
        let item = list(&["shared", "list"]).intern();
        assert!(Arc::ptr_eq(&item, &list(&["shared", "list"]).intern()));
        assert_ne!(item, list(&["share", "dlist"]).intern());
    }
}
