// The controller's verdict: the banner at the top of every view, and the notes on unfinished work.

import { get, messageOf } from "./api.js";
import { byId, element, fill } from "./dom.js";
import { capitalised, counted } from "./format.js";
import { link, message } from "./widgets.js";

/** @import { Child } from "./dom.js" */
/** @import { Route } from "./route.js" */
/** @import { ClusterHealth, Finding, Status } from "./types.js" */
/** @import { Tone } from "./widgets.js" */
/**
 * @typedef {object} Verdict
 * @property {Tone} tone
 * @property {string} headline
 * @property {Child[]} [advice] What to do about the headline.
 * @property {Child[][]} [problems]
 * @property {string} [context]
 */

/** More would push the rest of the page out of sight. */
const NOTES_MAX = 5;

/** @type {Record<string, string>} */
const PARTITION_FILTERS = {
  "--offline": "offline",
  "--under-min-isr": "underMinIsr",
  "--under-replicated": "underReplicated",
};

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
export function showVerdict({ tone, headline, advice = [], problems = [], context = "" }) {
  byId("verdict").className = tone;
  const items = problems.map((problem) => element("li", {}, ...problem));
  fill(
    "verdict",
    element("strong", {}, headline),
    element("span", {}, ...advice),
    element("ul", {}, ...items),
    element("p", {}, context),
  );
}

/** @param {string} text */
const sentence = (text) => message(capitalised(text));

/**
 * Returns the view that shows what a finding's command would, with the text of its link.
 * @param {Finding} finding
 * @returns {[Route, string] | null}
 */
function viewFor({ subject, command }) {
  const [resource, name] = subject?.split("/") ?? [];
  const [group, verb, ...args] = command.split(" ");
  // Any other verb changes something, which the UI cannot do.
  if (verb && verb !== "get" && verb !== "list") return null;
  if (group === "partitions") {
    const valueOf = (/** @type {string} */ flag) =>
      args.includes(flag) ? args[args.indexOf(flag) + 1] : undefined;
    const filter = args.map((flag) => PARTITION_FILTERS[flag]).find(Boolean);
    const route = { topic: valueOf("--topic"), broker: valueOf("--broker"), filter };
    return [{ view: "partitions", ...route }, "Show the partitions"];
  }
  if (group === "jobs" || group === "reassignments") {
    return [{ view: "reassignments" }, "Show the reassignments"];
  }
  if (resource === "broker") return [{ broker: name }, `Show broker ${name}`];
  if (resource === "topic") return [{ topic: name }, `Show topic ${name}`];
  if (group === "configs" && args[0] === "topics") return [{ topic: args[1] }, "Show the topic"];
  return group === "brokers" ? [{ view: "brokers" }, "Show the brokers"] : null;
}

/**
 * @param {Finding} finding
 * @param {string} text What to say about it, which may be nothing.
 * @returns {Child[]}
 */
function describe(finding, text = finding.message) {
  const view = viewFor(finding);
  const start = text && `${text.replace(/\.$/, "")}. `;
  if (view) return [...sentence(start), link(...view)];
  if (finding.command) return sentence(`${start}See \`dmqctl ${finding.command}\`.`);
  return text ? sentence(text) : [];
}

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
    const problems = [...status.health.problems, ...failures].map(sentence);
    return { tone: failure ? "bad" : problems.length ? "warn" : "", headline, problems };
  }
  const worst = body.problems.find(({ isCritical }) => isCritical) ?? body.problems[0];
  const isBad = worst?.isCritical;
  const others = body.problems.filter((it) => it !== worst).map((it) => describe(it));
  const warnings = body.warnings.map((it) => describe(it, `Warning: ${it.message}`));
  return {
    tone: isBad ? "bad" : body.healthy && !failures.length ? "good" : "warn",
    headline: body.headline,
    // The headline is the summary of the worst problem, so only its advice remains.
    advice: worst && describe(worst, worst.advice ?? ""),
    problems: [...others, ...failures.map(sentence), ...warnings],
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

/**
 * The notice has one link for all its notes.
 * @param {Finding} it
 */
const describeNote = (it) =>
  it.command && !viewFor(it) ? `${it.message}; see \`dmqctl ${it.command}\`` : it.message;

export function unfinishedNotice() {
  const notes = loaded.body?.notes.map(describeNote) ?? [];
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
