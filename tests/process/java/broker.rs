//! A fake Java broker. It never rediscovers the controller, so only a push can redirect it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::local::{HttpResponse, wait_until};
use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::golden::masked;
use super::wire::{self, Caller};

/// An HTTP server on loopback that runs until the test's runtime shuts down.
#[derive(Clone)]
pub(crate) struct Broker {
    pub(crate) id: u32,
    pub(crate) port: u16,
    state: Arc<Mutex<State>>,
}

/// The broker's state, and switches for injecting faults.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) controller: String,
    /// The accepted pushes, with volatile values masked.
    pub(crate) pushes: Vec<Value>,
    /// The version in the most recent push that carried one.
    pub(crate) version: u64,
    /// Whether to reject pushes with a 200 response that has `success: false`.
    pub(crate) rejects: bool,
    /// Whether to close every connection without responding.
    is_stopped: bool,
    /// Whether to read requests and never respond.
    pub(crate) hangs: bool,
    /// A broker id to put in responses instead of the real one.
    pub(crate) responds_as: Option<u32>,
    /// The number of rejected or dropped pushes, not counting controller announcements.
    pub(crate) rejected_pushes: u32,
    /// How long to sleep before processing a controller announcement.
    pub(crate) sleep: Duration,
    /// Simulates a delayed announcement of this URL, which arrives right after the next
    /// announcement of a different controller.
    pub(crate) delayed_announcement: Option<String>,
}

impl Broker {
    pub(crate) async fn listen(id: u32) -> anyhow::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let port = listener.local_addr()?.port();
        let broker = Self {
            id,
            port,
            state: Arc::default(),
        };
        let server = broker.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(server.clone().serve(BufReader::new(stream)));
            }
        });
        Ok(broker)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn registration(&self) -> Value {
        json!({"rack": "default", "port": self.port, "host": "127.0.0.1", "id": self.id})
    }

    /// Runs the broker's startup sequence: discovery, registration, first pull and heartbeats.
    pub(crate) async fn join(&self, node: &str) -> anyhow::Result<()> {
        self.register(node).await?;
        self.open_port();
        self.wait_until_online().await
    }

    /// Runs the startup steps that precede opening the port, and returns the pulled metadata.
    pub(crate) async fn register(&self, node: &str) -> anyhow::Result<Value> {
        wait_until("the broker is registered", async || {
            let found = Caller::broker(node).get("/controller").await?;
            let Some(url) = found.json["controllerUrl"].as_str() else {
                return Ok(None);
            };
            url.clone_into(&mut self.state().controller);
            let caller = Caller::broker(url);
            let registered = caller.post("/brokers", &self.registration()).await?;
            let pulled = caller.get("/cluster").await?;
            Ok((registered.is_success() && pulled.is_success()).then_some(pulled.json))
        })
        .await
    }

    pub(crate) fn open_port(&self) {
        self.state().is_stopped = false;
    }

    pub(crate) async fn wait_until_online(&self) -> anyhow::Result<()> {
        let path = format!("/brokers/{}", self.id);
        wait_until("the broker is online", async || {
            self.heartbeat().await?;
            let found = self.caller().get(&path).await?;
            Ok((found.json["status"] == "ONLINE").then_some(()))
        })
        .await
    }

    /// Stops brokers listed in `services.json` simultaneously, and waits until the controller
    /// notices. The controller sends each broker one push at a time, so a second dropped push
    /// proves that it saw the first one fail.
    pub(crate) async fn stop(brokers: &[&Self]) -> anyhow::Result<()> {
        for broker in brokers {
            let mut state = broker.state();
            state.is_stopped = true;
            state.rejected_pushes = 0;
        }
        wait_until("the controller has noticed the stop", async || {
            let is_noticed = brokers
                .iter()
                .all(|broker| broker.state().rejected_pushes >= 2);
            Ok(is_noticed.then_some(()))
        })
        .await
    }

    /// Returns a client for the node that this broker considers the controller.
    pub(crate) fn caller(&self) -> Caller {
        Caller::broker(&self.state().controller)
    }

    pub(crate) async fn heartbeat(&self) -> anyhow::Result<HttpResponse> {
        self.caller()
            .post_empty(&format!("/heartbeat/{}", self.id))
            .await
    }

    /// Waits for exactly this push and removes it from the list, keeping earlier pushes.
    pub(crate) async fn receives(&self, expected: &Value) -> anyhow::Result<()> {
        let waited = wait_until("the push arrives", async || {
            let pushes = &mut self.state().pushes;
            let position = pushes.iter().position(|push| push == expected);
            Ok(position.map(|position| drop(pushes.remove(position))))
        })
        .await;
        waited.with_context(|| {
            format!(
                "broker {} expected {expected} but received {}",
                self.id,
                json!(self.state().pushes)
            )
        })
    }

    async fn serve(self, mut stream: BufReader<TcpStream>) -> anyhow::Result<()> {
        loop {
            let (line, push) = wire::read(&mut stream).await?;
            ensure!(line == "POST /api/v1/storage/metadata HTTP/1.1");
            ensure!(push.header("content-type") == Some("application/json"));
            if self.state().hangs {
                std::future::pending::<()>().await;
            }
            if push.json["updateType"] == "CONTROLLER_CHANGED" {
                let sleep = self.state().sleep;
                tokio::time::sleep(sleep).await;
            }
            let (success, id) = {
                let mut state = self.state();
                let success = state.take(&push.json);
                ensure!(!state.is_stopped, "the broker is stopped");
                (success, state.responds_as.unwrap_or(self.id))
            };
            let code = if success { "NONE" } else { "PROCESSING_ERROR" };
            let body = json!({
                "success": success, "errorCode": code, "errorMessage": null, "processedTimestamp": 1, "brokerId": id,
            })
            .to_string();
            let head =
                "HTTP/1.1 200 \r\nContent-Type: application/json\r\nTransfer-Encoding: chunked";
            let response = format!("{head}\r\n\r\n{:x}\r\n{body}\r\n0\r\n\r\n", body.len());
            stream.write_all(response.as_bytes()).await?;
        }
    }
}

impl State {
    fn take(&mut self, push: &Value) -> bool {
        if self.rejects || self.is_stopped {
            self.rejected_pushes += u32::from(push["updateType"] != "CONTROLLER_CHANGED");
            return false;
        }
        if let Some(url) = push["controllerUrl"].as_str() {
            let late = self.delayed_announcement.take_if(|late| late != url);
            self.controller = late.unwrap_or_else(|| url.to_owned());
        }
        self.version = push["version"].as_u64().unwrap_or(self.version);
        self.pushes.push(masked(push));
        true
    }
}
