//! Tests the choice of a listener, the check of its identity and the framing.

use dmq_metadata::LeaderEpoch;
use tokio::net::{TcpListener, TcpSocket};

use super::connect::listeners;
use super::*;
use crate::brokers::fixture::{
    Cluster, TOPIC_AUTHORIZATION_FAILED, VERSIONS, accept, config, key, listed, respond,
};
use crate::config::{BrokerTls, TlsFile};

fn with_tls(config: BrokersConfig) -> BrokersConfig {
    let tls = Some(BrokerTls {
        authorities: TlsFile {
            setting: "",
            path: "ca.pem".into(),
        },
        identity: None,
        verifies_hostname: true,
    });
    BrokersConfig { tls, ..config }
}

/// Returns a broker whose listeners have these protocols and ports, and are all called `BROKER`.
fn broker(listeners: &[(&str, u16)]) -> Broker {
    let mut broker = Broker::clone(Cluster::new().image.brokers().next().unwrap());
    let listener = |&(protocol, port): &(&str, u16)| Listener {
        security_protocol: protocol.parse().unwrap(),
        port,
        ..broker.listeners[0].clone()
    };
    broker.listeners = listeners.iter().map(listener).collect();
    broker
}

fn ports(config: &BrokersConfig, broker: &Broker) -> Result<Vec<u16>, String> {
    Ok(listeners(config, broker)?
        .iter()
        .map(|it| it.port)
        .collect())
}

#[test]
fn registration_cannot_choose_the_protocol_of_a_named_listener() {
    let broker = broker(&[("PLAINTEXT", 1)]);
    assert_eq!(ports(&config(Some("BROKER")), &broker), Ok(vec![1]));
    let error = ports(&with_tls(config(Some("BROKER"))), &broker).unwrap_err();
    assert!(error.contains("uses PLAINTEXT, but the nodes expect SSL"));
    let error = ports(&config(Some("CLIENT")), &broker).unwrap_err();
    assert!(error.ends_with("`kafka.brokers.listener` to one of BROKER"));
}

#[test]
fn discovery_prefers_tls_and_never_chooses_sasl() {
    let all = [
        ("SASL_SSL", 1),
        ("SASL_PLAINTEXT", 2),
        ("PLAINTEXT", 3),
        ("SSL", 4),
    ];
    let secure = with_tls(config(None));
    assert_eq!(ports(&config(None), &broker(&all)), Ok(vec![3]));
    assert_eq!(ports(&secure, &broker(&all)), Ok(vec![4, 3]));
    let error = ports(&secure, &broker(&all[..2])).unwrap_err();
    assert!(error.contains("needs credentials"), "{error}");
}

#[test]
fn discovery_prefers_the_inter_broker_listener_if_it_can_use_it() {
    let mut broker = broker(&[
        ("PLAINTEXT", 1),
        ("PLAINTEXT", 2),
        ("SASL_SSL", 3),
        ("SSL", 4),
    ]);
    for (first, expected) in [(2, [2, 4, 1]), (3, [4, 1, 2])] {
        broker.port = first;
        assert_eq!(ports(&with_tls(config(None)), &broker), Ok(expected.into()));
    }
}

fn offsets() -> Inquiry {
    Inquiry::of_offsets([("orders", key(0), LeaderEpoch(0))], false)
}

#[tokio::test]
async fn denial_moves_on_to_the_next_listener_which_is_then_remembered() {
    let first = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let second = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = |socket: &TcpListener| ("PLAINTEXT", socket.local_addr().unwrap().port());
    let mut broker = broker(&[port(&first), port(&second)]);
    broker.listeners[1].name = "OTHER".parse().unwrap();
    let client = Client::new(&config(None), "dmq".parse().unwrap());
    // Each listener serves all connections, so that it does not matter if attempts overlap.
    let serve = async |socket: &TcpListener, error: u8| {
        let mut streams = tokio::task::JoinSet::new();
        loop {
            let (mut stream, _) = socket.accept().await.unwrap();
            streams.spawn(async move {
                for response in [VERSIONS, VERSIONS, &listed(7, error)] {
                    respond(&mut stream, response).await;
                }
            });
        }
    };
    let ask = async |second_error: u8| {
        let mut inquiry = offsets();
        let mut kept = None;
        tokio::select! {
            done = client.inquire(&broker, &mut kept, &mut inquiry, Duration::MAX, &|_| Ok(())) => done.unwrap(),
            () = serve(&first, TOPIC_AUTHORIZATION_FAILED) => {}
            () = serve(&second, second_error) => {}
        }
        (inquiry.ends.len(), inquiry.denied.len())
    };
    assert_eq!(ask(TOPIC_AUTHORIZATION_FAILED).await, (0, 1));
    assert_eq!(ask(0).await, (1, 0));
    assert_eq!(lock(&client.proven)[&broker.id].as_str(), "OTHER");
}

