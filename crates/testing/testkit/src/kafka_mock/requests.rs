//! The requests of the mock broker.

use std::io;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};

use super::wire::{ReadFields as _, WriteFields as _};
use super::{Broker, ProduceReply, log_end};

const NODE_ID: i32 = 1;
const MEMBER_ID: &str = "member";
const NO_ERROR: i16 = 0;
const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
const SASL_AUTHENTICATION_FAILED: i16 = 58;
const NO_THROTTLE: i32 = 0;
/// The timestamp with which a client queries the end of a partition.
const LATEST: i64 = -1;
/// How long a fetch without records waits.
const FETCH_WAIT: Duration = Duration::from_millis(20);

const PRODUCE: i16 = 0;
const API_VERSIONS: i16 = 18;
const PRODUCE_VERSION: i16 = 3;

/// Reads a request, and writes the body of its response.
type Handler = fn(&Broker, &mut Bytes, &mut Vec<u8>);

/// The key, the version and the handler of each request that always gets a response.
const HANDLERS: [(i16, i16, Handler); 16] = [
    (1, 5, Broker::fetch),
    (2, 1, Broker::list_offsets),
    (3, 2, Broker::metadata),
    (8, 2, Broker::commit_offsets),
    (9, 2, Broker::fetch_offsets),
    (10, 0, Broker::find_coordinator),
    (11, 0, Broker::join_group),
    (12, 0, Broker::confirm), // Heartbeat
    (13, 0, Broker::confirm), // LeaveGroup
    (14, 0, Broker::sync_group),
    (15, 0, Broker::describe_groups),
    (16, 0, Broker::list_groups),
    (17, 1, Broker::sasl_handshake),
    (32, 0, Broker::describe_configs),
    (36, 0, Broker::sasl_authenticate),
    (API_VERSIONS, 3, Broker::api_versions),
];

impl Broker {
    /// Returns the response to a request, if it gets one. An error closes the connection.
    pub(super) fn respond(&self, mut request: Bytes) -> io::Result<Option<Vec<u8>>> {
        let key = request.get_i16();
        let _version = request.get_i16();
        let mut response = request.split_to(4).to_vec(); // Correlation ID
        let _client_id = request.get_string();

        if key == PRODUCE {
            return self.produce(&mut request, response);
        }

        let (.., handler) = HANDLERS.iter().find(|(known, ..)| *known == key).expect("unknown request");
        handler(self, &mut request, &mut response);
        Ok(Some(response))
    }

    fn api_versions(&self, _: &mut Bytes, out: &mut Vec<u8>) {
        let mut versions = vec![(PRODUCE, PRODUCE_VERSION)];
        versions.extend(HANDLERS.map(|(key, version, _)| (key, version)));

        // This version has compact arrays and tagged fields.
        out.put_i16(NO_ERROR);
        out.put_u8(versions.len() as u8 + 1);
        for (key, version) in versions {
            out.put_i16(key);
            out.put_i16(0); // A client uses the highest version, but derives features from the lower ones.
            out.put_i16(version);
            out.put_u8(0);
        }
        out.put_i32(NO_THROTTLE);
        out.put_u8(0);
    }

    fn sasl_handshake(&self, _: &mut Bytes, out: &mut Vec<u8>) {
        out.put_i16(NO_ERROR);
        out.put_array(&["PLAIN"], |out, mechanism| out.put_string(mechanism));
    }

    fn sasl_authenticate(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        let message = request.get_sized_bytes();
        let is_known = self.state.lock().credentials.iter().any(|known| known.as_bytes() == message);

        out.put_i16(if is_known { NO_ERROR } else { SASL_AUTHENTICATION_FAILED });
        out.put_string(""); // Error message
        out.put_sized_bytes(&[]); // Challenge
    }

    fn put_node(&self, out: &mut Vec<u8>) {
        let address = self.state.lock().advertised_address.unwrap_or(self.address);

        out.put_i32(NODE_ID);
        out.put_string(&address.ip().to_string());
        out.put_i32(address.port().into());
    }

