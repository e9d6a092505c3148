//! Requests that run in the background: offset commits, and queries about offsets, groups and topics.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::ptr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rdkafka::TopicPartitionList;
use rdkafka::bindings::{self as sys, rd_kafka_AdminOptions_t as AdminOptions};
use rdkafka::error::RDKafkaErrorCode as Code;

use super::{AnyClient, Queue, slice, text, timeout_ms};
use crate::error::Error;
use crate::topics::{TopicId, TopicIds, TopicPartition};

/// How long after its deadline the library may take to report that a request has timed out.
const GRACE_PERIOD: Duration = Duration::from_millis(50);
/// The library's timeout for requests to a group's coordinator, which is the longest that it accepts. If it
/// finds the coordinator after that timeout, it uses freed memory (confluentinc/librdkafka#4605). The caller
/// must therefore discard the client if such a request does not complete.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(3600);

/// The result of a request for each partition.
pub(crate) type Offsets = BTreeMap<TopicPartition, Result<i64, Code>>;

/// The groups of the brokers that responded, and the errors of the others.
pub(crate) struct GroupList {
    pub(crate) ids: Vec<String>,
    pub(crate) errors: Vec<Error>,
}

/// The members of a group, and the partitions that are assigned to them.
pub(crate) struct Membership {
    pub(crate) members: usize,
    pub(crate) partitions: BTreeSet<TopicPartition>,
}

/// Converts a successful response. The event must have the type that the request produces.
type Decoder<T> = unsafe fn(*mut sys::rd_kafka_event_t) -> Result<T, Error>;

/// A request that has been started. Dropping it discards the response.
pub(crate) struct Request<T> {
    queue: Queue,
    decode: Decoder<T>,
}

impl<T> Request<T> {
    /// Starts a request of the admin API. `send` gets the client, the options and the queue for the response.
    fn admin(
        client: Arc<dyn AnyClient>,
        deadline: Instant,
        decode: Decoder<T>,
        send: impl FnOnce(*mut sys::rd_kafka_t, *const AdminOptions, *mut sys::rd_kafka_queue_t),
    ) -> Self {
        let queue = Queue::new(client);
        let timeout = timeout_ms(deadline.saturating_duration_since(Instant::now())).clamp(1, 3_600_000);

        // SAFETY: the client is alive, and requests copy their options.
        unsafe {
            let operation = sys::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_ANY;
            let options = sys::rd_kafka_AdminOptions_new(queue.client_pointer(), operation);
            sys::rd_kafka_AdminOptions_set_request_timeout(options, timeout, ptr::null_mut(), 0);
            send(queue.client_pointer(), options, queue.pointer);
            sys::rd_kafka_AdminOptions_destroy(options);
        }
        Self { queue, decode }
    }

    /// Returns the response if it arrives within `timeout`.
    pub(crate) fn poll(&self, timeout: Duration) -> Option<Result<T, Error>> {
        // SAFETY: the queue is alive, and receives only the response that `decode` expects. The event is
        // destroyed after its content has been copied.
        unsafe {
            let event = sys::rd_kafka_queue_poll(self.queue.pointer, timeout_ms(timeout));
            if event.is_null() {
                return None;
            }

            let result = match Code::from(sys::rd_kafka_event_error(event)) {
                Code::NoError => (self.decode)(event),
                // A commit has an error if all its partitions have, and the caller needs their codes.
                _ if sys::rd_kafka_event_type(event) == sys::RD_KAFKA_EVENT_OFFSET_COMMIT => {
                    (self.decode)(event)
                }
                code => Err(code.into()),
            };
            sys::rd_kafka_event_destroy(event);
            Some(result)
        }
    }

    /// Waits for the response to a request, until shortly after `deadline`.
    pub(crate) fn wait(self, deadline: Instant) -> Result<T, Error> {
        let timeout = (deadline + GRACE_PERIOD).saturating_duration_since(Instant::now());
        self.poll(timeout).unwrap_or_else(|| Err(Code::OperationTimedOut.into()))
    }
}

impl Request<Offsets> {
    /// Commits the offsets of a consumer.
    pub(crate) fn commit(consumer: Arc<dyn AnyClient>, offsets: &TopicPartitionList) -> Result<Self, Error> {
        let queue = Queue::new(consumer);

        // SAFETY: the client and the queue are alive, and the list is copied.
        let code = unsafe {
            sys::rd_kafka_commit_queue(
                queue.client_pointer(),
                offsets.ptr(),
                queue.pointer,
                None,
                ptr::null_mut(),
            )
        };
        match Code::from(code) {
            Code::NoError => Ok(Self { queue, decode: decode_commit }),
            code => Err(code.into()),
        }
    }

