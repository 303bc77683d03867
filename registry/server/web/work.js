// Background work: its rate and the time left. Operators pause and throttle it.

import { ask, onSession, session } from "./console.js";
import { element, keyed, setBadge, setText } from "./dom.js";
import { bytes, number, span } from "./words.js";

const EVERY_MS = 2000;
const PAUSE_MS = 3600 * 1000;
const byId = (id) => document.getElementById(id);
// [title, what it does, what is left in words]
const KINDS = {
  repair: ["Repair", "Rebuilds the blocks of lost and drained disks.", (left) => `${number(left)} files`],
  balance: ["Balance", "Moves blocks from full disks to emptier ones.", bytes],
  scrub: ["Scrub", "Verifies all blocks.", bytes],
  collect: ["Collect", "Erases expired versions for good.", (left) => `${number(left)} blocks`],
};

function state({ paused_ms, collectors, progress }) {
  if (paused_ms > 0) return ["warn", `paused for ${span(paused_ms)}`];
  if (collectors === 0) return ["bad", "no collector"];
  if (progress.bytes_per_second > 0) return ["ok", "running"];
  return ["", progress.left > 0 ? "waiting" : "idle"];
}

function limitForm(kind) {
  const input = element("input", { type: "number", min: "0.1", max: "1000000", step: "any", placeholder: "default" });
  const form = element("form", { class: "operator" }, element("label", {}, input, " MB/s "), element("button", {}, "Set limit"));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    request(`work/${kind}`, "POST", { bytes_per_second: input.value ? Math.round(input.value * 1e6) : null });
  });
  return form;
}

function create({ kind }) {
  const [title, purpose] = KINDS[kind];
  const parts = { state: element("span"), facts: element("p"), pause: element("button", { type: "button" }) };
  const card = element("div", { id: `work-${kind}`, role: "group", "aria-label": title });
  card.append(element("h3", {}, title, " ", parts.state), element("p", { class: "hint" }, purpose), parts.facts, element("p", { class: "operator" }, parts.pause));
  if (kind !== "collect") card.append(limitForm(kind));
  parts.pause.addEventListener("click", () => request(`work/${kind}`, "POST", { pause_ms: card.isPaused ? 0 : PAUSE_MS }));
  return Object.assign(card, { parts });
}

function update(card, work) {
  const { bytes_per_second, left, seconds_left } = work.progress;
  const facts = [
    bytes_per_second && `${bytes(bytes_per_second)}/s`,
    left && `${KINDS[work.kind][2](left)} left`,
    seconds_left && `about ${span(seconds_left * 1000)}`,
    work.limit && `limit ${bytes(work.limit)}/s for each collector`,
  ];
  card.isPaused = work.paused_ms > 0;
  setBadge(card.parts.state, ...state(work));
  setText(card.parts.facts, facts.filter(Boolean).join(" · "));
  setText(card.parts.pause, card.isPaused ? "Resume" : "Pause for an hour");
}

// The error of a change stays until the next change.
async function request(path, method, body) {
  const error = byId(body ? "work-change-error" : "work-error");
  try {
    keyed(byId("work"), await ask(path, method, body), (work) => work.kind, create, update);
    setText(error, "");
  } catch (failure) {
    setText(error, failure.message);
  }
}

export async function followWork() {
  if (session) await request("work");
  setTimeout(followWork, EVERY_MS);
}

onSession((found) => {
  byId("work").hidden = !found;
  byId("work-sign-in").hidden = Boolean(found);
});
