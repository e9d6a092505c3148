//! The life of one client: its subscription, its events, backpressure and health.

use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use rdkafka::consumer::Consumer as _;
use rdkafka::error::KafkaError;
use rdkafka::{Statistics, TopicPartitionList};

use super::assignment::Assignment;
use super::first_start::FirstStart;
use super::limits::Limits;
use super::listing::{Detail, Listing};
use super::{CHECK_INTERVAL, Consumer, Health, Record};
use crate::client::{Client, Context, Event, NativeConsumer};
use crate::error::{Error, ErrorKind};
use crate::native::{self, AnyClient, MemoryCharge};

/// The interval at which events, acknowledgements and health are handled.
const TICK: Duration = Duration::from_millis(50);
/// The events that are handled in one tick. The library does not show whether more are waiting.
const EVENTS_PER_TICK: usize = 16;
/// The longest interval between listings of the topics, and between checks of the certificate files.
const LISTING_INTERVAL: Duration = Duration::from_secs(30);
/// The same interval while no topic matches or the last listing failed.
const LISTING_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before lost batches are read again, and the shortest pause that is reported.
const PAUSE: Duration = Duration::from_millis(500);
/// A consumer that has been joining its group for this long, in addition to the session timeout, is
/// unhealthy.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// The state of the periodic listing, which has its own thread so that a slow broker does not delay records.
enum Lister {
    WaitingUntil(Instant),
    Running(mpsc::Receiver<Result<Listing, Error>>),
}

/// A client in a consumer group. Dropping it commits and leaves the group.
pub(super) struct Session<'a> {
    consumer: &'a Consumer,
    first_start: &'a mut FirstStart,
    assignment: Assignment<'a>,
    client: Client<NativeConsumer>,
    events: mpsc::Receiver<Event>,
    /// A time just before the client was created, from which its statistics count their age.
    opened_at: Instant,

    limits: Limits,
    /// An estimate of the library's queue.
    queued: MemoryCharge,

    lister: Lister,
    /// The subscribed topics, once they have been listed.
    topics: Option<Vec<String>>,
    listing_error: Option<Error>,

    /// Set while the consumer is not a settled member of its group.
    joining_since: Option<Instant>,
    /// Set while there is no capacity.
    paused_since: Option<Instant>,
    /// The end of the last long pause. Shorter ones leave enough time to fetch.
    reading_since: Instant,
    resume_at: Instant,
    next_commit: Instant,
}

impl<'a> Session<'a> {
    pub(super) fn open(
        consumer: &'a Consumer,
        strategies: &str,
        first_start: &'a mut FirstStart,
    ) -> Result<Self, Error> {
        let config = &consumer.source.config;
        let limits = Limits::new(config.max_fetch_bytes, memory::budget().limit());
        native::release_blocks_above(limits.kept_block_bytes());

        let (sender, events) = mpsc::channel();
        let context = Context::new(&config.connection).with_events(sender);

        let properties = config.properties(strategies, &limits)?;

        let opened_at = Instant::now();
        let client = Client::new(&config.connection, properties, context)?;

        let now = Instant::now();
        Ok(Self {
            consumer,
            first_start,
            assignment: Assignment::new(&consumer.source, Arc::clone(&client.native), &limits),
            client,
            events,
            opened_at,
            limits,
            queued: MemoryCharge::new(0),
            lister: Lister::WaitingUntil(now),
            topics: None,
            listing_error: None,
            joining_since: Some(now),
            paused_since: None,
            reading_since: now,
            resume_at: now,
            next_commit: now,
        })
    }

    /// Consumes records. Returns `Ok` when the consumer is stopped, or needs a client with new certificates.
    pub(super) fn run(mut self) -> Result<(), Error> {
        let config = &self.consumer.source.config;
        let mut next_certificate_check = Instant::now() + LISTING_INTERVAL;

        while !self.consumer.stop.is_cancelled() {
            self.handle_events()?;
            self.list_topics()?;
            self.acknowledge()?;
            if let Some(health) = self.health() {
                self.consumer.report(health);
            }

            if Instant::now() >= next_certificate_check {
                if self.client.has_outdated_certificates(&config.connection) {
                    break;
                }
                next_certificate_check = Instant::now() + LISTING_INTERVAL;
            }

            self.read_until(Instant::now() + TICK)?;
        }
        Ok(())
    }

