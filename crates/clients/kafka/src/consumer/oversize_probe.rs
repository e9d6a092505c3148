//! Finds the record batch that makes a broker's responses exceed their size limit.
//!
//! The library closes the connection for such a response, and names only the broker. A client that fetches
//! one partition shows whether the batch is there.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};

use super::limits::Limits;
use super::{CHECK_INTERVAL, ConsumerConfig};
use crate::client::{Client, Context, Event, NativeConsumer};
use crate::error::Error;
use crate::topics::{TopicPartition, partition_list};

/// The timeout of each step. The consumer forwards no records meanwhile.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Fetches the first record at or after `position`. Returns its offset if its batch is too large to receive.
pub(super) fn find_oversized(
    config: &ConsumerConfig,
    id: &TopicPartition,
    position: Option<i64>,
) -> Result<Option<i64>, Error> {
    // The client does not join the group, and must not fetch past the first batch on its own.
    let limits = Limits::new(0, memory::budget().limit());
    let mut properties = config.properties("range", &limits)?;
    properties.remove("group.instance.id").remove("client.rack");
    properties.set("queued.min.messages", "1").set("fetch.min.bytes", "1").set("fetch.wait.max.ms", "0");

    let (sender, events) = mpsc::channel();
    let context = Context::new(&config.connection).with_events(sender);
    let client = Client::<NativeConsumer>::new(&config.connection, properties, context)?.native;

    // With OAUTHBEARER, the client connects only after a poll has provided a token.
    drop(client.poll(CHECK_INTERVAL));
    let (start, _) = client.fetch_watermarks(&id.topic, id.partition, TIMEOUT)?;
    let offset = position.unwrap_or(start).max(start);
    client.assign(&partition_list([(id, Offset::Offset(offset))])?)?;

    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if let Some(
            Ok(_) | Err(KafkaError::PartitionEOF(_) | KafkaError::MessageConsumption(Code::BadCompression)),
        ) = client.poll(CHECK_INTERVAL)
        {
            return Ok(None);
        }
        if events.try_iter().any(|event| matches!(event, Event::OversizedResponse(_))) {
            return Ok(Some(offset));
        }
    }
    Err(Code::OperationTimedOut.into())
}
