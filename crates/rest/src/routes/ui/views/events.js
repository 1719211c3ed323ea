// The event history: its own view, the overview's timeline, and the card of a topic or broker.

import { ApiError } from "../api.js";
import { element } from "../dom.js";
import { capitalised, counted, dateTime } from "../format.js";
import { PAGE_SIZE, cursorPager } from "../pager.js";
import { hashOf } from "../route.js";
import { card, joined, link, note, table } from "../widgets.js";

/** @import { Query, Read } from "../api.js" */
/** @import { View } from "../main.js" */
/** @import { Route } from "../route.js" */
/** @import { ClusterEvent, HistoryPage } from "../types.js" */
/** @import { Column, Tone } from "../widgets.js" */

const TIMELINE_MAX = 50;
const RECENT_MAX = 10;
const HOUR_MS = 3600000;
const PERIODS = { "All": undefined, "Last hour": "1", "Last day": "24", "Last week": "168" };

/** @type {Record<string, Tone>} */
const TONES = {
  BROKER_FENCED: "bad",
  BROKER_HELD: "bad",
  BROKER_QUARANTINED: "bad",
  DIRECTORY_FAILED: "bad",
  JOB_FAILED: "bad",
  MEMBER_LOST: "bad",
  TOPIC_OFFLINE: "bad",
  UNCLEAN_ELECTION: "bad",
  BROKER_ON_PROBATION: "warn",
  BROKER_SUSPECTED: "warn",
  INCARNATION_STARTED: "warn",
  JOB_INTERRUPTED: "warn",
  REASSIGNMENT_CANCELLED: "warn",
  STATE_REBUILT: "warn",
  TOPIC_DELETED: "warn",
  BROKER_RELEASED: "good",
  BROKER_UNFENCED: "good",
  CONTROLLER_ELECTED: "good",
  MEMBER_RETURNED: "good",
  TOPIC_ONLINE: "good",
};

/** @type {Record<string, string>} */
const EVIDENCE = {
  CRASHED: "it crashed",
  SESSION_TIMEOUT: "its session timed out",
  CONTROLLED_SHUTDOWN: "it shut down",
  REQUESTED: "it asked to be",
  HELD: "its metadata is from another history",
  FOREIGN_HISTORY: "its metadata is from another history",
  LOST_OFFSET: "it has metadata that a recovery has lost",
  ALL_LOGS_COMPARED: "it has the longest log of all replicas",
  SOME_LOGS_COMPARED: "it has the longest log of the replicas that responded",
  NO_LOGS_COMPARED: "the logs were not compared",
};

/** @type {View} */
export async function eventsView(route, read) {
  const { kind, actor, ofTopic, ofBroker, hours, after } = route;
  // Whole minutes, so that a response can be reused.
  const now = Math.floor(Date.now() / 60000) * 60000;
  const sinceMs = hours ? now - Number(hours) * HOUR_MS : undefined;
  const query = { kind, actor, topic: ofTopic, broker: ofBroker, sinceMs, before: after };
  const page = await readEvents(read, { ...query, limit: PAGE_SIZE });
  const first = { ...route, after: undefined };
  const periods = Object.entries(PERIODS).map(([title, period]) => {
    const href = hashOf({ ...first, hours: period });
    return element("a", { href, "aria-current": period === hours ? "true" : undefined }, title);
  });
  const tools = [
    element("nav", { class: "filters", "aria-label": "Period" }, ...periods),
    cursorPager(route, page?.hasMore ? page.events[0].id : null),
  ];
  const top = { id: "history", title: "Events", isWide: true, tools };
  return [card(top, filterNote(route), eventTable(page, first), ...reachNotes(page))];
}

/**
 * The latest events of a topic or broker.
 * @param {Read} read
 * @param {{topic?: string, broker?: string}} subject
 */
export async function recentEventsCard(read, { topic, broker }) {
  const page = await readEvents(read, { topic, broker, limit: RECENT_MAX });
  const all = { view: "events", ofTopic: topic, ofBroker: broker };
  const top = { id: "history", title: "Recent events", isWide: true };
  return card({ ...top, tools: [link(all, "All its events")] }, eventTable(page, all));
}

