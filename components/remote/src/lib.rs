//! The `remote.*` components, which read values from external systems. Each component is one module and one
//! entry in [`COMPONENTS`].

pub mod http;
pub mod kubernetes;
pub mod s3;
pub mod vault;

use ::kubernetes::object::{ConfigMap, Secret};
use component::Registration;
use component::remote::Reader;
use kubernetes::Held;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};

/// The characters to percent-encode in URL paths. AWS signatures require all but `/` and the unreserved
/// characters to be encoded.
const IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<Reader<http::Http>>(),
    Registration::of::<Reader<Held<ConfigMap>>>(),
    Registration::of::<Reader<Held<Secret>>>(),
    Registration::of::<Reader<s3::S3>>(),
    Registration::of::<Reader<vault::Vault>>(),
];
