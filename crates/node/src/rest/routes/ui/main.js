// Asks the node once a second, and at once after the user did something. Addresses are relative, so the page works behind a proxy.

import { byId } from "./dom.js";
import { judge, showEvents, showMetadata, showQuorum, showTopic, showVerdict } from "./views.js";

const PAUSE_MS = 1000;
const PATIENCE_MS = 10000;

// The metadata on the page, and what it depends on.
let shown = {};
// Ends the pause before the next round.
let wake = () => {};

async function follow() {
  for (;;) {
    const woken = new Promise((resolve) => (wake = resolve));
    const began = performance.now();
    if (!document.hidden && byId("login").hidden) await refresh().catch(showFailure);
    // A slow node is asked less often.
    setTimeout(wake, Math.min(Math.max(PAUSE_MS, 4 * (performance.now() - began)), PATIENCE_MS));
    await woken;
  }
}

async function refresh() {
  const quorum = await get("quorum");
  showQuorum(quorum);
  showEvents((await get("quorum/events")).events);
  Object.assign(document.querySelector("main"), { hidden: false, className: "" });
  byId("logout").hidden = !sessionStorage.token;
  if (quorum.state !== "UNINITIALIZED") await refreshMetadata(quorum);
  showVerdict(...judge(quorum, shown.summary));
}

async function refreshMetadata(quorum) {
  const search = byId("search").value.trim();
  const name = new URLSearchParams(location.hash.slice(1)).get("topic") ?? "";
  const key = JSON.stringify([quorum.directoryId, quorum.appliedIndex, search, name]);
  if (key === shown.key) return;
  const [summary, brokers, topic] = await Promise.all([get(`summary?${new URLSearchParams({ search })}`), get("brokers"), findTopic(name)]);
  showMetadata(summary, brokers, search);
  showTopic(name, topic);
  if (name && name !== shown.name) byId("topic-name").focus();
  if (!name && shown.name) [...byId("topics").querySelectorAll("a")].find((link) => link.text === shown.name)?.focus();
  shown = { key, summary, name };
}

async function findTopic(name) {
  if (!name) return null;
  return get(`topics/${encodeURIComponent(name)}`).catch((error) => ([404, 422].includes(error.status) ? null : Promise.reject(error)));
}

async function get(path) {
  const headers = sessionStorage.token ? { Authorization: `Bearer ${sessionStorage.token}` } : {};
  headers.Accept = "application/vnd.dmq.v1+json";
  const answer = await fetch(`api/v1/metadata/${path}`, { headers, signal: AbortSignal.timeout(PATIENCE_MS) });
  const body = await answer.json();
  if (!answer.ok) throw Object.assign(new Error(body.detail ?? answer.statusText), { status: answer.status });
  return body;
}

function showFailure(error) {
  if (error.status === 401) return askForToken(sessionStorage.token ? "The node does not know this token." : "This node needs a token.");
  if (error.status) return showVerdict("bad", `The node refuses: ${error.message}`);
  document.querySelector("main").className = "stale";
  showVerdict("bad", "This node does not answer. The page shows its last answer; the members link to the other nodes.");
}

function askForToken(why) {
  sessionStorage.removeItem("token");
  showVerdict("warn", why);
  document.querySelector("main").hidden = byId("logout").hidden = true;
  byId("login").hidden = false;
  byId("token").focus();
}

byId("login").addEventListener("submit", (event) => {
  event.preventDefault();
  // The token stays in this tab only.
  sessionStorage.token = byId("token").value.trim();
  event.target.reset();
  event.target.hidden = true;
  wake();
});
byId("logout").addEventListener("click", () => {
  sessionStorage.removeItem("token");
  location.reload();
});
addEventListener("keydown", (event) => {
  if (event.target.tagName === "INPUT" || event.ctrlKey || event.metaKey) return;
  if (event.key === "Escape" && shown.name) location.hash = "";
  if (event.key === "/") {
    event.preventDefault();
    byId("search").focus();
  }
});
for (const change of ["input", "hashchange", "visibilitychange"]) addEventListener(change, () => wake());
follow();
