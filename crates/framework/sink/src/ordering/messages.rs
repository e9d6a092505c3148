//! The peer requests of kind `remote_write.ordering <component>`, and their responses, as JSON. Unknown
//! fields are ignored, so that later versions can add some.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cluster::{Body, Json, Malformed, PeerCall};
use delivery::{Activity, BacklogReport, TenantBound, TenantHash};
use serde::{Deserialize, Serialize};

/// Exchanges the backlogs of a component's endpoints. The OTLP exporters use the same kind.
#[derive(Clone)]
pub(super) struct OrderingCall {
    pub component: String,
}

impl PeerCall for OrderingCall {
    const KIND: &str = "remote_write.ordering";
    type Request = Json<Request>;
    type Response = Reply;

    fn scope(&self) -> Option<String> {
        Some(self.component.clone())
    }
}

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
        /// Without it, the response counts the samples of all tenants together.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        requester: Option<Requester>,
    },
    /// Requests the list of those of these sources that wait for other nodes.
    Waiting {
        #[serde(flatten)]
        address: Address,
        sources: Vec<u64>,
    },
    /// `node` leaves with undelivered samples on its disk.
    KeepsBacklog {
        #[serde(flatten)]
        address: Address,
        node: String,
        /// The sources of those samples, if they are known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sources: Option<Vec<u64>>,
    },
}

/// The response to the [`Request`] of the same name. It has no tag, so its first byte identifies it.
#[derive(Debug)]
pub(super) enum Reply {
    Oldest(Response),
    Waiting(Vec<u64>),
    /// An empty body.
    KeepsBacklog,
}

impl Body for Reply {
    type Value = Self;

    fn encode(reply: &Self) -> Result<Bytes, Malformed> {
        match reply {
            Self::Oldest(response) => Json::<Response>::encode(response),
            Self::Waiting(sources) => Json::<Vec<u64>>::encode(sources),
            Self::KeepsBacklog => Ok(Bytes::new()),
        }
    }

    fn decode(body: Bytes) -> Result<Self, Malformed> {
        match body.first() {
            None => Ok(Self::KeepsBacklog),
            Some(b'[') => Json::<Vec<u64>>::decode(body).map(Self::Waiting),
            Some(_) => Json::<Response>::decode(body).map(Self::Oldest),
        }
    }
}

/// The endpoint that a request is about.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Address {
    /// Its name on the requesting node. The keys decide, but release 2.0.0 requires the field.
    #[serde(default)]
    pub endpoint: String,
    /// Its [`crate::EndpointKey`], and then those of all endpoints of the component on that node.
    pub keys: Vec<[u64; 3]>,
}

/// Where the requesting endpoint writes to.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(super) struct Requester {
    /// See [`Response::destination`].
    pub destination: u64,
    /// See [`PushGroup`](super::PushGroup).
    pub push_group: Option<u64>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Response {
    delivering: bool,
    failing: bool,
    stuck: bool,
    /// Sources with the time of their oldest undelivered sample, in milliseconds since the epoch.
    oldest: Vec<(u64, i64)>,
    /// The same for the samples of failing tenants, which `oldest` then omits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tenants: Vec<(u64, TenantHash, i64)>,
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
    /// See [`Requester::push_group`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub push_group: Option<u64>,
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
            push_group: None,
            backlog_sources: None,
            emptied_ms_ago: None,
            absent_since: None,
            absent_backlogs: Vec::new(),
            delivering: report.activity == Activity::Delivering,
            failing: report.activity == Activity::Failing,
            stuck: report.activity == Activity::Stuck,
            oldest: report.oldest,
            tenants: report.tenants.iter().map(|bound| (bound.source, bound.tenant, bound.time)).collect(),
            absent: absent.into_iter().map(|(name, ago)| (name, ago.as_millis() as u64)).collect(),
        }
    }

    /// Forgets the samples of a node that had transferred them before a round of this `age` began. In an
    /// earlier round, their recipient may have responded before it had them.
    pub(super) fn omit_transferred(&mut self, age: Duration) {
        if self.emptied_ms_ago.is_some_and(|ago| Duration::from_millis(ago) > age) {
            self.oldest.clear();
            self.tenants.clear();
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
        let tenants =
            self.tenants.into_iter().map(|(source, tenant, time)| TenantBound { source, tenant, time });

        let report = BacklogReport {
            activity,
            oldest: self.oldest,
            tenants: tenants.collect(),
            ..BacklogReport::default()
        };
        (report, absent.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(body: &'static str) -> Response {
        let Ok(Reply::Oldest(response)) = Reply::decode(body.into()) else { panic!("{body}") };
        response
    }

    #[test]
    fn replies_without_a_report_keep_their_encoding() {
        assert_eq!(Reply::encode(&Reply::KeepsBacklog).unwrap(), "");
        assert_eq!(Reply::encode(&Reply::Waiting(vec![7])).unwrap(), "[7]");
        assert!(matches!(Reply::decode("[7]".into()), Ok(Reply::Waiting(sources)) if sources == [7]));
    }

    #[test]
    fn transferred_samples_count_in_a_round_that_began_before_the_transfer_ended() {
        let body = r#"{"delivering":false,"failing":true,"stuck":false,"oldest":[[7,1]],"absent":[],
            "destination":3,"emptied_ms_ago":50}"#;
        let mut response = response(body);

        response.omit_transferred(Duration::from_millis(50));
        assert_eq!(response.oldest, [(7, 1)]);

        response.omit_transferred(Duration::from_millis(49));
        assert_eq!(response.oldest, []);
    }

    #[test]
    fn wire_format_is_stable_and_extensible() {
        let address = Address { endpoint: "e".to_owned(), keys: vec![[1, 2, 3]] };
        let request = Request::Oldest {
            address,
            sources: vec![u64::MAX],
            list_backlog: false,
            known_absent: None,
            requester: None,
        };
        let encoded = Json::<Request>::encode(&request).unwrap();
        assert!(Json::<Request>::decode(encoded.clone()).is_ok());
        assert_eq!(
            encoded,
            r#"{"oldest":{"endpoint":"e","keys":[[1,2,3]],"sources":[18446744073709551615]}}"#
        );
        let body = r#"{"delivering":false,"failing":true,"stuck":false,"oldest":[[7,-1]],
            "absent":[["a",1500]],"destination":3,"later":1}"#;
        let (report, absent) = response(body).into_parts();
        assert_eq!((report.activity, report.oldest), (Activity::Failing, vec![(7, -1)]));
        assert_eq!(absent, [("a".to_owned(), Duration::from_millis(1500))]);
    }
}
