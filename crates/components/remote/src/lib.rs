//! The `remote.*` components, which read values from external systems. Each component is one module and one
//! entry in [`COMPONENTS`].

pub mod http;
pub mod kubernetes;
pub mod s3;
pub mod teams;
pub mod vault;

use ::kubernetes::object::{ConfigMap, Secret};
use component::remote::RemoteComponent;
use component::{Registration, Replicas};
use kubernetes::ObjectReader;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};

/// The characters to percent-encode in URL paths. AWS signatures require all but `/` and the unreserved
/// characters to be encoded.
const PATH_ENCODE_SET: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<RemoteComponent<http::Http>>(Replicas::Local),
    Registration::of::<RemoteComponent<ObjectReader<ConfigMap>>>(Replicas::Local),
    Registration::of::<RemoteComponent<ObjectReader<Secret>>>(Replicas::Local),
    Registration::of::<teams::Teams>(Replicas::Local),
    Registration::of::<RemoteComponent<s3::S3>>(Replicas::Local),
    Registration::of::<RemoteComponent<vault::Vault>>(Replicas::Local),
];