    fn metadata(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        drop(self.metadata_gate.lock());

        out.put_i32(1); // Number of brokers
        self.put_node(out);
        out.put_string(""); // Rack
        out.put_string("cluster");
        out.put_i32(NODE_ID); // Controller

        let topics = &mut self.state.lock().topics;
        let names = request.get_array(Bytes::get_string).unwrap_or_else(|| topics.keys().cloned().collect());
        out.put_array(&names, |out, name| {
            let partitions = topics.entry(name.clone()).or_insert_with(|| vec![Vec::new()]).len() as i32;
            out.put_i16(NO_ERROR);
            out.put_string(name);
            out.put_u8(0); // Not internal

            out.put_array(&Vec::from_iter(0..partitions), |out, partition| {
                out.put_i16(NO_ERROR);
                out.put_i32(*partition);

                // The leader, the replicas and the in-sync replicas.
                [NODE_ID, 1, NODE_ID, 1, NODE_ID].into_iter().for_each(|field| out.put_i32(field));
            });
        });
    }

    fn produce(&self, request: &mut Bytes, mut out: Vec<u8>) -> io::Result<Option<Vec<u8>>> {
        let _transactional_id = request.get_string();
        request.advance(6); // Acknowledgements and timeout
        let topics = request.get_topics(|fields| (fields.get_i32(), fields.get_sized_bytes())).unwrap();

        // librdkafka sends one batch in each request.
        let (_, batch) = &topics[0].1[0];
        let code = match (self.on_produce)(batch) {
            ProduceReply::Code(code) => code,
            ProduceReply::Silence => return Ok(None),
            ProduceReply::Disconnect => return Err(io::ErrorKind::ConnectionReset.into()),
        };

        out.put_topics(&topics, |out, _, (partition, _)| {
            out.put_i32(*partition);
            out.put_i16(code);
            out.put_i64(0); // Offset
            out.put_i64(-1); // Append time
        });
        out.put_i32(NO_THROTTLE);
        Ok(Some(out))
    }

    /// Applies the size limit of a response to each partition.
    fn fetch(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        request.advance(12); // Replica, wait and minimum size
        let max_bytes = request.get_i32() as usize;
        request.advance(1); // Isolation level
        let topics = request.get_topics(|fields| (fields.get_i32(), fields.get_i64(), fields.split_to(12)));

        let mut is_empty = true;
        out.put_i32(NO_THROTTLE);
        out.put_topics(&topics.unwrap(), |out, topic, (partition, offset, _)| {
            let state = self.state.lock();
            let log = &state.topics[topic][*partition as usize];

            // The first batch is returned whatever its size.
            let mut batches = Vec::new();
            for batch in log.iter().filter(|batch| batch.end > *offset) {
                if !batches.is_empty() && batches.len() + batch.encoded.len() > max_bytes {
                    break;
                }
                batches.extend_from_slice(&batch.encoded);
            }
            is_empty &= batches.is_empty();

            out.put_i32(*partition);
            out.put_i16(NO_ERROR);
            out.put_i64(log_end(log)); // High watermark
            out.put_i64(log_end(log)); // Last stable offset
            out.put_i64(0); // Start of the log
            out.put_i32(0); // Aborted transactions
            out.put_sized_bytes(&batches);
        });

        if is_empty {
            std::thread::sleep(FETCH_WAIT);
        }
    }

    fn list_offsets(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        request.advance(4); // Replica
        let topics = request.get_topics(|fields| (fields.get_i32(), fields.get_i64())).unwrap();

        let state = self.state.lock();
        out.put_topics(&topics, |out, topic, (partition, timestamp)| {
            let end = log_end(&state.topics[topic][*partition as usize]);
            out.put_i32(*partition);
            out.put_i16(NO_ERROR);
            out.put_i64(-1); // Timestamp
            out.put_i64(if *timestamp == LATEST { end } else { 0 });
        });
    }

