//! Sends profiles of a real Go program through every component that accepts profiles.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Read as _;

use harness::exporters::TestEnv;
use harness::{TIMEOUT, free_port, wait_until};
use prost::Message;
use testkit::server::{Server, build_response};

/// The required subset of Pyroscope's `push.proto`.
#[derive(Message)]
struct Push {
    #[prost(message, repeated, tag = "1")]
    series: Vec<Series>,
}

#[derive(Message)]
struct Series {
    #[prost(btree_map = "string, string", tag = "1")]
    labels: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
}

#[derive(Message)]
struct Sample {
    #[prost(bytes, tag = "1")]
    packed: Vec<u8>,
}

/// The required subset of pprof's `profile.proto`.
#[derive(Message)]
struct Profile {
    #[prost(string, repeated, tag = "6")]
    strings: Vec<String>,
}

#[tokio::test]
async fn go_program_profiles_are_delivered() {
    let (mut env, relay) = (TestEnv::new(), free_port());
    let go_program = env.start_reference("node", "--collector.disable-defaults", None).await;
    let go_program = go_program.trim_start_matches("http://").trim_end_matches("/metrics");
    let server = Server::start(|_| build_response(200, "")).await;
    let config = format!(
        r#"pyroscope.scrape "a" {{
            targets = [{{"__address__" = "{go_program}", "service_name" = "node"}}]
            scrape_interval = "2s"
            forward_to = [pyroscope.write.relay.receiver]
        }}
        pyroscope.write "relay" {{
            endpoint {{ url = "http://127.0.0.1:{relay}" }}
        }}
        pyroscope.receive_http "a" {{
            http {{
                listen_address = "127.0.0.1"
                listen_port = {relay}
            }}
            forward_to = [pyroscope.relabel.a.receiver]
        }}
        pyroscope.relabel "a" {{
            rule {{
                target_label = "team"
                replacement = "ops"
            }}
            forward_to = [pyroscope.write.last.receiver]
        }}
        pyroscope.write "last" {{
            endpoint {{ url = "http://{}" }}
        }}"#,
        server.address()
    );
    env.start_collector(&config, None).await;
    let received = RefCell::new(BTreeMap::new());
    wait_until("every kind of profile has arrived", TIMEOUT, async || {
        let pushes = server.take().into_iter().map(|request| Push::decode(request.into_body()).unwrap());
        let series = pushes.flat_map(|push| push.series);
        received.borrow_mut().extend(series.map(|series| (series.labels["__name__"].clone(), series)));
        received.borrow().len() == 5
    })
    .await;
    let received = received.into_inner();
    for (kind, expected_string) in [
        ("block", "contentions"),
        ("goroutine", "runtime.gopark"),
        ("memory", "alloc_space"),
        ("mutex", "delay"),
        ("process_cpu", "nanoseconds"),
    ] {
        let Series { labels, samples } = &received[kind];
        assert_eq!(
            [&labels["service_name"], &labels["instance"], &labels["team"]],
            ["node", go_program, "ops"]
        );
        let mut decompressed = Vec::new();
        flate2::read::GzDecoder::new(&samples[0].packed[..]).read_to_end(&mut decompressed).unwrap();
        assert!(
            Profile::decode(&decompressed[..]).unwrap().strings.iter().any(|text| text == expected_string),
            "{kind}"
        );
    }
}
