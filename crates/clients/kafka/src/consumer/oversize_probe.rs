//! Finds and fetches the record batch that makes a broker's responses exceed their size limit.
//!
//! The library closes the connection for such a response, and names only the broker. A client that fetches
//! one partition shows whether the batch is there, and can receive it within a reservation.

use std::ops::Range;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use memory::Exhausted;
use rdkafka::Offset;
use rdkafka::consumer::Consumer as _;
use rdkafka::error::RDKafkaErrorCode as Code;

use super::limits::Limits;
use super::{CHECK_INTERVAL, ConsumerConfig};
use crate::client::{Client, Context, Event, NativeConsumer};
use crate::error::Error;
use crate::native::{FetchQueue, Queued};
use crate::topics::{TopicPartition, partition_list};

/// The timeout of the query for the partition's start. The consumer forwards no records meanwhile.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of the fetch, which is that of the consumer's own requests.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The time to take the first response and to close the client, before the library would fetch again.
const REFETCH_DELAY: Duration = Duration::from_millis(500);

/// A planned probe of a partition.
#[derive(Clone, Copy)]
pub(super) struct Probe {
    pub(super) due: Instant,
    /// The largest response to accept.
    pub(super) response_bytes: usize,
}

/// The result of a probe.
pub(super) enum Probed {
    Fetched(ProbedRecords),
    /// The response for the record at this offset is larger than the probe has accepted.
    TooLarge {
        offset: i64,
        response_bytes: usize,
    },
    /// The memory budget is exhausted. A later attempt may succeed.
    OutOfMemory(Exhausted),
    /// The partition has nothing that the consumer cannot handle itself.
    Nothing,
}

/// The content of a response.
pub(super) struct ProbedRecords {
    /// The records and batches, in order.
    pub(super) entries: Vec<Queued>,
    /// From the requested offset to the end of the last entry.
    pub(super) offsets: Range<i64>,
}

impl Probe {
    /// Fetches the first batch at or after `position`.
    pub(super) fn run(
        self,
        config: &ConsumerConfig,
        id: &TopicPartition,
        position: Option<i64>,
    ) -> Result<Probed, Error> {
        // The response exists twice while it is copied.
        let budget = memory::budget();
        let _reservation = match budget.reserve((2 * self.response_bytes).min(budget.max_reservation())) {
            Ok(reservation) => reservation,
            Err(error) => return Ok(Probed::OutOfMemory(error)),
        };

        let probed = self.fetch(config, id, position)?;

        // The copy outlives the reservation, and must count against the probes of other consumers.
        if let Probed::Fetched(records) = &probed {
            budget.anticipate(records.entries.iter().map(Queued::size).sum());
        }
        Ok(probed)
    }

    fn fetch(
        self,
        config: &ConsumerConfig,
        id: &TopicPartition,
        position: Option<i64>,
    ) -> Result<Probed, Error> {
        let (client, events) = self.create_client(config)?;
        let mut queue = FetchQueue::new(Arc::clone(&client));

        // With OAUTHBEARER, the client connects only after a poll has provided a token.
        drop(client.poll(CHECK_INTERVAL));
        let (start, _) = client.fetch_watermarks(&id.topic, id.partition, QUERY_TIMEOUT)?;
        let offset = position.unwrap_or(start).max(start);

        queue.attach(id)?;
        client.assign(&partition_list([(id, Offset::Offset(offset))])?)?;

        let deadline = Instant::now() + FETCH_TIMEOUT;
        while Instant::now() < deadline {
            drop(client.poll(CHECK_INTERVAL));

            if let Some(probed) = take_response(&mut queue, offset)? {
                return Ok(probed);
            }
            for event in events.try_iter() {
                if let Event::OversizedResponse(response) = event {
                    return Ok(Probed::TooLarge { offset, response_bytes: response.bytes });
                }
            }
        }
        Err(Code::OperationTimedOut.into())
    }

    /// The client does not join the group, and must not fetch past the first batch on its own.
    fn create_client(
        self,
        config: &ConsumerConfig,
    ) -> Result<(Arc<NativeConsumer>, mpsc::Receiver<Event>), Error> {
        let mut properties = config.properties("range", &Limits::new(0, memory::budget().limit()))?;
        properties
            .remove("group.instance.id")
            .remove("client.rack")
            .set("queued.min.messages", "1")
            .set("fetch.queue.backoff.ms", REFETCH_DELAY.as_millis().to_string())
            .set("fetch.min.bytes", "1")
            .set("fetch.wait.max.ms", "0")
            .set("receive.message.max.bytes", self.response_bytes.to_string());

        let (sender, events) = mpsc::channel();
        let context = Context::new(&config.connection).with_events(sender);
        let client = Client::<NativeConsumer>::new(&config.connection, properties, context)?;
        Ok((client.native, events))
    }
}

/// Empties the queue, to which the library adds a whole response at once. Returns `None` if it was empty.
fn take_response(queue: &mut FetchQueue, offset: i64) -> Result<Option<Probed>, Error> {
    let mut records = ProbedRecords { entries: Vec::new(), offsets: offset..offset };

    while let Some((_, queued, _)) = queue.pop(Duration::ZERO) {
        records.offsets.end = match &queued {
            Queued::Record(record) => record.offset + 1,
            Queued::Batch(batch) => batch.end_offset(),
            _ if !records.entries.is_empty() => break,
            Queued::Failed(error) => return Err(error.clone()),
            Queued::End(_) | Queued::Blocked(_) => return Ok(Some(Probed::Nothing)),
        };
        records.entries.push(queued);
    }
    Ok((!records.entries.is_empty()).then_some(Probed::Fetched(records)))
}
