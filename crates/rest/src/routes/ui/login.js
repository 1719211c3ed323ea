// Asks for a token when the node has accounts. Session storage limits the token to this tab.

import { byId } from "./dom.js";
import { showVerdict } from "./verdict.js";

export const isSigningIn = () => !byId("login").hidden;

export function askForToken() {
  // Several requests can be rejected at once, and only the first knows whether there was a token.
  if (isSigningIn()) return;
  const headline = sessionStorage.token ? "Invalid token." : "This node requires a token.";
  sessionStorage.removeItem("token");
  showVerdict({ tone: "warn", headline });
  for (const id of ["view", "toolbar", "logout"]) byId(id).hidden = true;
  byId("login").hidden = false;
  byId("token").focus();
}

/** Shows what `askForToken` hides, once the node has accepted a request. */
export function admit() {
  byId("view").hidden = byId("toolbar").hidden = false;
  byId("logout").hidden = !sessionStorage.token;
}

/** @param {() => void} onToken */
export function handleLogin(onToken) {
  const form = /** @type {HTMLFormElement} */ (byId("login"));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    sessionStorage.token = /** @type {HTMLInputElement} */ (byId("token")).value.trim();
    form.reset();
    form.hidden = true;
    onToken();
  });
  byId("logout").addEventListener("click", () => {
    sessionStorage.removeItem("token");
    location.reload();
  });
}
