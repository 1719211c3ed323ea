// Names and colours of states. The server decides which state a partition is in.

import { element } from "./dom.js";
import { number } from "./format.js";
import { badge, joined } from "./widgets.js";

/** @import { Broker, Counts, Partition } from "./types.js" */
/** @import { Tone } from "./widgets.js" */

/**
 * The partition states other than "in sync", each with its filter in `GET /partitions` and its
 * count in `GET /summary`.
 * @type {{state: string, filter: string, count: keyof Counts, label: string, tone: Tone}[]}
 */
export const PARTITION_STATES = [
  {
    state: "OFFLINE",
    filter: "offline",
    count: "offlinePartitions",
    label: "offline",
    tone: "bad",
  },
  {
    state: "UNDER_MIN_ISR",
    filter: "underMinIsr",
    count: "underMinIsrPartitions",
    label: "under min ISR",
    tone: "bad",
  },
  {
    state: "UNDER_REPLICATED",
    filter: "underReplicated",
    count: "underReplicatedPartitions",
    label: "under-replicated",
    tone: "warn",
  },
  {
    state: "REASSIGNING",
    filter: "reassigning",
    count: "reassigningPartitions",
    label: "reassigning",
    tone: "info",
  },
];

/** @param {{state: string}} partition */
export function partitionState({ state }) {
  const known = PARTITION_STATES.find((entry) => entry.state === state);
  return known ? badge(known.tone, known.label) : state === "IN_SYNC" ? "in sync" : state;
}

/**
 * Lists the replicas, and names what is unusual about each.
 * @param {Partition} partition
 * @param {Set<number>} online The brokers that are registered and not fenced.
 */
export function replicaStates({ replicas, addingReplicas, removingReplicas }, online) {
  const marked = replicas.map((id) => {
    const [isNew, isLeaving] = [addingReplicas, removingReplicas].map((ids) => ids?.includes(id));
    const marks = [isNew && "new", isLeaving && "leaving", !online.has(id) && "down"];
    const text = marks.filter(Boolean).join(", ");
    if (!text) return String(id);
    const tone = !online.has(id) ? "bad" : isNew ? "info" : "warn";
    return badge(tone, `broker ${id} (${text})`);
  });
  return joined(marked, ", ");
}

/** @param {Counts} topic */
export function topicState(topic) {
  const badges = PARTITION_STATES.filter(({ count }) => topic[count]).map(
    ({ count, label, tone }) => badge(tone, `${number(topic[count])} ${label}`),
  );
  return badges.length ? element("span", { class: "badges" }, joined(badges, " ")) : "in sync";
}

/** @type {Record<string, [Tone, string]>} */
const SICKNESSES = {
  BROKER_QUARANTINED: ["bad", "quarantined"],
  BROKER_SUSPECTED: ["bad", "appears sick"],
  BROKER_ON_PROBATION: ["warn", "on probation"],
  BROKER_SLOW: ["warn", "slow"],
};

/**
 * Lists what is unusual about a broker, most serious first.
 * @param {Broker} broker
 * @returns {[Tone, string][]}
 */
export function brokerConditions(broker) {
  const { registered, fenced, shuttingDown, cordoned, demoted, directories = [] } = broker;
  /** @type {[Tone, string][]} */
  const found = [];
  if (!registered) found.push(["bad", "not registered"]);
  else if (fenced) found.push(["bad", "fenced"]);
  else if (shuttingDown) found.push(["warn", "shutting down"]);
  for (const { kind } of broker.findings ?? []) {
    const sickness = SICKNESSES[kind];
    if (sickness) found.push(sickness);
  }
  for (const { isOffline, path, id } of directories) {
    if (isOffline) found.push(["bad", `directory ${path ?? id} offline`]);
  }
  if (cordoned) found.push(["info", "cordoned"]);
  if (demoted) found.push(["info", "demoted"]);
  return found;
}

/** @param {Broker} broker */
export function brokerState(broker) {
  const badges = brokerConditions(broker).map(([tone, text]) => badge(tone, text));
  return badges.length ? joined(badges, " ") : "online";
}
