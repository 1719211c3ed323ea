// The partitions that are moving, with their progress, and what a drain has left to do.

import { get } from "../api.js";
import { latest } from "../background.js";
import { byteRate, bytes, counted, duration, number } from "../format.js";
import { PAGE_SIZE, emptyPage, numberedPager, offsetOf } from "../pager.js";
import { whyUnknown } from "../sizes.js";
import { partitionState } from "../states.js";
import {
  badge, bar, card, command, facts, joined, link, message, note, table,
} from "../widgets.js";
import { partitionKey } from "./partitions.js";
import { previewCard } from "./preview.js";
import { throttleOf, unfinishedNotice } from "./unfinished.js";

/** @import { Child } from "../dom.js" */
/** @import { View } from "../main.js" */
/** @import { Route } from "../route.js" */
/** @import { Copy, CordonedBroker, Move, Partition, PartitionList } from "../types.js" */
/** @import { Progress, Registration, Throttles } from "../types.js" */
/** @import { Column } from "../widgets.js" */
/** @typedef {Partial<Move> & Partial<Partition> & Pick<Move, "topicName" | "partitionId">} Row */

/** As many as `GET /reassignments/progress` lists. */
const MOVES_MAX = 1000;
/** Progress that is older than this says so. */
const LATE_MS = 5000;
/** A throttled broker copies in bursts, so a new move can wait this long for its first bytes. */
const WARM_UP_MS = 30000;

/** @type {View} */
export async function reassignmentsView(route, read, _status, summary) {
  const moving = summary?.reassigningPartitions ?? 0;
  /** @type {() => Promise<Progress>} */
  const readProgress = () => get("reassignments/progress");
  const [response, notice, list, brokers, throttles] = await Promise.all([
    latest({ key: "progress", intervalMs: 0 }, readProgress),
    unfinishedNotice(read, moving),
    /** @type {Promise<PartitionList>} */ (read("reassignments", { limit: MOVES_MAX })),
    /** @type {Promise<Registration[]>} */ (read("brokers")),
    /** @type {Promise<Throttles>} */ (read("reassignments/throttles")),
  ]);
  const progress = response.body;
  const partitions = new Map(list.partitions.map((row) => [partitionKey(row), row]));
  // Without the progress, the metadata still tells which partitions move and what they wait for.
  const rows =
    progress?.moves.map((move) => ({ ...move, ...partitions.get(partitionKey(move)) })) ??
    list.partitions;
  const total = progress?.movingPartitions ?? moving;
  const isLate = progress && response.heldMs > LATE_MS;
  const caveat = isLate ? `This is ${duration(response.heldMs)} old.` : whyUnknown(response);
  const totals = total ? [totalFacts(total, progress, throttles), note(...message(caveat))] : [];
  return [
    notice,
    movesCard(route, rows, total, brokers, totals),
    cordonedCard(progress?.cordonedBrokers ?? []),
    previewCard(summary?.totalPartitions ?? 0),
  ];
}

/**
 * @param {number} total
 * @param {Progress | undefined} progress
 * @param {Throttles} throttles
 */
function totalFacts(total, progress, throttles) {
  const { moves = [], cordonedBrokers = [], bytesPerSecond = null } = progress ?? {};
  const stuck = moves.filter(({ downBrokers }) => downBrokers.length).length;
  const more = stuck === moves.length && stuck < total ? " or more" : "";
  const waiting = cordonedBrokers.reduce((sum, broker) => sum + notStarted(broker), 0);
  const timeLabel = waiting ? "Time left for these" : "Time left";
  const isPredictable = !stuck && moves.every(({ copiedBytes }) => copiedBytes !== null);
  return facts({
    "Moving": counted(total, "partition"),
    "Not started": waiting ? counted(waiting, "replica") : undefined,
    "Stuck": stuck ? badge("bad", number(stuck) + more) : undefined,
    "Copied": progress && copied(progress),
    "Rate": bytesPerSecond === null ? undefined : byteRate(bytesPerSecond),
    [timeLabel]: isPredictable ? timeLeft({ ...progress, ageMs: moves[0]?.ageMs }) : undefined,
    "Throttle": throttleOf(throttles) || "none",
  });
}

/** @param {Partial<Copy>} copy */
function copied({ bytes: total = null, copiedBytes: done = null }) {
  if (total === null || done === null) return undefined;
  return bar(done, total, `${bytes(done)} of ${bytes(total)}`);
}

/** @param {Partial<Copy> & {ageMs?: number}} copy */
function timeLeft({ remainingMs = null, bytesPerSecond = null, ageMs = 0, ...copy }) {
  if (remainingMs !== null) return duration(remainingMs);
  const isBehind = bytesPerSecond !== null && copy.copiedBytes !== copy.bytes;
  return isBehind && ageMs > WARM_UP_MS ? badge("warn", "not gaining") : undefined;
}

