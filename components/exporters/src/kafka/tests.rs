//! Tests with a mock broker.

use std::time::Duration;

use bytes::BytesMut;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::consumer_group_describe_response::{DescribedGroup, Member};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use kafka_protocol::messages::{
    ApiVersionsResponse, ConsumerGroupDescribeResponse, DescribeGroupsResponse, GroupId, ListGroupsResponse,
    ListOffsetsResponse, MetadataResponse, OffsetFetchResponse, describe_groups_response,
};
use kafka_protocol::protocol::{Encodable, StrBytes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use super::requests::ClusterState;
use super::*;

/// Returns the response body for an API key and the broker's port.
type Responder = fn(i16, u16) -> Vec<u8>;

fn encode(response: &impl Encodable, version: i16) -> Vec<u8> {
    let mut out = BytesMut::new();
    response.encode(&mut out, version).unwrap();
    out.to_vec()
}

async fn serve(mut stream: TcpStream, port: u16, respond: Responder) {
    while let Ok(length) = stream.read_u32().await {
        let mut request = vec![0; length as usize];
        stream.read_exact(&mut request).await.unwrap();
        let mut response = request[4..8].to_vec(); // the correlation ID
        response.extend(respond(i16::from_be_bytes([request[0], request[1]]), port));
        stream.write_u32(u32::try_from(response.len()).unwrap()).await.unwrap();
        stream.write_all(&response).await.unwrap();
    }
}

async fn mock_broker(respond: Responder) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, address.port(), respond));
        }
    });
    address.to_string()
}

async fn fetch_cluster(uris: &[String]) -> ClusterState {
    let source = format!("instance = \"i\"\nkafka_uris = {uris:?}\noffset_show_all = false");
    let arguments: Arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
    let dialer = Dialer::new(&TlsConfig::default()).unwrap();
    let kafka = Kafka {
        filters: arguments.filters().unwrap(),
        client: Client { client_id: "test", dialer, use_tls: false, credentials: None },
        lag_estimator: Mutex::new(LagEstimator::new(arguments.max_offsets)),
        arguments,
    };
    kafka.fetch_cluster(Instant::now() + Duration::from_secs(10)).await.unwrap()
}

#[tokio::test]
async fn unresponsive_bootstrap_broker_is_skipped() {
    let unresponsive = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let healthy = mock_broker(|_, _| encode(&MetadataResponse::default(), 5)).await;
    let start = Instant::now();
    let cluster = fetch_cluster(&[unresponsive.local_addr().unwrap().to_string(), healthy]).await;
    assert!(cluster.errors.is_empty() && start.elapsed() < Duration::from_secs(9));
}

/// Responds like a Kafka 4 broker with one group that uses the consumer protocol.
fn consumer_protocol_response(api_key: i16, port: u16) -> Vec<u8> {
    let id = GroupId(StrBytes::from_static_str("g"));
    match api_key {
        2 => encode(&ListOffsetsResponse::default(), 2),
        3 => {
            let broker = MetadataResponseBroker::default()
                .with_host(StrBytes::from_static_str("127.0.0.1"))
                .with_port(i32::from(port));
            encode(&MetadataResponse::default().with_brokers(vec![broker]), 5)
        }
        9 => encode(&OffsetFetchResponse::default(), 3),
        15 => {
            let group = describe_groups_response::DescribedGroup::default()
                .with_group_id(id)
                .with_group_state(StrBytes::from_static_str("Dead"));
            encode(&DescribeGroupsResponse::default().with_groups(vec![group]), 1)
        }
        16 => {
            let group = ListedGroup::default().with_group_id(id);
            encode(&ListGroupsResponse::default().with_groups(vec![group]), 1)
        }
        18 => {
            let api = ApiVersion::default().with_api_key(69);
            encode(&ApiVersionsResponse::default().with_api_keys(vec![api]), 0)
        }
        69 => {
            let group = DescribedGroup::default().with_group_id(id).with_members(vec![Member::default()]);
            let body = encode(&ConsumerGroupDescribeResponse::default().with_groups(vec![group]), 0);
            // The header of this response ends with an empty list of tagged fields.
            [vec![0], body].concat()
        }
        other => panic!("unexpected API key {other}"),
    }
}

#[tokio::test]
async fn groups_with_the_consumer_protocol_have_members() {
    let cluster = fetch_cluster(&[mock_broker(consumer_protocol_response).await]).await;
    assert!(cluster.errors.is_empty(), "{:?}", cluster.errors);
    assert_eq!(cluster.groups["g"].members, 1);
}
