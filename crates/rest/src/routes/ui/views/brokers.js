// The list of brokers, and one broker's details.

import { loadChart } from "../chart.js";
import { element } from "../dom.js";
import { bytes, dateTime, duration, number } from "../format.js";
import { parentOf } from "../navigation.js";
import { PAGE_SIZE, emptyPage, numberedPager, offsetOf } from "../pager.js";
import { brokerSizes } from "../sizes.js";
import { brokerConditions, brokerState } from "../states.js";
import { badge, bar, card, facts, link, message, note, table } from "../widgets.js";
import { recentEventsCard } from "./events.js";
import { partitionsCard } from "./partitions.js";
import { settingsCard } from "./settings.js";

/** @import { Read } from "../api.js" */
/** @import { View } from "../main.js" */
/** @import { Broker, BrokerHealth, Load, Registration } from "../types.js" */
/** @import { Column } from "../widgets.js" */

/**
 * @param {Broker[]} brokers
 * @returns {Column<Broker>[]}
 */
const columnsFor = (brokers) => [
  { title: "Broker", sort: "id", cell: ({ id }) => link({ broker: String(id) }, id) },
  { title: "State", sort: "state", cell: brokerState },
  { title: "Replicas", sort: "replicas", style: "number", cell: (row) => number(row.replicas) },
  { title: "Leaders", sort: "leaders", style: "number", cell: (row) => number(row.leaders) },
  ...(brokers.some(({ size }) => size) ? sizeColumns(brokers) : []),
  { title: "Address", cell: ({ address }) => address },
  { title: "Rack", sort: "rack", cell: ({ rack }) => rack },
];

/**
 * @param {Broker[]} brokers
 * @returns {Column<Broker>[]}
 */
function sizeColumns(brokers) {
  const most = Math.max(...brokers.map(({ size }) => size?.bytes ?? 0));
  const used = (/** @type {Broker} */ { size }) => {
    const text = bytes(size?.bytes);
    return text && bar(size?.bytes ?? 0, most, text);
  };
  return [
    { title: "Size", sort: "size", cell: used },
    { title: "Free disk", sort: "free", style: "number", cell: freeDisk },
    { title: "Measured", style: "number", cell: measured },
  ];
}

/** @param {Broker} broker */
function freeDisk({ size }) {
  const [free, capacity] = [bytes(size?.freeBytes), bytes(size?.capacityBytes)];
  return free && capacity ? `${free} of ${capacity}` : free;
}

/** @param {Broker} broker */
function measured({ size }) {
  if (!size) return null;
  const age = size.ageMs === null ? "never" : `${duration(size.ageMs)} ago`;
  if (!size.error) return age;
  return element("span", { title: size.error }, badge("warn", `${age}, failing`));
}

/** @param {Broker} broker */
const urgency = (broker) =>
  brokerConditions(broker).reduce((sum, [tone]) => sum + (tone === "info" ? 1 : 2), 0);

/** @type {Map<string, (a: Broker, b: Broker) => number>} */
const ORDERS = new Map([
  ["id", (a, b) => a.id - b.id],
  ["state", (a, b) => urgency(b) - urgency(a)],
  ["replicas", (a, b) => a.replicas - b.replicas],
  ["leaders", (a, b) => a.leaders - b.leaders],
  ["size", (a, b) => (a.size?.bytes ?? -1) - (b.size?.bytes ?? -1)],
  ["free", (a, b) => (a.size?.freeBytes ?? -1) - (b.size?.freeBytes ?? -1)],
  ["rack", (a, b) => (a.rack ?? "").localeCompare(b.rack ?? "")],
]);

/**
 * @param {Read} read
 * @returns {Promise<{brokers: Broker[], unknown: string}>} With the reason if sizes are unknown.
 */
async function readBrokers(read) {
  const sizes = brokerSizes();
  /** @type {[{brokers: Load[]}, Registration[]]} */
  const [load, registrations] = await Promise.all([read("load"), read("brokers")]);
  const byId = new Map(registrations.map((broker) => [broker.id, broker]));
  const { known, unknown } = await sizes;
  /** @type {BrokerHealth} */
  const health = await read("broker-health");
  const { logDirectories = [], demotedBrokers = [], quarantines = [] } = health;
  const findings = health.problems.concat(health.warnings ?? []);
  const brokers = load.brokers.map((it) => ({
    ...byId.get(it.id),
    ...it,
    demoted: demotedBrokers.includes(it.id),
    quarantine: quarantines.find(({ brokerId }) => brokerId === it.id),
    findings: findings.filter(({ subject }) => subject === `broker/${it.id}`),
    size: known.get(it.id),
    directories: logDirectories.filter(({ brokerId }) => brokerId === it.id),
  }));
  return { brokers, unknown };
}

