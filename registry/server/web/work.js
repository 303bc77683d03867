// Background work: its rate and the time left. Operators pause and throttle it.

import { ask } from "./dashboard.js";
import { badge, byId, element, keyed, setChildren, setText } from "./dom.js";
import { byteRate, bytes, counted, span } from "./words.js";

const PAUSE_MS = 3600 * 1000;
// [title, what it does, what is left in words]
const KINDS = {
  repair: ["Repair", "Rebuilds the blocks of lost and drained disks.", (left) => counted(left, "file")],
  balance: ["Balance", "Moves blocks from full disks to emptier ones.", bytes],
  scrub: ["Scrub", "Verifies all blocks.", bytes],
  collect: ["Collect", "Erases expired versions for good.", (left) => counted(left, "block")],
  convert: ["Convert", "Encodes old files anew under their present policy.", bytes],
};
let isRefreshing = false;

function state({ paused_ms, collectors, progress }) {
  if (paused_ms > 0) return ["warn", `paused for ${span(paused_ms)}`];
  if (collectors === 0) return ["bad", "no collector"];
  if (progress.bytes_per_second > 0) return ["ok", "running"];
  return ["", progress.left > 0 ? "waiting" : "idle"];
}

function limitForm(kind) {
  const input = element("input", { type: "number", min: "0.1", max: "1000000", step: "any", placeholder: "default" });
  const form = element("form", {}, element("label", {}, input, " M/s "), element("button", {}, "Set limit"));
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    send(`work/${kind}`, "POST", { bytes_per_second: input.value ? Math.round(input.value * 2 ** 20) : null });
  });
  return form;
}

function create({ kind }) {
  const [title, purpose] = KINDS[kind];
  const parts = { state: element("span"), facts: element("p"), pause: element("button", { type: "button" }) };
  const name = element("div", {}, element("h3", {}, title, " ", parts.state), element("p", { class: "hint" }, purpose));
  const controls = element("div", { class: "controls operator" }, parts.pause, kind === "collect" ? "" : limitForm(kind));
  const line = element("div", { id: `work-${kind}`, role: "group", "aria-label": title }, name, parts.facts, controls);
  parts.pause.addEventListener("click", () => send(`work/${kind}`, "POST", { pause_ms: line.isPaused ? 0 : PAUSE_MS }));
  return Object.assign(line, { parts });
}

function update(line, work) {
  const { bytes_per_second, left, seconds_left } = work.progress;
  const facts = [
    bytes_per_second && byteRate(bytes_per_second),
    left && `${KINDS[work.kind][2](left)} left`,
    seconds_left && `about ${span(seconds_left * 1000)}`,
    work.limit && `limit ${byteRate(work.limit)} for each collector`,
  ];
  line.isPaused = work.paused_ms > 0;
  setChildren(line.parts.state, badge(...state(work)));
  setText(line.parts.facts, facts.filter(Boolean).join(" · "));
  setText(line.parts.pause, line.isPaused ? "Resume" : "Pause for an hour");
}

// The error of a change stays until the next change.
async function send(path, method, body) {
  const error = byId(body ? "work-change-error" : "work-error");
  try {
    const answer = await ask(path, method, body);
    keyed(byId("work"), body ? answer.work : answer, (work) => work.kind, create, update);
    setText(error, "");
  } catch (failure) {
    setText(error, failure.message);
  }
}

export async function refreshWork() {
  if (isRefreshing) return;
  isRefreshing = true;
  await send("work");
  isRefreshing = false;
}