    /// Without capacity, the records stay in the library's queue, which stops the fetches when it is full.
    fn read_until(&mut self, deadline: Instant) -> Result<(), Error> {
        while let Some(remaining) = deadline.checked_duration_since(Instant::now()) {
            // An overfull queue may itself cause the memory pressure, which only reading it can end.
            let is_overfull = self.queued.bytes() > 2 * self.limits.queue_bytes();
            let has_capacity =
                self.assignment.has_capacity() && (is_overfull || memory::budget().admits_input());

            if !has_capacity || Instant::now() < self.resume_at {
                self.paused_since.get_or_insert_with(Instant::now);
                if self.is_paused() {
                    self.reading_since = Instant::now();
                }
                std::thread::sleep(CHECK_INTERVAL);
                continue;
            }

            let bytes = self.assignment.read(remaining.max(Duration::from_millis(1)))?;
            self.queued.resize(self.queued.bytes().saturating_sub(bytes));
            self.paused_since = None;
        }
        Ok(())
    }

    fn is_paused(&self) -> bool {
        self.paused_since.is_some_and(|since| since.elapsed() > PAUSE)
    }

    fn acknowledge(&mut self) -> Result<(), Error> {
        let now = Instant::now();
        if self.assignment.rewind_lost_batches()? {
            self.resume_at = now + PAUSE;
        }

        if now >= self.next_commit {
            self.assignment.commit()?;
            self.next_commit = now + self.consumer.source.config.commit_interval;
        }
        Ok(())
    }