    fn commit_offsets(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        let group = request.get_string();
        request.advance(4); // Generation
        let _member_id = request.get_string();
        request.advance(8); // Retention
        let topics = request.get_topics(|fields| (fields.get_i32(), fields.get_i64(), fields.get_string()));

        let mut state = self.state.lock();
        let offsets = state.groups.entry(group).or_default();
        out.put_topics(&topics.unwrap(), |out, topic, (partition, offset, _)| {
            offsets.insert((topic.to_owned(), *partition), *offset);
            out.put_i32(*partition);
            out.put_i16(NO_ERROR);
        });
    }

    fn fetch_offsets(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        let offsets = self.state.lock().groups.get(&request.get_string()).cloned().unwrap_or_default();
        let all = || offsets.keys().map(|(topic, partition)| (topic.clone(), vec![*partition])).collect();
        let topics = request.get_topics(Bytes::get_i32).unwrap_or_else(all);

        out.put_topics(&topics, |out, topic, partition| {
            out.put_i32(*partition);
            out.put_i64(offsets.get(&(topic.to_owned(), *partition)).copied().unwrap_or(-1));
            out.put_string(""); // Metadata
            out.put_i16(NO_ERROR);
        });
        out.put_i16(NO_ERROR);
    }

    fn find_coordinator(&self, _: &mut Bytes, out: &mut Vec<u8>) {
        while self.state.lock().holds_coordinator_lookups {
            std::thread::sleep(FETCH_WAIT);
        }

        out.put_i16(NO_ERROR);
        self.put_node(out);
    }

    /// Makes the client the leader and the only member.
    fn join_group(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        let _group = request.get_string();
        request.advance(4); // Session timeout
        let _member_id = request.get_string();
        let _protocol_type = request.get_string();
        let protocols = request.get_array(|fields| (fields.get_string(), fields.get_sized_bytes())).unwrap();
        let (protocol, subscription) = &protocols[0];

        out.put_i16(NO_ERROR);
        out.put_i32(1); // Generation
        out.put_string(protocol);
        out.put_string(MEMBER_ID); // Leader
        out.put_string(MEMBER_ID);
        out.put_array(&[subscription], |out, subscription| {
            out.put_string(MEMBER_ID);
            out.put_sized_bytes(subscription);
        });
    }

    fn sync_group(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        let _group = request.get_string();
        request.advance(4); // Generation
        let _member_id = request.get_string();
        let members = request.get_array(|fields| (fields.get_string(), fields.get_sized_bytes())).unwrap();

        out.put_i16(NO_ERROR);
        out.put_sized_bytes(&members[0].1);
    }

    fn confirm(&self, _: &mut Bytes, out: &mut Vec<u8>) {
        out.put_i16(NO_ERROR);
    }

    /// Describes only the cleanup policy of one topic.
    fn describe_configs(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        request.advance(4); // Number of resources
        let resource_type = request.get_i8();
        let topic = request.get_string();
        let is_compacted = self.state.lock().compacted_topics.contains(&topic);
        let is_denied = self.state.lock().denies_describing_configs;

        out.put_i32(NO_THROTTLE);
        out.put_i32(1); // Number of resources
        out.put_i16(if is_denied { TOPIC_AUTHORIZATION_FAILED } else { NO_ERROR });
        out.put_string(""); // Error message
        out.put_i8(resource_type);
        out.put_string(&topic);

        out.put_i32(1); // Number of settings
        out.put_string("cleanup.policy");
        out.put_string(if is_compacted { "compact" } else { "delete" });
        out.put_bytes(0, 3); // Not read-only, default or sensitive
    }

    fn list_groups(&self, _: &mut Bytes, out: &mut Vec<u8>) {
        out.put_i16(NO_ERROR);
        out.put_array(&Vec::from_iter(self.state.lock().groups.keys()), |out, group| {
            out.put_string(group);
            out.put_string("consumer");
        });
    }

    fn describe_groups(&self, request: &mut Bytes, out: &mut Vec<u8>) {
        out.put_array(&request.get_array(Bytes::get_string).unwrap(), |out, group| {
            out.put_i16(NO_ERROR);
            [group, "Empty", "consumer", ""].into_iter().for_each(|field| out.put_string(field));
            out.put_i32(0); // Number of members
        });
    }
}
