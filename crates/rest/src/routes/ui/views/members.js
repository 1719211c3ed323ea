// The members of the quorum, as the controller sees them.

import { element } from "../dom.js";
import { dateTime, number } from "../format.js";
import { badge, card, table } from "../widgets.js";

/** @import { Health, Member } from "../types.js" */
/** @import { Column, Tone } from "../widgets.js" */

/** @type {Record<string, Tone>} */
const TONES = { Up: "good", Down: "bad", Unknown: "" };

/** @param {Health} health */
export function membersCard({ members, controllerId }) {
  const role = (/** @type {Member} */ { id, isVoter }) =>
    id === controllerId ? element("b", {}, "controller") : isVoter ? "follower" : "observer";
  /** @type {Column<Member>[]} */
  const columns = [
    { title: "Node", cell: ({ id }) => id },
    { title: "Role", cell: role },
    { title: "State", cell: ({ state }) => badge(TONES[state] ?? "warn", state.toLowerCase()) },
    { title: "Lag", style: "number", cell: ({ lag }) => (lag === null ? null : number(lag)) },
    { title: "Version", cell: ({ version }) => version },
    { title: "Cert. expiry", cell: expiry },
    { title: "Address", cell: address },
  ];
  const empty = "This node knows no members.";
  return card(
    { id: "members", title: "Members" },
    table({ label: "Members", columns, rows: members, key: ({ id }) => id, empty }),
  );
}

/** @param {Member} member */
function expiry({ certificateExpiresAt: at }) {
  if (at === null) return null;
  const [date] = dateTime(at).split(" ");
  const day = at < Date.now() ? badge("bad", `expired ${date}`) : date;
  return element("span", { title: dateTime(at) }, day);
}

/**
 * Links only to HTTP addresses, because a member chooses its own URL.
 * @param {Member} member
 */
function address({ url }) {
  return url && /^https?:\/\//.test(url) ? element("a", { href: url }, url.split("//")[1]) : url;
}
