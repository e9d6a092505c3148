//! The collector's internal data model: label sets, layouts (the immutable list of a target's series) and
//! batches (a column of values over a layout).
//!
//! The crate does no I/O and depends on neither a clock nor the configuration. Parsing is in `exposition`,
//! and sending is in `delivery`.

mod batch;
mod chunk;
mod details;
pub mod duration;
mod equal;
pub mod flow;
mod histogram;
mod item;
mod json;
pub mod labels;
mod layout;
pub mod logs;
mod metadata;
pub mod profiles;
pub mod re2;
mod receipt;
pub mod relabel;
mod short;
pub mod stale;
mod throttle;
pub mod transform;

pub use batch::Batch;
pub use chunk::{Chunk, ChunkBuilder, Full, MAX_CHUNK_SERIES, SeriesRef};
pub use details::{Details, Exemplar};
pub use histogram::{
    BucketLimit, CUSTOM_BUCKETS_SCHEMA, Counts, EXPONENTIAL_SCHEMAS, Histogram, InvalidHistogram, ResetHint,
    Span, max_schema,
};
pub use item::{Content, Item, ItemRef};
pub use json::mended_json;
pub use labels::{Labels, LabelsBuilder};
pub use layout::{Layout, LayoutBuilder, Repeated};
pub use metadata::{Metadata, MetricType};
pub use receipt::{Receipt, Rejection};
pub use short::Short;
pub use throttle::{Pause, Throttle};
