// The jobs that move replicas.

import { get } from "../api.js";
import { latest } from "../background.js";
import { element } from "../dom.js";
import { byteRate, bytes, dateTime, duration, number } from "../format.js";
import { badge, bar, card, message, table } from "../widgets.js";

/** @import { Copy, Job } from "../types.js" */
/** @import { Column, Tone } from "../widgets.js" */

const FINISHED_MAX = 3;
const WAITS_MAX = 3;
/** @type {Record<string, Tone>} */
const TONES = { COMPLETED: "good", PAUSED: "warn", FAILED: "bad", CANCELLED: "" };

/** @type {Column<Job>[]} */
const COLUMNS = [
  { title: "Job", style: "name", cell: ({ id, description }) => `#${id} ${description}` },
  { title: "State", cell: ({ state }) => badge(TONES[state] ?? "info", state.toLowerCase()) },
  { title: "Owner", cell: ({ owner }) => owner },
  { title: "Submitted", cell: ({ submittedAtMs }) => dateTime(submittedAtMs) },
  { title: "Finished", cell: ({ finishedAtMs: at }) => (at ? dateTime(at) : null) },
  { title: "Moves done", style: "number", cell: movesDone },
  { title: "Copied", cell: copied },
  { title: "Time left", cell: ({ remainingMs: ms }) => (ms ? duration(ms) : null) },
  { title: "Throttle", cell: ({ throttle }) => (throttle ? byteRate(throttle) : "none") },
  { title: "Details", style: "text", cell: details },
];

export async function jobsCard() {
  const { body, failure } = await latest({ key: "jobs", intervalMs: 0 }, () => get("move-jobs"));
  /** @type {Job[]} */
  const jobs = body?.jobs ?? [];
  const finished = jobs.filter((job) => job.finishedAtMs).slice(0, FINISHED_MAX);
  const rows = [...jobs.filter((job) => !job.finishedAtMs), ...finished];
  const empty = failure ? `Failed to load jobs: ${failure}` : body ? "No jobs." : "Loading…";
  const list = table({ label: "Jobs", columns: COLUMNS, rows, key: ({ id }) => id, empty });
  return card({ id: "jobs", title: "Jobs", isWide: true }, list);
}

/** @param {Job} job */
function movesDone({ completedMoves: done, runningMoves, pendingMoves, failedMoves }) {
  return `${number(done)} of ${number(done + runningMoves + pendingMoves + failedMoves)}`;
}

/** @param {Partial<Copy>} copy */
export function copied({ bytes: total = null, copiedBytes: done = null }) {
  if (total === null || done === null) return undefined;
  return bar(done, total, `${bytes(done)} of ${bytes(total)}`);
}

/** @param {Job} job */
function details({ error, waitingFor }) {
  const texts = [...(error ? [error] : []), ...waitingFor.map((wait) => wait.message)];
  const lines = texts.slice(0, WAITS_MAX).map((text) => element("div", {}, ...message(text)));
  return lines.length ? element("div", {}, ...lines) : null;
}
