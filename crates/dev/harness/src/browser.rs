//! Drives headless Chromium through `WebDriver`. The browser can only reach the loopback interface.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use dmq_api::client::http_builder;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use crate::local::{Process, WAIT_TIMEOUT, free_port, wait_until};

/// `WebDriver` code of the Tab key, for [`Browser::press`].
pub const TAB: char = '\u{e004}';
pub const ENTER: char = '\u{e007}';
pub const ESCAPE: char = '\u{e00c}';

const FLAGS: [&str; 11] = [
    "--headless",
    // The sandbox fails as root, and where AppArmor restricts user namespaces, as on Ubuntu. The
    // browser loads only our own pages.
    "--no-sandbox",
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

/// A browser window that is closed on drop.
pub struct Browser {
    driver: Process,
    http: reqwest::Client,
    session: String,
    _dir: tempfile::TempDir,
}

impl Browser {
    /// Starts `chromedriver` and opens a browser session.
    pub async fn start() -> anyhow::Result<Self> {
        let (dir, port) = (tempfile::tempdir()?, free_port()?);
        let mut command = Command::new("chromedriver");
        command
            .arg(format!("--port={port}"))
            .env("TMPDIR", dir.path())
            .process_group(0);
        let mut browser = Self {
            driver: Process::start(&mut command, dir.path().join("log"))?,
            http: http_builder().timeout(WAIT_TIMEOUT).build()?,
            session: format!("http://127.0.0.1:{port}"),
            _dir: dir,
        };
        let status = format!("{}/status", browser.session);
        wait_until("chromedriver is listening", async || {
            Ok(browser.http.get(&status).send().await.ok())
        })
        .await?;
        let capabilities =
            json!({"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": FLAGS}}}});
        let created = browser.call("session", capabilities).await?;
        browser.session = format!(
            "{}/session/{}",
            browser.session,
            created["sessionId"]
                .as_str()
                .context("response has no session ID")?
        );
        Ok(browser)
    }

    /// Opens the web UI of the node on the given REST port.
    pub async fn open(&self, port: u16) -> anyhow::Result<()> {
        self.visit(&format!("http://127.0.0.1:{port}/")).await
    }

    /// Opens any page.
    pub async fn visit(&self, url: &str) -> anyhow::Result<()> {
        self.call("url", json!({"url": url})).await.map(drop)
    }

    /// Evaluates a JavaScript expression.
    pub async fn value(&self, expression: &str) -> anyhow::Result<Value> {
        self.call(
            "execute/sync",
            json!({"script": format!("return {expression}"), "args": []}),
        )
        .await
    }

    /// Returns the text of each visible element that matches a CSS selector. Table cells are
    /// separated by tabs.
    pub async fn texts(&self, selector: &str) -> anyhow::Result<Vec<String>> {
        let texts = format!(
            "[...document.querySelectorAll({selector:?})].filter(e => e.checkVisibility()).map(e => e.innerText)"
        );
        Ok(serde_json::from_value(self.value(&texts).await?)?)
    }

    /// Waits until [`Self::texts`] satisfies the predicate.
    pub async fn wait(
        &self,
        selector: &str,
        predicate: impl Fn(&[String]) -> bool,
    ) -> anyhow::Result<()> {
        let mut last = Vec::new();
        let waited = wait_until("the page has the expected content", async || {
            last = self.texts(selector).await?;
            Ok(predicate(&last).then_some(()))
        });
        waited
            .await
            .with_context(|| format!("`{selector}` shows {last:?}"))
    }

    /// Presses the keys in sequence.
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

    /// Emulates a screen size and colour scheme (`light` or `dark`).
    pub async fn emulate_screen(
        &self,
        width: u32,
        height: u32,
        scheme: &str,
    ) -> anyhow::Result<()> {
        let size = json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600});
        self.tools("Emulation.setDeviceMetricsOverride", size)
            .await?;
        let colours = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.tools("Emulation.setEmulatedMedia", colours)
            .await
            .map(drop)
    }

    /// Takes a PNG screenshot.
    pub async fn screenshot(&self) -> anyhow::Result<Vec<u8>> {
        let taken = self.tools("Page.captureScreenshot", json!({})).await?;
        Ok(base64::prelude::BASE64_STANDARD.decode(
            taken["data"]
                .as_str()
                .context("response has no screenshot")?,
        )?)
    }

    async fn tools(&self, command: &str, parameters: Value) -> anyhow::Result<Value> {
        self.call(
            "goog/cdp/execute",
            json!({"cmd": command, "params": parameters}),
        )
        .await
    }

    async fn call(&self, path: &str, body: Value) -> anyhow::Result<Value> {
        let response = self
            .http
            .post(format!("{}/{path}", self.session))
            .json(&body)
            .send()
            .await?;
        let is_done = response.status().is_success();
        let value = response.json::<Value>().await?["value"].take();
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
