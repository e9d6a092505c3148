//! A replay sends rejected samples with the endpoint's current settings.

use std::sync::Arc;
use std::time::Duration;

use remote_write::Relabel;
use tokio::time::sleep;

use crate::receiver::{MockReceiver, MockResponse, Target, start, with_disk};

const MINUTE: Duration = Duration::from_secs(60);
/// An error that is known to be about the data. A 400 to every request would mean a wrong setting.
const INVALID_DATA: &str = r#"normalization for label name "." resulted in invalid name "_""#;

#[tokio::test(start_paused = true)]
async fn replay_removes_the_samples_that_new_rules_drop_and_reports_them_as_filtered() {
    let drop_one: Relabel = Arc::new(|labels| labels.get("__name__") != Some("metric_0_total"));
    let drop_all: Relabel = Arc::new(|_| false);

    for (relabel, filtered) in [(drop_one, 1), (drop_all, 4)] {
        let directory = tempfile::tempdir().unwrap();
        let target = Target::new(1, 4);

        let rejecting = MockReceiver::default();
        rejecting.set_default_response(MockResponse::Text(500, INVALID_DATA));
        let (delivery, _) = start(with_disk(directory.path(), |_| {}), &rejecting);
        delivery.consumer().consume(target.batch(0));
        sleep(MINUTE).await;
        assert_eq!(delivery.queue().dead_letters().items(), 4);
        delivery.shutdown(MINUTE).await;

        let receiver = MockReceiver::default();
        let (delivery, _) =
            start(with_disk(directory.path(), |config| config.relabel = Some(relabel)), &receiver);
        let queue = delivery.queue();
        queue.dead_letters().start_replay();
        sleep(MINUTE).await;

        let report = queue.dead_letters().replay().unwrap();
        assert_eq!((report.delivered, report.filtered), (4 - filtered, filtered));
        assert_eq!(receiver.samples(), target.samples(0)[filtered as usize..]);
        assert_eq!(queue.dead_letters().items(), 0);
    }
}
