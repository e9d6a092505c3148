//! Profiles in a pipeline: the received bytes, which are never parsed, and the labels that identify them.

use std::sync::Arc;

use bytes::Bytes;

use crate::flow::{Items, Owned, Signal};
use crate::{Content, ItemRef, Labels, Receipt};

/// A profile. A clone shares its bytes.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    /// The time of receipt, in milliseconds since the epoch.
    pub time: i64,
    /// The profile's labels. `__name__` is the profile type. Other labels that start with `__` are not sent,
    /// except for `__delta__`.
    pub labels: Labels,
    /// The profile's ID; empty if it has none.
    pub id: Box<str>,
    /// The profile data, in pprof format unless `upload` specifies another.
    pub body: Bytes,
    /// The request details for forwarding, if an SDK sent the profile to `/ingest`.
    pub upload: Option<Arc<Upload>>,
    /// The receipt, which the component that stores or filters the profile acknowledges.
    pub receipt: Receipt,
}

/// The details of an SDK's upload, other than its labels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Upload {
    /// The request's query without `name`, which the labels replace.
    pub query: Box<str>,
    /// The format of the body.
    pub content_type: Box<str>,
}

/// The profiles signal.
pub enum Profiles {}

impl Signal for Profiles {
    const RECEIVER: &'static str = "ProfilesReceiver";
    const ITEMS: Items = Items::Profiles;
    const FANOUT_METRICS: [&'static str; 3] =
        ["pyroscope_fanout_latency", "pyroscope_forwarded_entries_total", "collector_refused_profiles_total"];
    type Data<'a> = Profile;
    type Kind = ();

    fn kind(_: &Profile) {}

    fn count(_: &Profile) -> usize {
        1
    }

    fn items<'a, 'b: 'a>(profile: &'a Profile) -> impl Iterator<Item = ItemRef<'a>> {
        let size = Content::Text(format!("{} bytes", profile.body.len()).into());
        std::iter::once(ItemRef::new(profile.time, profile.labels.iter(), &[], size))
    }

    fn receipts<'a, 'b: 'a>(profile: &'a Profile) -> impl Iterator<Item = &'a Receipt> {
        std::iter::once(&profile.receipt)
    }

    fn take_receipt(profile: &mut Profile) -> Receipt {
        std::mem::take(&mut profile.receipt)
    }
}

impl Owned for Profiles {
    const KINDS: &'static [()] = &[()];
    type OwnedData = Profile;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_item_has_labels_and_size() {
        let labels = [("__name__", "memory"), ("service_name", "web")].into_iter().collect();
        let body = Bytes::from_static(b"\x1f\x8b");
        let profile = Profile { time: 5, labels, body, ..Profile::default() };
        let items: Vec<_> = Profiles::items(&profile).map(|item| item.to_item()).collect();
        assert_eq!((items.len(), items[0].time, items[0].labels.len()), (1, 5, 2));
        assert_eq!(items[0].text, "2 bytes");
    }
}
