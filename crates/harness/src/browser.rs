//! A headless Chromium, steered by `WebDriver`. It reaches the loopback only.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use dmq_api::client::http_builder;
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use serde_json::{Value, json};

use crate::local::{PATIENCE, Process, free_port, wait_until};

/// The key Tab, for [`Browser::press`].
pub const TAB: char = '\u{e004}';
/// The key Enter.
pub const ENTER: char = '\u{e007}';
/// The key Escape.
pub const ESCAPE: char = '\u{e00c}';

const FLAGS: [&str; 10] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--no-proxy-server",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

/// One window. It closes with this value.
pub struct Browser {
    driver: Process,
    http: reqwest::Client,
    session: String,
    _folder: tempfile::TempDir,
}

impl Browser {
    /// Starts `chromedriver`, which starts the browser.
    pub async fn start() -> anyhow::Result<Self> {
        let (folder, port) = (tempfile::tempdir()?, free_port()?);
        let mut command = Command::new("chromedriver");
        command
            .arg(format!("--port={port}"))
            .env("TMPDIR", folder.path())
            .process_group(0);
        let mut browser = Self {
            driver: Process::start(&mut command, folder.path().join("log"))?,
            http: http_builder().timeout(PATIENCE).build()?,
            session: format!("http://127.0.0.1:{port}"),
            _folder: folder,
        };
        let status = format!("{}/status", browser.session);
        wait_until("the driver listens", async || {
            Ok(browser.http.get(&status).send().await.ok())
        })
        .await?;
        // Chromium does not start as root with its sandbox.
        let flags: Vec<&str> = FLAGS
            .into_iter()
            .chain(geteuid().is_root().then_some("--no-sandbox"))
            .collect();
        let wish =
            json!({"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": flags}}}});
        let made = browser.call("session", wish).await?;
        browser.session = format!(
            "{}/session/{}",
            browser.session,
            made["sessionId"].as_str().context("no session")?
        );
        Ok(browser)
    }

    /// Opens the page of the node with this REST port.
    pub async fn open(&self, port: u16) -> anyhow::Result<()> {
        self.call("url", json!({"url": format!("http://127.0.0.1:{port}/")}))
            .await
            .map(drop)
    }

    /// The value of a JavaScript expression.
    pub async fn value(&self, expression: &str) -> anyhow::Result<Value> {
        self.call(
            "execute/sync",
            json!({"script": format!("return {expression}"), "args": []}),
        )
        .await
    }

    /// The texts of the visible elements that a CSS selector finds. Tabs separate the cells of a row.
    pub async fn texts(&self, selector: &str) -> anyhow::Result<Vec<String>> {
        let texts = format!(
            "[...document.querySelectorAll({selector:?})].filter(e => e.checkVisibility()).map(e => e.innerText)"
        );
        Ok(serde_json::from_value(self.value(&texts).await?)?)
    }

    /// Waits until [`Self::texts`] pass a test.
    pub async fn wait(
        &self,
        selector: &str,
        is_right: impl Fn(&[String]) -> bool,
    ) -> anyhow::Result<()> {
        let mut last = Vec::new();
        let waited = wait_until("the page is right", async || {
            last = self.texts(selector).await?;
            Ok(is_right(&last).then_some(()))
        });
        waited
            .await
            .with_context(|| format!("`{selector}` shows {last:?}"))
    }

    /// Presses one key after the other.
    pub async fn press(&self, keys: &str) -> anyhow::Result<()> {
        let strokes: Vec<Value> = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key})))
            .collect();
        self.call(
            "actions",
            json!({"actions": [{"type": "key", "id": "keyboard", "actions": strokes}]}),
        )
        .await
        .map(drop)
    }

    /// Plays a screen of this size. `scheme` is `light` or `dark`.
    pub async fn screen(&self, width: u32, height: u32, scheme: &str) -> anyhow::Result<()> {
        let size = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        self.tools("Emulation.setDeviceMetricsOverride", size)
            .await?;
        let colours = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.tools("Emulation.setEmulatedMedia", colours)
            .await
            .map(drop)
    }

    /// The screen as PNG.
    pub async fn picture(&self) -> anyhow::Result<Vec<u8>> {
        let taken = self.tools("Page.captureScreenshot", json!({})).await?;
        Ok(base64::prelude::BASE64_STANDARD
            .decode(taken["data"].as_str().context("no picture")?)?)
    }

    async fn tools(&self, command: &str, parameters: Value) -> anyhow::Result<Value> {
        self.call(
            "goog/cdp/execute",
            json!({"cmd": command, "params": parameters}),
        )
        .await
    }

    async fn call(&self, path: &str, body: Value) -> anyhow::Result<Value> {
        let answer = self
            .http
            .post(format!("{}/{path}", self.session))
            .json(&body)
            .send()
            .await?;
        let is_done = answer.status().is_success();
        let value = answer.json::<Value>().await?["value"].take();
        ensure!(is_done, "{path}: {}", value["message"]);
        Ok(value)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if let Some(group) = Pid::from_raw(self.driver.id().cast_signed()) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}