    /// Resolves the logical offsets of partitions, such as their ends.
    pub(crate) fn list_offsets(
        client: Arc<dyn AnyClient>,
        list: &TopicPartitionList,
        deadline: Instant,
    ) -> Self {
        // SAFETY: `admin` passes valid pointers, and the list is copied.
        Self::admin(client, deadline, decode_listed_offsets, |client, options, queue| unsafe {
            sys::rd_kafka_ListOffsets(client, list.ptr(), options, queue);
        })
    }

    /// Fetches all committed offsets of a group.
    pub(crate) fn group_offsets(client: Arc<dyn AnyClient>, group: &str) -> Self {
        let deadline = Instant::now() + COORDINATOR_TIMEOUT;
        let group = CString::new(group).unwrap_or_default();

        // SAFETY: `admin` passes valid pointers, and the query is copied.
        Self::admin(client, deadline, decode_group_offsets, |client, options, queue| unsafe {
            let mut query = sys::rd_kafka_ListConsumerGroupOffsets_new(group.as_ptr(), ptr::null());
            sys::rd_kafka_ListConsumerGroupOffsets(client, &raw mut query, 1, options, queue);
            sys::rd_kafka_ListConsumerGroupOffsets_destroy(query);
        })
    }
}

impl Request<GroupList> {
    /// Lists the consumer groups of all brokers.
    pub(crate) fn list_groups(client: Arc<dyn AnyClient>, deadline: Instant) -> Self {
        // SAFETY: `admin` passes valid pointers.
        Self::admin(client, deadline, decode_group_list, |client, options, queue| unsafe {
            sys::rd_kafka_ListConsumerGroups(client, options, queue);
        })
    }
}

impl Request<Membership> {
    /// Describes a group that uses the classic protocol or the consumer protocol of Kafka 4.
    pub(crate) fn describe_group(client: Arc<dyn AnyClient>, group: &str) -> Self {
        let deadline = Instant::now() + COORDINATOR_TIMEOUT;
        let group = CString::new(group).unwrap_or_default();
        let mut name = group.as_ptr();

        // SAFETY: `admin` passes valid pointers, and the name is copied.
        Self::admin(client, deadline, decode_membership, |client, options, queue| unsafe {
            sys::rd_kafka_DescribeConsumerGroups(client, &raw mut name, 1, options, queue);
        })
    }
}

impl Request<String> {
    /// Queries the `cleanup.policy` of a topic.
    pub(crate) fn cleanup_policy(client: Arc<dyn AnyClient>, topic: &str, deadline: Instant) -> Self {
        let topic = CString::new(topic).unwrap_or_default();

        // SAFETY: `admin` passes valid pointers, and the resource is copied. It is null only without a name.
        Self::admin(client, deadline, decode_cleanup_policy, |client, options, queue| unsafe {
            let kind = sys::rd_kafka_ResourceType_t::RD_KAFKA_RESOURCE_TOPIC;
            let mut resource = sys::rd_kafka_ConfigResource_new(kind, topic.as_ptr());

            if !resource.is_null() {
                sys::rd_kafka_DescribeConfigs(client, &raw mut resource, 1, options, queue);
                sys::rd_kafka_ConfigResource_destroy(resource);
            }
        })
    }
}

impl Request<TopicIds> {
    /// Queries the IDs of topics. The result omits those that are missing or have no ID.
    pub(crate) fn topic_ids(client: Arc<dyn AnyClient>, topics: &[String], deadline: Instant) -> Self {
        let names: Vec<CString> = topics.iter().filter_map(|name| CString::new(name.as_str()).ok()).collect();
        let mut pointers: Vec<_> = names.iter().map(|name| name.as_ptr()).collect();

        // SAFETY: `admin` passes valid pointers, and the names and their collection are copied.
        Self::admin(client, deadline, decode_topic_ids, |client, options, queue| unsafe {
            let topics = sys::rd_kafka_TopicCollection_of_topic_names(pointers.as_mut_ptr(), pointers.len());
            sys::rd_kafka_DescribeTopics(client, topics, options, queue);
            sys::rd_kafka_TopicCollection_destroy(topics);
        })
    }
}

// SAFETY of the functions below: each argument is valid and has the expected type. All pointers that the
// library derives from an event stay valid until the event is destroyed.

unsafe fn decode_commit(event: *mut sys::rd_kafka_event_t) -> Result<Offsets, Error> {
    unsafe {
        let mut offsets: Offsets = entries(sys::rd_kafka_event_topic_partition_list(event)).collect();
        let code = Code::from(sys::rd_kafka_event_error(event));
        if code != Code::NoError {
            offsets.values_mut().for_each(|result| *result = Err(code));
        }
        Ok(offsets)
    }
}

unsafe fn decode_listed_offsets(event: *mut sys::rd_kafka_event_t) -> Result<Offsets, Error> {
    unsafe {
        let results = array(|len| sys::rd_kafka_ListOffsets_result_infos(event, len));
        let partitions =
            results.iter().map(|result| sys::rd_kafka_ListOffsetsResultInfo_topic_partition(*result));
        Ok(partitions.map(|partition| entry(&*partition)).collect())
    }
}

