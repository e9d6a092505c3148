//! Cluster membership: the records that nodes publish, and the table that combines them with local
//! observations. Streams, gossip, joining and ownership are in other modules.

mod backlogs;
mod lagging;
mod record;
mod side;
pub(crate) mod table;

pub use backlogs::{Backlogs, QueueId};
pub(crate) use lagging::LaggingNodes;
pub(crate) use record::{Identity, Phase, Record};
pub use record::{MAX_NAME_BYTES, State};
pub(crate) use side::Side;
