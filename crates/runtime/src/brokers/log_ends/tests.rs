//! Runs rounds against sockets on which the test responds as a broker.

use tokio::net::TcpListener;

use super::*;
use crate::brokers::fixture::{
    Cluster, TOPIC_AUTHORIZATION_FAILED, accept, config, key, listed, listen, respond, throttled,
};

const BROKER: BrokerId = BrokerId(5);

/// Asks one broker about an offline partition.
struct Rounds {
    cluster: Cluster,
    socket: TcpListener,
    client: Arc<LogEndClient>,
    in_flight: InFlight,
}

impl Rounds {
    async fn new() -> Self {
        let mut cluster = Cluster::new();
        cluster.fence(1);
        Self {
            socket: listen(&mut cluster, BROKER.0).await,
            cluster,
            client: Arc::new(LogEndClient::new(&config(None), "dmq".parse().unwrap())),
            in_flight: InFlight::default(),
        }
    }

    /// Runs a round that waits for nothing.
    async fn run(&mut self) -> Found {
        self.ask([(BROKER, vec![key(0).into()])].into()).await
    }

    async fn ask(&mut self, questions: Questions) -> Found {
        let image = &self.cluster.image;
        (self.client)
            .ask(image, questions, Duration::ZERO, &mut self.in_flight)
            .await
    }

    async fn finish_requests(&self) {
        let mut progress = self.in_flight.0[&BROKER].progress.subscribe();
        let finished = progress.wait_for(|progress| progress.stage != Stage::Slow);
        finished.await.unwrap();
    }

    /// Responds after the round that asked has ended.
    async fn respond_late(&mut self, response: &[u8]) {
        assert!(self.run().await.failed.is_empty());
        let mut stream = accept(&self.socket).await;
        assert!(self.run().await.failed.is_empty());
        respond(&mut stream, response).await;
        self.finish_requests().await;
    }
}

#[tokio::test]
async fn slow_broker_has_not_failed_and_a_later_round_gets_its_response() {
    let mut rounds = Rounds::new().await;
    rounds.respond_late(&listed(0, 0)).await;
    let found = rounds.run().await;
    assert_eq!((found.ends.len(), found.failed.len()), (1, 0));
}

#[tokio::test]
async fn late_response_is_dropped_if_the_log_may_have_changed() {
    let changes: [fn(&mut Rounds); 3] = [
        |rounds| rounds.cluster.unfence(1),
        |rounds| {
            rounds.cluster.unfence(1);
            rounds.cluster.fence(1);
        },
        |rounds| {
            let port = rounds.socket.local_addr().unwrap().port();
            rounds.cluster.fence(BROKER.0);
            rounds.cluster.register_at(BROKER.0, port);
        },
    ];
    for change in changes {
        let mut rounds = Rounds::new().await;
        rounds.respond_late(&listed(0, 0)).await;
        change(&mut rounds);
        assert!(rounds.run().await.ends.is_empty());
    }
}

#[tokio::test]
async fn denial_is_a_response_but_a_closed_connection_is_a_failure() {
    let mut rounds = Rounds::new().await;
    rounds
        .respond_late(&listed(0, TOPIC_AUTHORIZATION_FAILED))
        .await;
    let found = rounds.run().await;
    assert_eq!((found.denied, found.failed), ([key(0).0].into(), [].into()));

    rounds.run().await;
    drop(accept(&rounds.socket).await);
    rounds.finish_requests().await;
    assert_eq!(rounds.run().await.failed, [BROKER].into());
}

#[tokio::test]
async fn broker_is_not_busy_before_its_first_response() {
    let mut rounds = Rounds::new().await;
    assert_eq!(rounds.run().await.busy, [].into());
}

#[tokio::test]
async fn throttled_broker_stays_busy_while_its_next_request_may_time_out() {
    let mut rounds = Rounds::new().await;
    rounds.run().await;
    let mut stream = accept(&rounds.socket).await;
    respond(&mut stream, &listed(9, 0)).await;
    let throttled_at = uptime();
    respond(&mut stream, &throttled()).await;
    // The retry shows that the client has handled the response.
    stream.peek(&mut [0]).await.unwrap();
    let expected_by = rounds.in_flight.0[&BROKER].progress.borrow().expected_by;
    assert!(expected_by > throttled_at + TIMEOUT_MAX);
    assert_eq!(rounds.run().await.busy, [BROKER].into());
}

#[tokio::test]
async fn round_for_other_brokers_loses_no_response() {
    let mut rounds = Rounds::new().await;
    rounds.respond_late(&listed(0, 0)).await;
    rounds.ask(Questions::new()).await;
    assert_eq!(rounds.run().await.ends.len(), 1);
}

#[tokio::test]
async fn unanswered_question_does_not_delay_one_about_another_partition() {
    let mut rounds = Rounds::new().await;
    rounds.run().await;
    rounds.ask([(BROKER, vec![key(1).into()])].into()).await;
    let asked = &rounds.in_flight.0[&BROKER].lasting;
    assert!(asked.keys().map(|it| it.key).eq([key(1)]));
}

#[tokio::test]
async fn retry_inherits_a_response_but_not_a_hung_connection() {
    for has_responded in [true, false] {
        let mut rounds = Rounds::new().await;
        if has_responded {
            rounds.respond_late(&listed(0, 0)).await;
        } else {
            rounds.run().await;
        }
        let (client, image) = (&rounds.client, &rounds.cluster.image);
        client.leave_requested(image, LogEnds::default(), rounds.in_flight);
        // A concurrent request ends later.
        client.leave_requested(image, LogEnds::default(), InFlight::default());
        let (_, inherited) = client.take_requested();
        assert_eq!(inherited.0.contains_key(&BROKER), has_responded);
    }
}