/** @type {View} */
export async function brokersView(requested, read) {
  const route = { ...requested, sort: ORDERS.has(requested.sort ?? "") ? requested.sort : "state" };
  const { brokers, unknown } = await readBrokers(read);
  const search = (route.search ?? "").toLowerCase();
  const matching = brokers
    .filter(({ id, address, rack }) => [id, address, rack].join(" ").toLowerCase().includes(search))
    .sort(ORDERS.get(route.sort ?? ""));
  if (route.order === "desc") matching.reverse();
  const rows = matching.slice(offsetOf(route), offsetOf(route) + PAGE_SIZE);
  const none = brokers.length ? "No matching brokers." : "No brokers are registered.";
  const empty = emptyPage(route, none);
  const tools = [numberedPager(route, matching.length)];
  const columns = columnsFor(brokers);
  const list = card(
    { id: "brokers", title: "Brokers", isWide: true, tools },
    table({ label: "Brokers", columns, rows, key: ({ id }) => id, empty, route }),
    note(...message(unknown)),
  );
  if (!matching.length) return [list];
  return [card({ id: "load", title: "Broker load", isWide: true }, loadChart(matching)), list];
}

/** @type {View} */
export async function brokerView(route, read) {
  const broker = (await readBrokers(read)).brokers.find(({ id }) => String(id) === route.broker);
  const tools = [link(parentOf(route), "Close")];
  const top = { id: "broker", title: `Broker ${route.broker}`, isWide: true, tools };
  const events = await recentEventsCard(read, route);
  if (!broker) return [card(top, note("This broker does not exist.")), events];
  const details = facts({
    "State": brokerState(broker),
    "Quarantine": quarantineOf(broker),
    "Reason": broker.quarantine?.reason ?? null,
    "Rack": broker.rack ?? "–",
    "Replicas": number(broker.replicas),
    "Leaders": number(broker.leaders),
    "Preferred leaders": number(broker.preferredLeaders),
    "Only copies": number(broker.onlyCopies),
    "Size": bytes(broker.size?.bytes),
    "Free disk": freeDisk(broker),
    "Measured": measured(broker),
    "Address": broker.address ?? "–",
    "Registered": broker.registeredAt ? dateTime(broker.registeredAt) : "–",
  });
  const cards = await Promise.all([
    partitionsCard(route, read),
    settingsCard(read, `brokers/${broker.id}`, "Settings"),
  ]);
  const error = broker.size?.error ? `Failed to measure this broker: ${broker.size.error}` : "";
  const about = card(top, details, note(error), listeners(broker));
  return [about, ...directoryCards(broker), ...cards, events];
}

/** @param {Broker} broker */
function quarantineOf({ quarantine: it }) {
  return it ? `${it.isAutomatic ? "automatic" : "manual"}, since ${dateTime(it.sinceMs)}` : null;
}

/** @param {Broker} broker */
function listeners({ listeners: rows = [] }) {
  /** @type {Column<typeof rows[0]>[]} */
  const columns = [
    { title: "Listener", cell: ({ name }) => name },
    { title: "Address", cell: ({ host, port }) => `${host}:${port}` },
    { title: "Protocol", cell: ({ securityProtocol }) => securityProtocol },
  ];
  return table({ label: "Listeners", columns, rows, key: ({ name }) => name, empty: "" });
}

/** @param {Broker} broker */
function directoryCards({ directories: rows = [] }) {
  if (!rows.length) return [];
  /** @type {Column<typeof rows[0]>[]} */
  const columns = [
    { title: "Path", cell: ({ path }) => path },
    { title: "ID", cell: ({ id }) => id },
    { title: "State", cell: ({ isOffline }) => (isOffline ? badge("bad", "offline") : "online") },
    { title: "Disk used", cell: ({ percentUsed: used }) => (used === null ? null : `${used}%`) },
    { title: "Offline replicas", style: "number", cell: (row) => number(row.offlineReplicas) },
  ];
  const label = "Log directories";
  const list = table({ label, columns, rows, key: ({ id, path }) => `${id} ${path}`, empty: "" });
  return [card({ id: "directories", title: label, isWide: true }, list)];
}
