// Keeps the quorum's status, the verdict and the current view up to date. They are polled
// separately, so that a slow scan of the partitions never hides a problem of the quorum.

import { ApiError, get, messageOf, metadataReader } from "./api.js";
import { byId, fill } from "./dom.js";
import { admit, askForToken, handleLogin, isSigningIn } from "./login.js";
import { arrive, handleNavigation } from "./navigation.js";
import { poll } from "./poll.js";
import { currentRoute, hashOf, viewOf } from "./route.js";
import { forgetVerdict, loadVerdict, showVerdict, verdictOf } from "./verdict.js";
import { aclsView, quotasView } from "./views/access.js";
import { brokerView, brokersView } from "./views/brokers.js";
import { eventsView } from "./views/events.js";
import { overview, readSummary } from "./views/overview.js";
import { partitionsView } from "./views/partitions.js";
import { handlePreview } from "./views/preview.js";
import { reassignmentsView } from "./views/reassignments.js";
import { settingsView } from "./views/settings.js";
import { topicView, topicsView } from "./views/topics.js";

/** @import { Read } from "./api.js" */
/** @import { Child } from "./dom.js" */
/** @import { Route } from "./route.js" */
/** @import { Status, Summary } from "./types.js" */
/**
 * @typedef {(route: Route, read: Read, status: Status, summary: Summary | null) =>
 *   Promise<Child[]>} View
 */

/** A verdict that is older than this is withdrawn, even if no request has failed yet. */
const VERDICT_MAX_AGE_MS = 5000;
const NO_RESPONSE = "This node is not responding.";

/** @type {Map<string, View>} */
const VIEWS = new Map(
  Object.entries({
    brokers: brokersView,
    broker: brokerView,
    topics: topicsView,
    topic: topicView,
    partitions: partitionsView,
    reassignments: reassignmentsView,
    events: eventsView,
    acls: aclsView,
    quotas: quotasView,
    settings: settingsView,
  }),
);

/** @type {Status | undefined} */
let status;
/** Why `status` is out of date, or empty if it is current. */
let statusFailure = "";
/** Why the view is out of date, or empty if it is current. */
let viewFailure = "";
/** The hash of the route whose data is on the screen. */
let renderedHash = "";
let expiry = 0;

function showBanner() {
  if (isSigningIn()) return;
  byId("view").className = statusFailure || viewFailure ? "stale" : "";
  if (statusFailure) {
    const context = "Showing the last known state. The overview links to the other nodes.";
    showVerdict({ tone: "bad", headline: statusFailure, context: status ? context : "" });
  } else if (status) {
    showVerdict(verdictOf(status, viewFailure ? [viewFailure] : []));
  }
}

/** @param {unknown} error */
const isUnauthenticated = (error) => error instanceof ApiError && error.status === 401;

async function refreshStatus() {
  if (isSigningIn()) return;
  try {
    // One after the other, so that an invalid token counts as one failed attempt.
    const quorum = await get("quorum");
    const health = await get("quorum/health");
    const isNews = !status || statusFailure !== "";
    [status, statusFailure] = [{ quorum, health }, ""];
    clearTimeout(expiry);
    expiry = setTimeout(expireStatus, VERDICT_MAX_AGE_MS);
    document.title = `${quorum.clusterId}, node ${quorum.nodeId} · DMQ Metadata`;
    fill("node", `Cluster ${quorum.clusterId}, served by node ${quorum.nodeId}`);
    if (!isSigningIn()) admit();
    if (isNews) {
      forgetVerdict();
      wakeVerdict();
      wakeView();
    }
  } catch (error) {
    if (isUnauthenticated(error)) askForToken();
    statusFailure = error instanceof ApiError ? `Request failed: ${error.message}` : NO_RESPONSE;
  }
  showBanner();
}

function expireStatus() {
  statusFailure ||= "Waiting for this node to respond.";
  showBanner();
}

async function refreshVerdict() {
  if (!status || statusFailure || isSigningIn()) return;
  await loadVerdict();
  showBanner();
}

async function refreshView() {
  if (!status || statusFailure || isSigningIn()) return;
  const route = currentRoute();
  const hash = hashOf(route);
  try {
    const view = VIEWS.get(viewOf(route)) ?? overview;
    const read = metadataReader(status.quorum);
    const counts = await readSummary(read);
    const content = await view(route, read, status, counts);
    if (hash !== hashOf(currentRoute())) return;
    fill("view", ...content);
    arrive(route);
    [renderedHash, viewFailure] = [hash, ""];
  } catch (error) {
    if (isUnauthenticated(error)) return wakeStatus();
    viewFailure = `Failed to load this view: ${messageOf(error)}`;
    // The last known state is useful, but not under another view's address.
    if (hash !== renderedHash) fill("view");
  }
  showBanner();
}

const wakeVerdict = poll(refreshVerdict, 4);
const wakeView = poll(refreshView, 4);
const wakeStatus = poll(refreshStatus, 0);
handleLogin(wakeStatus);
handleNavigation(wakeView);
handlePreview(wakeView);
addEventListener("visibilitychange", wakeStatus);