unsafe fn decode_group_offsets(event: *mut sys::rd_kafka_event_t) -> Result<Offsets, Error> {
    unsafe {
        let groups = array(|len| sys::rd_kafka_ListConsumerGroupOffsets_result_groups(event, len));
        let group = *groups.first().ok_or(Code::UnknownGroup)?;
        check(sys::rd_kafka_group_result_error(group))?;

        Ok(entries(sys::rd_kafka_group_result_partitions(group)).collect())
    }
}

unsafe fn decode_group_list(event: *mut sys::rd_kafka_event_t) -> Result<GroupList, Error> {
    unsafe {
        let groups = array(|len| sys::rd_kafka_ListConsumerGroups_result_valid(event, len));
        let ids = groups.iter().map(|group| text(sys::rd_kafka_ConsumerGroupListing_group_id(*group)));

        let errors = array(|len| sys::rd_kafka_ListConsumerGroups_result_errors(event, len));
        let errors = errors.iter().filter_map(|error| check(*error).err());

        Ok(GroupList { ids: ids.map(String::from).collect(), errors: errors.collect() })
    }
}

unsafe fn decode_membership(event: *mut sys::rd_kafka_event_t) -> Result<Membership, Error> {
    unsafe {
        let groups = array(|len| sys::rd_kafka_DescribeConsumerGroups_result_groups(event, len));
        let group = *groups.first().ok_or(Code::UnknownGroup)?;
        check(sys::rd_kafka_ConsumerGroupDescription_error(group))?;

        let members = sys::rd_kafka_ConsumerGroupDescription_member_count(group);
        let mut partitions = BTreeSet::new();
        for index in 0..members {
            let member = sys::rd_kafka_ConsumerGroupDescription_member(group, index);
            let assignment = sys::rd_kafka_MemberDescription_assignment(member);
            partitions
                .extend(entries(sys::rd_kafka_MemberAssignment_partitions(assignment)).map(|(id, _)| id));
        }
        Ok(Membership { members, partitions })
    }
}

unsafe fn decode_cleanup_policy(event: *mut sys::rd_kafka_event_t) -> Result<String, Error> {
    unsafe {
        let topics = array(|len| sys::rd_kafka_DescribeConfigs_result_resources(event, len));
        let topic = *topics.first().ok_or(Code::UnknownTopic)?;

        let code = Code::from(sys::rd_kafka_ConfigResource_error(topic));
        if code != Code::NoError {
            return Err(code.into());
        }

        for setting in array(|len| sys::rd_kafka_ConfigResource_configs(topic, len)) {
            if text(sys::rd_kafka_ConfigEntry_name(*setting)) == "cleanup.policy" {
                return Ok(text(sys::rd_kafka_ConfigEntry_value(*setting)).into_owned());
            }
        }
        Ok(String::new())
    }
}

unsafe fn decode_topic_ids(event: *mut sys::rd_kafka_event_t) -> Result<TopicIds, Error> {
    let mut ids = TopicIds::new();

    unsafe {
        let topics = array(|len| sys::rd_kafka_DescribeTopics_result_topics(event, len));

        // A topic that the broker has left out of its response is null.
        for topic in topics.iter().filter(|topic| !topic.is_null()) {
            let name = text(sys::rd_kafka_TopicDescription_name(*topic));
            let id = text(sys::rd_kafka_Uuid_base64str(sys::rd_kafka_TopicDescription_topic_id(*topic)));

            if let Some(id) = TopicId::new(&id) {
                ids.insert(name.into_owned(), id);
            }
        }
    }
    Ok(ids)
}

/// Calls a function that returns an array and writes its length to the argument.
unsafe fn array<'a, T>(get: impl FnOnce(*mut usize) -> *mut T) -> &'a [T] {
    let mut len = 0;
    let pointer = get(&raw mut len);
    unsafe { slice(pointer, len) }
}

/// Converts an error that may be null.
unsafe fn check(error: *const sys::rd_kafka_error_t) -> Result<(), Error> {
    if error.is_null() {
        return Ok(());
    }
    Err(Code::from(unsafe { sys::rd_kafka_error_code(error) }).into())
}

/// Converts a list that may be null.
unsafe fn entries(
    list: *const sys::rd_kafka_topic_partition_list_t,
) -> impl Iterator<Item = (TopicPartition, Result<i64, Code>)> {
    let elements = unsafe { list.as_ref().map_or(&[][..], |list| slice(list.elems, list.cnt as usize)) };
    elements.iter().map(|element| unsafe { entry(element) })
}

unsafe fn entry(element: &sys::rd_kafka_topic_partition_t) -> (TopicPartition, Result<i64, Code>) {
    let id = TopicPartition::new(&unsafe { text(element.topic) }, element.partition);
    match Code::from(element.err) {
        Code::NoError => (id, Ok(element.offset)),
        code => (id, Err(code)),
    }
}
