//! The collector's internal data model: label sets, layouts (the immutable list of a target's series) and
//! batches (a column of values over a layout).
//!
//! The crate does no I/O and depends on neither a clock nor the configuration. Parsing is in `exposition`,
//! and sending is in `delivery`.

mod batch;
mod chunk;
mod details;
pub mod duplicates;
pub mod duration;
pub mod flow;
mod histogram;
mod intern;
mod item;
mod json;
pub mod key_index;
pub mod labels;
mod layout;
pub mod logs;
mod match_operator;
mod metadata;
pub mod profiles;
pub mod re2;
mod receipt;
pub mod relabel;
pub mod source_state;
pub mod stale;
mod throttle;
pub mod transform;
mod truncated;

pub use batch::{Batch, ScrapedTarget, Slot, SlotPart};
pub use chunk::{Chunk, ChunkBuilder, ChunkFull, MAX_CHUNK_SERIES, RowSet, SeriesRef, Symbol};
pub use details::{Details, Exemplar};
pub use histogram::{
    BucketLimitError, CUSTOM_BUCKETS_SCHEMA, Counts, EXPONENTIAL_SCHEMAS, Histogram, InvalidHistogram,
    ResetHint, Span, max_schema,
};
pub use intern::intern;
pub use item::{Content, Item, ItemRef};
pub use json::repair_json;
pub use labels::{Labels, LabelsBuilder, LabelsList, LazyLabels, ListCache};
pub use layout::{DuplicateRows, Layout, LayoutBuilder, RowFinder};
pub use match_operator::MatchOperator;
pub use metadata::{Metadata, MetricType};
pub use receipt::{DropCause, Receipt, SharedReceipts};
pub use throttle::{PauseGuard, Throttle};
pub use truncated::Truncated;
