//! The peer requests of kind `remote_write.ordering <component>`, and their responses, as JSON. Unknown
//! fields are ignored, so that later versions can add some.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use remote_write::{Activity, BacklogReport};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Request {
    /// Requests a [`Response`] about these sources.
    Oldest {
        #[serde(flatten)]
        address: Address,
        sources: Vec<u64>,
        /// Whether to include [`Response::backlog_sources`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        list_backlog: bool,
        /// Requests the backlogs of all absent nodes except these.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        known_absent: Option<Vec<String>>,
    },
    /// Requests the list of those of these sources that wait for other nodes.
    Waiting {
        #[serde(flatten)]
        address: Address,
        sources: Vec<u64>,
    },
    /// `node` leaves with undelivered samples on its disk. The response is empty.
    KeepsBacklog {
        #[serde(flatten)]
        address: Address,
        node: String,
        /// The sources of those samples, if they are known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sources: Option<Vec<u64>>,
    },
}

/// The endpoint that a request is about.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Address {
    /// Its name on the requesting node. The keys decide, but release 1.3.0 requires the field.
    pub endpoint: String,
    /// Its [`sink::EndpointKey`], and then those of all endpoints of the component on that node.
    pub keys: Vec<[u64; 3]>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Response {
    delivering: bool,
    failing: bool,
    stuck: bool,
    /// Sources with the time of their oldest undelivered sample, in milliseconds since the epoch.
    oldest: Vec<(u64, i64)>,
    /// Set once a leaving node has transferred all of those samples.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub emptied_ms_ago: Option<u64>,
    /// Nodes that may return with a backlog, with the milliseconds since they disappeared. A node that has
    /// joined since then cannot know them otherwise.
    absent: Vec<(String, u64)>,
    /// Since when `absent` is complete, if that is before the start of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absent_since: Option<SystemTime>,
    /// The hash of the endpoint's destination.
    pub destination: u64,
    /// All sources of the node's backlog, if they were requested and are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backlog_sources: Option<Vec<u64>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent_backlogs: Vec<AbsentBacklog>,
}

/// What a witness knows about the backlog of an absent node.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct AbsentBacklog {
    pub node: String,
    /// The time since the node disappeared.
    pub ago_ms: u64,
    pub sources: Vec<u64>,
}

impl Response {
    pub(super) fn new(report: BacklogReport, absent: Vec<(String, Duration)>, destination: u64) -> Self {
        Self {
            destination,
            backlog_sources: None,
            emptied_ms_ago: None,
            absent_since: None,
            absent_backlogs: Vec::new(),
            delivering: report.activity == Activity::Delivering,
            failing: report.activity == Activity::Failing,
            stuck: report.activity == Activity::Stuck,
            oldest: report.oldest,
            absent: absent.into_iter().map(|(name, ago)| (name, ago.as_millis() as u64)).collect(),
        }
    }

    /// Forgets the samples of a node that had transferred them before a round of this `age` began. In an
    /// earlier round, their recipient may have responded before it had them.
    pub(super) fn omit_transferred(&mut self, age: Duration) {
        if self.emptied_ms_ago.is_some_and(|ago| Duration::from_millis(ago) > age) {
            self.oldest.clear();
        }
    }

    /// Returns the peer's backlog, and the nodes that it knows to be absent.
    pub(super) fn into_parts(self) -> (BacklogReport, Vec<(String, Duration)>) {
        let activity = match (self.delivering, self.failing) {
            (true, _) => Activity::Delivering,
            (false, true) => Activity::Failing,
            (false, false) if self.stuck => Activity::Stuck,
            (false, false) => Activity::Idle,
        };
        let absent = self.absent.into_iter().map(|(name, ago)| (name, Duration::from_millis(ago)));
        (BacklogReport { activity, oldest: self.oldest }, absent.collect())
    }
}

pub(super) fn encode(message: &impl Serialize) -> Bytes {
    // Serialization fails only for maps with keys that are not strings, and the messages have no maps.
    serde_json::to_vec(message).unwrap_or_default().into()
}

pub(super) fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, String> {
    serde_json::from_slice(body).map_err(|error| format!("malformed ordering message: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transferred_samples_count_in_a_round_that_began_before_the_transfer_ended() {
        let body = r#"{"delivering":false,"failing":true,"stuck":false,"oldest":[[7,1]],"absent":[],
            "destination":3,"emptied_ms_ago":50}"#;
        let mut response = decode::<Response>(body.as_bytes()).unwrap();

        response.omit_transferred(Duration::from_millis(50));
        assert_eq!(response.oldest, [(7, 1)]);

        response.omit_transferred(Duration::from_millis(49));
        assert_eq!(response.oldest, []);
    }

    #[test]
    fn wire_format_is_stable_and_extensible() {
        let address = Address { endpoint: "e".to_owned(), keys: vec![[1, 2, 3]] };
        let request =
            Request::Oldest { address, sources: vec![u64::MAX], list_backlog: false, known_absent: None };
        assert!(decode::<Request>(&encode(&request)).is_ok());
        assert_eq!(
            encode(&request),
            r#"{"oldest":{"endpoint":"e","keys":[[1,2,3]],"sources":[18446744073709551615]}}"#
        );
        let body = r#"{"delivering":false,"failing":true,"stuck":false,"oldest":[[7,-1]],
            "absent":[["a",1500]],"destination":3,"later":1}"#;
        let (report, absent) = decode::<Response>(body.as_bytes()).unwrap().into_parts();
        assert_eq!(report, BacklogReport { activity: Activity::Failing, oldest: vec![(7, -1)] });
        assert_eq!(absent, [("a".to_owned(), Duration::from_millis(1500))]);
    }
}