/**
 * @param {Route} route
 * @param {Row[]} moves
 * @param {number} total
 * @param {Registration[]} brokers
 * @param {HTMLElement[]} totals
 */
function movesCard(route, moves, total, brokers, totals) {
  const byId = new Map(brokers.map((broker) => [broker.id, broker]));
  /** @type {Column<Row>[]} */
  const sizeColumns = [
    { title: "Copied", cell: copied },
    { title: "Time left", style: "number", cell: (row) => (isStuck(row) ? null : timeLeft(row)) },
  ];
  /** @type {Column<Row>[]} */
  const columns = [
    { title: "Partition", style: "name", cell: nameAndState },
    ...(moves.some(copied) ? sizeColumns : []),
    { title: "Waiting for", cell: (row) => waitingFor(row, byId) },
    { title: "Age", style: "number", cell: age },
    { title: "Leaving", cell: (row) => row.removingReplicas?.join(", ") || null },
    { title: "New", cell: (row) => row.addingReplicas?.join(", ") || null },
  ];
  const rows = moves.slice(offsetOf(route), offsetOf(route) + PAGE_SIZE);
  const empty = emptyPage(route, "No partitions are being reassigned.");
  const tools = [numberedPager(route, moves.length)];
  const all = link({ view: "partitions", filter: "reassigning" }, "List all");
  return card(
    { id: "reassignments", title: "Reassignments", isWide: true, tools },
    ...totals,
    table({ label: "Reassignments", columns, rows, key: partitionKey, empty }),
    stuckAdvice(moves),
    total > MOVES_MAX ? note(`These are the first ${number(MOVES_MAX)} moves. `, all) : "",
  );
}

/** @param {Row} row */
const age = ({ ageMs }) => (ageMs === undefined ? null : duration(ageMs));

/** @param {Row} row */
const isStuck = ({ downBrokers }) => Boolean(downBrokers?.length);

/** @param {Row} row */
function nameAndState(row) {
  /** @type {Child[]} */
  const parts = [link({ topic: row.topicName }, partitionKey(row))];
  if (isStuck(row)) parts.push(badge("bad", "stuck"));
  if (row.state && row.state !== "REASSIGNING") parts.push(partitionState({ state: row.state }));
  return joined(parts, " ");
}

/** @param {Row[]} moves */
function stuckAdvice(moves) {
  const [id] = moves.flatMap(({ downBrokers = [], addingReplicas = [] }) =>
    downBrokers.filter((down) => addingReplicas.includes(down)),
  );
  if (id === undefined) return "";
  const cancel = command(`reassignments cancel --broker ${id}`);
  return note(`Start broker ${id}, or cancel the moves to it with `, cancel);
}

/**
 * @param {number[]} ids
 * @param {number[]} excluded
 */
const without = (ids = [], excluded = []) => ids.filter((id) => !excluded.includes(id));

/**
 * Once the new replicas are in sync, a move can still wait for a replica that stays.
 * @param {Row} row
 * @param {Map<number, Registration>} brokers
 */
function waitingFor({ replicas, isr, leaderId, downBrokers = [], ...row }, brokers) {
  const added = isr ? without(row.addingReplicas, isr) : [];
  const behind = added.length ? added : without(without(replicas, row.removingReplicas), isr);
  const named = [...new Set([...downBrokers, ...behind])].map((id) => {
    const broker = brokers.get(id);
    const name = link({ broker: String(id) }, `broker ${id}`);
    if (broker && !broker.fenced) return name;
    return joined([name, badge("bad", broker ? "fenced" : "not registered")], " ");
  });
  if (leaderId === null) named.unshift(badge("bad", "a leader"));
  return named.length ? joined(named, ", ") : null;
}

/** @param {CordonedBroker} broker */
const notStarted = ({ replicas, leavingReplicas }) => replicas - leavingReplicas;

/** @param {CordonedBroker[]} rows */
function cordonedCard(rows) {
  if (!rows.length) return "";
  /** @type {Column<CordonedBroker>[]} */
  const columns = [
    { title: "Broker", cell: ({ id }) => link({ broker: String(id) }, id) },
    { title: "Replicas", style: "number", cell: (row) => number(row.replicas) },
    { title: "Moving", style: "number", cell: (row) => number(row.leavingReplicas) },
    { title: "Not started", style: "number", cell: (row) => number(notStarted(row)) },
  ];
  if (rows.some((row) => row.bytes !== null)) {
    columns.push({ title: "Size", style: "number", cell: (row) => bytes(row.bytes) });
  }
  const title = "Left on cordoned brokers";
  return card(
    { id: "cordoned", title, isWide: true },
    table({ label: title, columns, rows, key: ({ id }) => id, empty: "" }),
  );
}
