// The controller's verdict: the banner at the top of every view, and the notes on unfinished work.

import { get, messageOf } from "./api.js";
import { byId, element, fill } from "./dom.js";
import { capitalised, counted } from "./format.js";
import { link, message } from "./widgets.js";

/** @import { ClusterHealth, Finding, Status } from "./types.js" */
/** @import { Tone } from "./widgets.js" */
/** @typedef {{tone: Tone, headline: string, problems?: string[], context?: string}} Verdict */

/** More would push the rest of the page out of sight. */
const NOTES_MAX = 5;

/** @type {{body?: ClusterHealth, failure?: string}} */
let loaded = {};

export async function loadVerdict() {
  loaded = await get("health").then(
    (body) => ({ body }),
    (error) => ({ failure: messageOf(error) }),
  );
}

export function forgetVerdict() {
  loaded = {};
}

/** @param {Verdict} verdict */
export function showVerdict({ tone, headline, problems = [], context = "" }) {
  byId("verdict").className = tone;
  const items = problems.map((problem) => element("li", {}, ...message(capitalised(problem))));
  fill(
    "verdict",
    element("strong", {}, headline),
    element("ul", {}, ...items),
    element("p", {}, context),
  );
}

/** @param {Finding} it */
const describe = (it) => (it.command ? `${it.message}; see \`dmqctl ${it.command}\`` : it.message);

/**
 * @param {Status} status
 * @param {string[]} failures What the UI itself failed to load.
 * @returns {Verdict}
 */
export function verdictOf(status, failures) {
  const { body, failure } = loaded;
  // The verdict can wait for a scan of the partitions, but its part about the quorum never does.
  if (!body || (body.healthy && status.health.problems.length)) {
    const headline = failure ? `Failed to load the cluster's health: ${failure}` : "Checking…";
    const problems = [...status.health.problems, ...failures];
    return { tone: failure ? "bad" : problems.length ? "warn" : "", headline, problems };
  }
  const isBad = body.problems.some(({ isCritical }) => isCritical);
  const warnings = body.warnings.map((it) => `Warning: ${describe(it)}`);
  return {
    tone: isBad ? "bad" : body.healthy && !failures.length ? "good" : "warn",
    headline: body.headline,
    problems: [...body.problems.map(describe), ...failures, ...warnings],
    context: contextOf(status),
  };
}

/** @param {Status} status */
function contextOf({ quorum, health }) {
  const { controllerId, failuresTolerated, voters, featureLevel } = health;
  if (failuresTolerated === null) return "This node's data may be stale.";
  const term = quorum.leaderId === controllerId ? ` in term ${quorum.term}` : "";
  const noun = health.status === "HEALTHY" ? "failure" : "more failure";
  return (
    `Node ${controllerId} is the controller${term}. ` +
    `The quorum has ${counted(voters, "voter")} at feature level ${featureLevel}. ` +
    `It tolerates ${failuresTolerated ? counted(failuresTolerated, noun) : `no ${noun}s`}.`
  );
}

export function unfinishedNotice() {
  const notes = loaded.body?.notes.map(describe) ?? [];
  if (!notes.length) return "";
  const unlisted = notes.splice(NOTES_MAX).length;
  if (unlisted) notes.push(`And ${unlisted} more, which \`dmqctl check\` lists.`);
  return element(
    "section",
    { id: "unfinished", "data-key": "unfinished", class: "wide notice info" },
    element("div", {}, ...notes.map((text) => element("p", {}, ...message(text)))),
    link({ view: "reassignments" }, "All reassignments"),
  );
}
