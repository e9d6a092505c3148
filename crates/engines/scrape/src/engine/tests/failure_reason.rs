//! Tests the series that reports why a target is down.

use super::*;
use crate::settings::Rules;
use crate::target::failure_reason::{FailureReason, FailureSeries};

fn reporting() -> Config {
    Config { report_failure_reason: true, ..config() }
}

#[tokio::test(start_paused = true)]
async fn reason_exists_only_while_the_target_is_down() {
    let mut responses = [
        respond("a 1\n"),
        MockResponse::Status(503),
        MockResponse::Status(404),
        respond("!\n"),
        respond("a 1\n"),
        respond("a 1\n"),
    ]
    .into_iter();
    let harness = Harness::new(reporting(), move |_| responses.next().unwrap());
    harness.engine.set_targets(vec![target("t")]);

    harness.advance_to(53.0).await;

    let expected = [
        "a @2.5 1",
        "up @2.5 1",
        "a @12.5 stale",
        "scrape_failure_reason reason=http_status @12.5 1",
        "up @12.5 0",
        "scrape_failure_reason reason=http_status @22.5 1",
        "up @22.5 0",
        "scrape_failure_reason reason=http_status @32.5 stale",
        "scrape_failure_reason reason=invalid_response @32.5 1",
        "up @32.5 0",
        "a @42.5 1",
        "scrape_failure_reason reason=invalid_response @42.5 stale",
        "up @42.5 1",
        "a @52.5 1",
        "up @52.5 1",
    ];
    assert_eq!(harness.take_samples(), expected);
}

#[tokio::test(start_paused = true)]
async fn removing_the_target_ends_its_reason() {
    let harness = Harness::new(reporting(), |_| MockResponse::Hang);
    harness.engine.set_targets(vec![target("t")]);
    harness.advance_to(9.0).await;
    assert_eq!(harness.take_samples(), ["scrape_failure_reason reason=timeout @2.5 1", "up @2.5 0"]);

    harness.engine.set_targets(Vec::new());
    harness.advance_to(60.0).await;

    assert_eq!(
        harness.take_samples(),
        ["scrape_failure_reason reason=timeout @12.5 stale", "up @12.5 stale"]
    );
}

#[tokio::test(start_paused = true)]
async fn reason_survives_a_reload_until_it_is_disabled() {
    let harness = Harness::new(reporting(), |_| MockResponse::Status(500));
    harness.engine.set_targets(vec![target("t")]);
    harness.advance_to(3.0).await;
    harness.take_samples();

    // This change replaces the series state, as a move to another node does.
    harness.engine.reload(Config { enable_compression: false, ..reporting() }, None).unwrap();
    harness.advance_to(13.0).await;
    assert_eq!(harness.take_samples(), ["scrape_failure_reason reason=http_status @12.5 1", "up @12.5 0"]);

    harness.engine.reload(config(), None).unwrap();
    harness.advance_to(23.0).await;
    assert_eq!(
        harness.take_samples(),
        ["scrape_failure_reason reason=http_status @22.5 stale", "up @22.5 0"]
    );
}

#[tokio::test(start_paused = true)]
async fn reason_label_of_the_target_becomes_exported_reason() {
    let harness = Harness::new(reporting(), |_| MockResponse::Status(500));
    harness.engine.set_targets(vec![[("__address__", "t"), ("reason", "canary")].into_iter().collect()]);

    harness.advance_to(3.0).await;

    let expected =
        ["scrape_failure_reason exported_reason=canary reason=http_status @2.5 1", "up reason=canary @2.5 0"];
    assert_eq!(harness.take_samples()[..2], expected);
}

#[tokio::test(start_paused = true)]
async fn exceeded_limits_have_the_reason_limit() {
    for (name, config) in [
        ("target_limit", Config { target_limit: 1, ..reporting() }),
        ("body_size_limit", Config { body_size_limit: 4, ..reporting() }),
        ("sample_limit", Config { rules: Rules { sample_limit: 1, ..Rules::default() }, ..reporting() }),
        ("label_limit", Config { rules: Rules { label_limit: 4, ..Rules::default() }, ..reporting() }),
    ] {
        let harness = Harness::new(config, |_| respond("a 1\nb{x=\"1\",y=\"2\"} 1\n"));
        harness.engine.set_targets(vec![target("t"), target("u")]);

        harness.advance_to(3.0).await;

        let expected = ["scrape_failure_reason reason=limit @2.5 1", "up @2.5 0"];
        assert_eq!(harness.take_samples(), expected.repeat(2), "{name}");
    }
}

#[tokio::test]
async fn failed_requests_have_the_reason_of_their_cause() {
    let server = testkit::server::Server::start(|_| testkit::server::build_response(200, "")).await;
    let dir = tempfile::tempdir().unwrap();
    let missing_token = net::HttpClientConfig {
        bearer_token_file: dir.path().join("token").display().to_string(),
        ..net::HttpClientConfig::default()
    };

    // The server has no TLS, so a handshake fails.
    for (scheme, client, expected) in
        [("http", missing_token, "configuration"), ("https", net::HttpClientConfig::default(), "tls")]
    {
        let client = net::Client::new(&client, net::ClientOptions::default()).unwrap();
        let request = Request::get(format!("{scheme}://{}/", server.address())).body(Full::default());
        let error = Transport::send(&client, request.unwrap()).await.err().unwrap();

        let series = FailureSeries::new(FailureReason::of(&error.into()), &target("t"));
        assert_eq!(series.layout.iter().next().unwrap().get("reason"), Some(expected));
    }
}
