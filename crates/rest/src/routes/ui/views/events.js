// One timeline of elections, lost members and fenced brokers, as this node saw them.

import { get } from "../api.js";
import { element } from "../dom.js";
import { capitalised, dateTime } from "../format.js";
import { card } from "../widgets.js";

/** @import { DirectoryEvent, HealthEvent, RoleEvent } from "../types.js" */
/** @import { Tone } from "../widgets.js" */
/**
 * @typedef {{events: HealthEvent[], offlineDirectories?: DirectoryEvent[],
 *   moves?: {timestamp: number, message: string}[],
 *   quarantines?: {timestamp: number, stage: string, message: string}[]}} HealthEvents
 */
/** @typedef {{key: string, timestamp: number, tone: Tone, text: string}} Line */

/** @type {Record<string, [tone: Tone, subject: string, predicate: string]>} */
const HEALTH_EVENTS = {
  MEMBER_LOST: ["bad", "Node", "stopped responding"],
  MEMBER_RETURNED: ["good", "Node", "is responding again"],
  BROKER_REGISTERED: ["", "Broker", "registered"],
  BROKER_UNFENCED: ["good", "Broker", "was unfenced"],
  BROKER_FENCED: ["bad", "Broker", "was fenced"],
  BROKER_UNREGISTERED: ["", "Broker", "was unregistered"],
};

/** @type {Record<string, string>} */
const FENCE_REASONS = {
  CRASHED: "it crashed",
  SESSION_TIMEOUT: "its session timed out",
  CONTROLLED_SHUTDOWN: "it shut down",
  REQUESTED: "it asked to be",
  HELD: "its metadata is from another history",
};

export async function eventsCard() {
  /** @type {[{events: RoleEvent[]}, HealthEvents]} */
  const [roles, health] = await Promise.all([get("quorum/events"), get("quorum/health/events")]);
  const lines = [...roles.events.flatMap(roleLines), ...health.events.map(healthLine)];
  for (const { timestamp, brokerId, directoryId } of health.offlineDirectories ?? []) {
    const text = `Log directory ${directoryId} of broker ${brokerId} went offline`;
    lines.push({ key: `${timestamp} ${directoryId}`, timestamp, tone: "bad", text });
  }
  for (const { timestamp, message: text } of health.moves ?? []) {
    lines.push({ key: `${timestamp} ${text}`, timestamp, tone: "warn", text: capitalised(text) });
  }
  for (const { timestamp, stage, message: text } of health.quarantines ?? []) {
    const tone = stage === "QUARANTINED" ? "bad" : stage === "RELEASED" ? "good" : "warn";
    lines.push({ key: `${timestamp} ${text}`, timestamp, tone, text: capitalised(text) });
  }
  lines.sort((a, b) => a.timestamp - b.timestamp).reverse();
  const items = lines.map(({ key, timestamp, tone, text }) => {
    const time = element("time", {}, dateTime(timestamp));
    return element("li", { class: tone, "data-key": key }, time, element("span", {}, text));
  });
  const list = { class: "scroll", "aria-label": "Events, newest first", tabindex: 0 };
  return card({ id: "events", title: "Events" }, element("ol", list, ...items));
}

/**
 * @param {HealthEvent} event
 * @returns {Line}
 */
function healthLine({ sequence, timestamp, kind, id, reason }) {
  const [tone, subject, predicate] = HEALTH_EVENTS[kind] ?? ["", "ID", kind];
  const why = reason ? `: ${FENCE_REASONS[reason] ?? reason}` : "";
  const text = `${subject} ${id} ${predicate}${why}`;
  return { key: `health ${sequence}`, timestamp, tone, text };
}

/**
 * Describes how an event differs from the one before it.
 * @param {RoleEvent} event
 * @param {number} at
 * @param {RoleEvent[]} events
 * @returns {Line[]}
 */
function roleLines({ sequence, timestamp, term, leaderId, membershipIndex, stopping }, at, events) {
  const before = at ? events[at - 1] : undefined;
  /** @type {[Tone, string][]} */
  const found = [];
  if (sequence === 1) found.push(["", "This node started"]);
  // The index is 0 until the node has loaded or received its first membership.
  if (before?.membershipIndex && before.membershipIndex !== membershipIndex) {
    found.push(["", "Membership changed"]);
  }
  if (leaderId === null) {
    if (before?.leaderId) found.push(["warn", `Node ${before.leaderId} is no longer the leader`]);
  } else if (before?.leaderId !== leaderId || before.term !== term) {
    found.push(["good", `Node ${leaderId} became leader in term ${term}`]);
  }
  if (stopping && !before?.stopping) found.push(["warn", "This node is shutting down"]);
  return found.map(([tone, text]) => ({ key: `${sequence} ${text}`, timestamp, tone, text }));
}
