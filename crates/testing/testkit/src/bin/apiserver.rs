//! `cargo run -p testkit --bin apiserver -- [ADDRESS] [PODS]`: runs the mock Kubernetes API server for
//! kubectl and benchmarks. It prints its URL and runs until it is terminated.

use testkit::kubernetes::{ApiServer, synthetic_pod};

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut arguments = std::env::args().skip(1);
    let server = ApiServer::listen(&arguments.next().unwrap_or_else(|| "127.0.0.1:0".to_owned())).await;
    let pods = arguments.next().and_then(|pods| pods.parse().ok()).unwrap_or(0);
    for number in 0..pods {
        server.apply(synthetic_pod(number, 0));
    }
    println!("{}", server.url());
    std::future::pending::<()>().await;
}