/** @param {Read} read */
export async function timelineCard(read) {
  const page = await readEvents(read, { limit: TIMELINE_MAX });
  const top = { id: "events", title: "Events", tools: [link({ view: "events" }, "All events")] };
  if (!page?.events.length) return card(top, note(whyEmpty(page)));
  const items = [...page.events].reverse().map((event) => {
    const time = element("time", {}, dateTime(event.timeMs));
    const text = element("span", {}, describe(event), " (", isolated(event.actor), ")");
    return element("li", { class: TONES[event.kind], "data-key": event.id }, time, text);
  });
  const list = { class: "scroll", "aria-label": "Events, newest first", tabindex: 0 };
  return card(top, element("ol", list, ...items));
}

/**
 * Returns null if the node has no metadata to serve, or if no topic or broker can have this name.
 * @param {Read} read
 * @param {Query} query
 * @returns {Promise<HistoryPage | null>}
 */
async function readEvents(read, query) {
  try {
    return await read("events", query);
  } catch (error) {
    if (error instanceof ApiError && [400, 422, 503].includes(error.status)) return null;
    throw error;
  }
}

/** @param {HistoryPage | null} page */
function whyEmpty(page) {
  return page ? "No events." : "No events are available.";
}

/** @param {ClusterEvent} event */
function describe({ message, evidence, jobId, subject }) {
  const job = jobId === null || subject.startsWith("jobs/") ? "" : `, in job ${jobId}`;
  const why = evidence && (Object.hasOwn(EVIDENCE, evidence) ? EVIDENCE[evidence] : evidence);
  const reason = why ? [": ", isolated(why)] : [];
  return element("span", {}, isolated(capitalised(message)), job, ...reason);
}

/**
 * Keeps right-to-left text from reordering its neighbours.
 * @param {string} text
 */
const isolated = (text) => element("bdi", {}, text);

/**
 * @param {HistoryPage | null} page
 * @param {Route} route The list that a click on a kind or an actor narrows.
 */
function eventTable(page, route) {
  const kindLink = (/** @type {ClusterEvent} */ { kind }) => {
    const attributes = { href: hashOf({ ...route, kind }), class: `badge ${TONES[kind] ?? ""}` };
    return element("a", attributes, kindName(kind));
  };
  /** @type {Column<ClusterEvent>[]} */
  const columns = [
    { title: "Time", cell: ({ timeMs }) => dateTime(timeMs) },
    { title: "Kind", cell: kindLink },
    { title: "Actor", cell: ({ actor }) => link({ ...route, actor }, actor) },
    { title: "What happened", style: "text", cell: describe },
    { title: "Subject", style: "name", cell: subjectLink },
    { title: "Index", style: "number index", cell: ({ index }) => index },
  ];
  const rows = [...(page?.events ?? [])].reverse();
  const label = "Events, newest first";
  return table({ label, columns, rows, key: ({ id }) => id, empty: whyEmpty(page) });
}

/** @param {string} kind */
const kindName = (kind) => kind.toLowerCase().replaceAll("_", " ").replace("acl", "ACL");

/** @param {ClusterEvent} event */
function subjectLink({ subject }) {
  const [resource, name] = subject.split("/");
  if (resource === "topics") return link({ topic: name }, subject);
  if (resource === "brokers" && name !== "default") return link({ broker: name }, subject);
  return resource === "jobs" ? link({ view: "reassignments" }, subject) : subject;
}

/** @param {Route} route */
function filterNote({ kind, actor, ofTopic, ofBroker, hours }) {
  const filters = { kind: kind && kindName(kind), actor, topic: ofTopic, broker: ofBroker };
  const active = Object.entries(filters).filter(([, value]) => value);
  if (!active.length) return note("Select a kind or an actor to see only its events.");
  const names = active.map(([name, value]) => `${name} ${value}`);
  return note("Only ", joined(names, " and "), ". ", link({ view: "events", hours }, "Show all"));
}

/** @param {HistoryPage | null} page */
function reachNotes(page) {
  if (!page?.startsAtMs) return [];
  const truncated = page.truncated.map(({ kind, dropped, startsAtMs }) => {
    const events = counted(dropped, `“${kindName(kind)}” event`);
    return note(`It has dropped ${events} from before ${dateTime(startsAtMs)}.`);
  });
  return [note(`The history starts at ${dateTime(page.startsAtMs)}.`), ...truncated];
}