    fn handle_events(&mut self) -> Result<(), Error> {
        for _ in 0..EVENTS_PER_TICK {
            self.poll()?;

            match self.events.try_recv() {
                Ok(Event::Assign(partitions)) => self.assign(&partitions)?,
                Ok(Event::Revoke(partitions)) => {
                    self.joining_since.get_or_insert_with(Instant::now);
                    self.assignment.revoke(&partitions)?;
                }
                Ok(Event::Statistics(statistics)) => self.observe(&statistics),
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Runs at most one callback. Fails if the error requires a new client; the library retries the others.
    fn poll(&self) -> Result<(), Error> {
        match self.client.native.poll(Duration::ZERO) {
            None => Ok(()),
            Some(Ok(_)) => Err(Error::unavailable("received a record of a partition that is not assigned")),
            Some(Err(error @ KafkaError::MessageConsumptionFatal(_))) => Err(error.into()),
            Some(Err(error)) => match Error::from(error) {
                error if error.kind() == ErrorKind::IncompatibleGroup => Err(error),
                _ => Ok(()),
            },
        }
    }

    fn assign(&mut self, partitions: &TopicPartitionList) -> Result<(), Error> {
        let result = self.first_start.complete(&self.client.native, &self.consumer.source.config);
        if let Err(error) = result.and_then(|()| self.assignment.assign(partitions)) {
            // The library cannot leave the group while it waits for the confirmation.
            self.assignment.confirm_assignment(&TopicPartitionList::new())?;
            return Err(error.context("failed to determine the start offsets"));
        }

        // The new partitions need the IDs of their topics.
        if let Lister::WaitingUntil(due) = &mut self.lister {
            *due = Instant::now();
        }

        self.joining_since = None;
        Ok(())
    }

    fn observe(&mut self, statistics: &Statistics) {
        let age = Duration::from_micros(statistics.age.try_into().unwrap_or(0));
        self.assignment.observe(statistics, self.opened_at + age);

        let group = statistics.cgrp.as_ref();
        if group.is_some_and(|group| group.state == "up" && group.join_state == "steady") {
            self.joining_since = None;
            self.client.native.context().clear_error();
        } else {
            self.joining_since.get_or_insert_with(Instant::now);
        }

        let mut queued_bytes = 0;
        for partition in statistics.topics.values().flat_map(|topic| topic.partitions.values()) {
            // Every assigned partition reports the size of the queue that they share.
            let overhead = partition.fetchq_cnt as usize * Record::OVERHEAD;
            queued_bytes = queued_bytes.max(partition.fetchq_size as usize + overhead);
        }
        self.queued.resize(queued_bytes);
    }

    /// Starts a listing when one is due, and applies its result.
    fn list_topics(&mut self) -> Result<(), Error> {
        let result = match &self.lister {
            Lister::WaitingUntil(due) if Instant::now() < *due => return Ok(()),
            Lister::WaitingUntil(_) => return self.start_listing(),
            Lister::Running(receiver) => match receiver.try_recv() {
                Ok(result) => result,
                Err(mpsc::TryRecvError::Empty) => return Ok(()),
                Err(mpsc::TryRecvError::Disconnected) => Err(Error::unavailable("failed to list the topics")),
            },
        };

        let mut interval = LISTING_RETRY_INTERVAL;
        if result.as_ref().is_ok_and(|listing| !listing.topics.is_empty()) {
            interval =
                self.consumer.source.config.connection.metadata_max_age.clamp(interval, LISTING_INTERVAL);
        }
        if result.is_ok() && self.listing_detail() == Detail::Names {
            interval = Duration::ZERO;
        }
        self.lister = Lister::WaitingUntil(Instant::now() + interval);

        self.listing_error = result.as_ref().err().cloned();
        result.map_or(Ok(()), |listing| self.subscribe(listing))
    }

    /// The subscription waits for the first listing, so that has the end offsets only if they are needed.
    fn listing_detail(&self) -> Detail {
        if self.topics.is_none() && !self.first_start.needs_ends() { Detail::Names } else { Detail::Full }
    }

    fn start_listing(&mut self) -> Result<(), Error> {
        let client: Arc<dyn AnyClient> = Arc::<NativeConsumer>::clone(&self.client.native);
        let config = self.consumer.source.config.clone();
        let (sender, receiver) = mpsc::channel();

        let detail = self.listing_detail();

        // The session may have ended when the result arrives.
        let list = move || drop(sender.send(Listing::fetch(&client, &config, detail)));
        let started = std::thread::Builder::new().name("kafka-listing".to_owned()).spawn(list);
        started.map_err(|error| Error::unavailable(format!("failed to start a thread: {error}")))?;

        self.lister = Lister::Running(receiver);
        Ok(())
    }

    fn subscribe(&mut self, listing: Listing) -> Result<(), Error> {
        self.first_start.observe(&listing, &self.consumer.source.config);
        self.assignment.apply_listing(&listing)?;
        if self.topics.as_ref() == Some(&listing.topics) {
            return Ok(());
        }

        // Earlier connection errors do not explain a later failure to join.
        self.client.native.context().clear_error();
        self.joining_since = Some(Instant::now());

        let names: Vec<&str> = listing.topics.iter().map(String::as_str).collect();
        if names.is_empty() {
            self.client.native.unsubscribe();
        } else {
            self.client.native.subscribe(&names)?;
        }
        self.topics = Some(listing.topics);
        Ok(())
    }

    /// Returns `None` while there is nothing new to report.
    fn health(&self) -> Option<Health> {
        let config = &self.consumer.source.config;
        if let Some(error) = &self.listing_error {
            return Some(Health::Unhealthy(error.clone().into()));
        }

        let topics = self.topics.as_ref()?;
        if topics.is_empty() {
            return Some(no_topic_matches(&config.topics.entries().join(", ")));
        }

        if let Some(since) = self.joining_since {
            let group = &config.group_id;
            if let Some(error) = self.client.native.context().last_error() {
                return Some(Health::Unhealthy(
                    error.context(format!("failed to join the group {group}")).into(),
                ));
            }
            if since.elapsed() > JOIN_TIMEOUT + config.session_timeout {
                let message =
                    format!("failed to join the group {group}; check its coordinator and its members");
                return Some(Health::Unhealthy(message.into()));
            }
            if self.assignment.len() == 0 {
                return None;
            }
        }

        let missing = config.topics.missing(topics);
        Some(match self.assignment.failure(self.reading_since) {
            Some(failure) => failure,
            None if self.is_paused() => Health::Degraded(
                "fetching is paused by downstream backpressure or the memory limit".to_owned(),
            ),
            None if !missing.is_empty() => no_topic_matches(&missing.join(", ")),
            None => Health::Healthy(format!("consuming {} partitions", self.assignment.len())),
        })
    }
}

impl Drop for Session<'_> {
    fn drop(&mut self) {
        // After a fatal error, the client has already left the group.
        let is_closing = self.client.native.close_queue().is_ok();

        while is_closing && !self.client.native.closed() {
            drop(self.client.native.poll(CHECK_INTERVAL));

            let result = match self.events.try_recv() {
                Ok(Event::Assign(_)) => self.assignment.confirm_assignment(&TopicPartitionList::new()),
                Ok(Event::Revoke(partitions)) => self.assignment.revoke(&partitions),
                Ok(Event::Statistics(_)) | Err(_) => Ok(()),
            };
            if let Err(error) = result {
                tracing::debug!(%error, "failed to leave the Kafka consumer group");
            }
        }
    }
}

fn no_topic_matches(configured: &str) -> Health {
    Health::Degraded(format!("no topic matches {configured}; create it, or check the ACLs of this user"))
}
