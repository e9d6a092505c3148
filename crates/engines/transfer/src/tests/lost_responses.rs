//! The link to the preferred recipient loses frames or their responses. The recipients are real receivers.

use delivery::EnqueueError;

use super::*;

const POINTS: [i64; 3] = [0, 1, 2];

/// The points that a node has accepted.
#[derive(Default)]
struct Adopted(Mutex<Vec<i64>>);

impl Router<Point> for Adopted {
    fn has_capacity(&self) -> bool {
        true
    }

    fn route(&self, points: Vec<Point>, _: &model::Receipt) -> Result<(), EnqueueError> {
        self.0.lock().extend(points.iter().map(|point| point.0));
        Ok(())
    }
}

/// What the link to node `a` loses.
#[derive(Clone, Copy)]
enum Loss {
    /// The responses to frames with data. Queries work.
    Responses,
    /// The frames with data. Queries work.
    Frames,
    /// Queries too.
    Everything,
}

/// A cluster in which node `a` is the next owner of all points.
struct LossyPeers {
    loss: Loss,
    nodes: Vec<(NodeName, Arc<Receiver<Point>>)>,
}

impl Peers for LossyPeers {
    type Route = Arc<Receiver<Point>>;

    fn nodes(&self) -> Vec<NodeName> {
        self.nodes.iter().map(|(name, _)| name.clone()).collect()
    }

    fn next_owners(&self, _: u64) -> Vec<NodeName> {
        vec!["a".into()]
    }

    async fn connect(&self, node: &str) -> Result<Self::Route, SendError> {
        let (_, receiver) = self.nodes.iter().find(|(name, _)| &**name == node).unwrap();
        Ok(receiver.clone())
    }

    async fn send(&self, node: &str, receiver: &Self::Route, frame: Bytes) -> Result<Reply, SendError> {
        let is_query = frame::split(&frame).unwrap().1 == frame::QUERY;
        let receive = async { receiver.clone().receive(frame).await.unwrap() };

        match self.loss {
            _ if node != "a" => return Ok(receive.await),
            Loss::Responses | Loss::Frames if is_query => return Ok(receive.await),
            Loss::Responses => assert_eq!(receive.await, Reply::Accepted),
            Loss::Frames | Loss::Everything => {}
        }

        sleep(Duration::from_secs(2)).await;
        Err(SendError::Temporary("timed out".to_owned()))
    }
}

/// Transfers [`POINTS`] from the disk. Returns the result, and the points that each node has accepted.
async fn transfer_with<const N: usize>(loss: Loss, names: [&str; N]) -> (Shipped, [Vec<i64>; N]) {
    let adopted = names.map(|_| Arc::new(Adopted::default()));
    let receivers = adopted.iter().map(|adopted| Receiver::<Point>::routing(adopted.clone()));
    let peers = LossyPeers { loss, nodes: names.into_iter().map(NodeName::from).zip(receivers).collect() };

    let directory = tempfile::tempdir().unwrap();
    let until = Instant::now() + Duration::from_secs(60);
    let shipped = ship(undelivered(directory.path(), &POINTS, &[]), &peers, &Unchanged, until).await;

    (shipped, adopted.map(|adopted| adopted.0.lock().clone()))
}

#[tokio::test(start_paused = true)]
async fn frame_whose_responses_are_lost_goes_to_no_second_node() {
    let (shipped, adopted) = transfer_with(Loss::Responses, ["a", "b"]).await;

    assert_eq!(adopted, [POINTS.to_vec(), Vec::new()]);
    assert_eq!(shipped, Shipped { rows: 3, remaining: DrainResult::default() });
}

#[tokio::test(start_paused = true)]
async fn frame_that_never_arrived_goes_to_another_node() {
    for loss in [Loss::Frames, Loss::Everything] {
        let (shipped, adopted) = transfer_with(loss, ["a", "b"]).await;

        assert_eq!(adopted, [Vec::new(), POINTS.to_vec()]);
        assert_eq!(shipped, Shipped { rows: 3, remaining: DrainResult::default() });
    }
}

#[tokio::test(start_paused = true)]
async fn frame_that_no_node_confirms_stays_on_disk() {
    let (shipped, _) = transfer_with(Loss::Everything, ["a"]).await;

    assert_eq!(shipped, Shipped { rows: 0, remaining: DrainResult { lost: 0, on_disk: 3 } });
}