#[tokio::test]
async fn timeout_on_an_open_connection_is_slowness_but_its_loss_is_not() {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let broker = broker(&[("PLAINTEXT", socket.local_addr().unwrap().port())]);
    let client = Client::new(&config(None), "dmq".parse().unwrap());
    for (timeout, stays_open) in [(Duration::ZERO, true), (Duration::MAX, false)] {
        let (connection, stream) =
            tokio::join!(client.connect(&broker, &[], Duration::MAX), accept(&socket));
        let _stream = stays_open.then_some(stream);
        let mut kept = connection.ok();
        let mut inquiry = offsets();
        let asked = client.inquire(&broker, &mut kept, &mut inquiry, timeout, &|_| Ok(()));
        assert_eq!(asked.await.unwrap_err().is_slow, stays_open);
    }
}

#[test]
fn only_online_kafka_brokers_are_dialled() {
    let online = broker(&[("PLAINTEXT", 1)]);
    let fenced = Broker {
        fenced: true,
        ..online.clone()
    };
    let over_rest = Broker {
        kafka: None,
        ..online
    };
    for config in [config(None), config(Some("BROKER"))] {
        assert!(ports(&config, &fenced).is_err() && ports(&config, &over_rest).is_err());
    }
}

#[tokio::test]
async fn discovery_gets_past_listeners_that_refuse_or_hang() {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let hung = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let open = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addresses = [closed.local_addr(), hung.local_addr(), open.local_addr()];
    let all = addresses.map(|it| ("PLAINTEXT", it.unwrap().port()));
    let client = Client::new(&config(None), "dmq".parse().unwrap());
    let broker = broker(&all);
    let (connection, _stream) =
        tokio::join!(client.connect(&broker, &[], Duration::MAX), accept(&open));
    assert_eq!(connection.unwrap().listener.port, all[2].1);
}

#[tokio::test]
async fn denied_identity_check_is_excused_only_on_a_named_listener() {
    for name in [None, Some("BROKER")] {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let broker = broker(&[("PLAINTEXT", socket.local_addr().unwrap().port())]);
        let older_broker = async {
            let (mut stream, _) = socket.accept().await.unwrap();
            let unsupported = b"\0\0\0\x12\0\x23";
            let cluster = b"\0\0\0\x3c\0\0\0\0\0\0\0\0\x04dmq";
            let denied = b"\0\0\0\x20\0\0\0\0\0\x02\0\x1f";
            for response in [VERSIONS, unsupported, cluster, denied] {
                respond(&mut stream, response).await;
            }
        };
        let client = Client::new(&config(name), "dmq".parse().unwrap());
        let (connection, ()) =
            tokio::join!(client.connect(&broker, &[], Duration::MAX), older_broker);
        assert_eq!(connection.is_ok(), name.is_some());
        assert_eq!(client.is_unconfirmed(broker.id), name.is_some());
    }
}

#[tokio::test]
async fn response_must_be_complete_and_within_the_limit() {
    let receive = async |bytes: &[u8]| {
        let mut stream = tokio::io::join(bytes, tokio::io::sink());
        exchange(&mut stream, b"request", 2).await
    };
    assert!(matches!(receive(b"\0\0\0\x02abc").await, Ok(body) if body == b"ab"));
    assert!(matches!(receive(b"\0\0\0\x02a").await, Err(Failure::Io(_))));
    let large = receive(b"\0\0\0\x03abc").await;
    assert!(matches!(large, Err(Failure::Other(text)) if text.ends_with("the limit is 2")));
}

#[tokio::test]
async fn abandoned_work_keeps_the_core_until_it_is_done() {
    let (core, (finish, finished)) = (OneCore::new(), std::sync::mpsc::channel::<()>());
    let mut first = Box::pin(core.run(move || finished.recv()));
    assert!(futures::poll!(&mut first).is_pending());
    drop(first);
    assert_eq!(core.0.available_permits(), 0);
    drop(finish);
    assert_eq!(core.run(|| 7).await, Ok(7));
}
