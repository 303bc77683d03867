// The 256 shards as a grid, their servers, the CDC and the registry. A cell shows a state, never a name: names can be long.

import { badge, byId, element, setAttribute, setChildren, setText } from "./dom.js";
import { request } from "./request.js";
import { hostLink, table } from "./table.js";
import { GROUP_STATES } from "./words.js";

const COLUMNS = 16;
const SHARDS = 256;
const SIGNS = { ok: "", warn: "!", bad: "✕" };
const buttons = [];
let known = { groups: [], hosts: {} };
let chosen = 0;
// The server whose shards are marked, or null.
let marked = null;

const replicasOf = (group) => group.replicas.map(({ node, up, trouble }) => (up && !trouble ? node : `${node} (${trouble ?? "silent"})`)).join(", ") || "none";
const describe = (group) => `${group.group}: ${GROUP_STATES[group.state][1]}${group.leader ? `, led by ${group.leader}` : ""}`;

function build() {
  const head = element("tr", {}, element("td"));
  for (let column = 0; column < COLUMNS; column += 1) head.append(element("th", { scope: "col" }, `+${column}`));
  document.querySelector("#shards thead").append(head);
  for (let first = 0; first < SHARDS; first += COLUMNS) {
    const line = element("tr", {}, element("th", { scope: "row" }, String(first)));
    for (let shard = first; shard < first + COLUMNS; shard += 1) {
      const button = element("button", { type: "button", tabindex: shard === chosen ? 0 : -1 });
      button.addEventListener("click", () => choose(shard));
      button.addEventListener("focus", () => choose(shard));
      button.addEventListener("mouseenter", () => showDetail(shard));
      button.addEventListener("mouseleave", () => showDetail(chosen));
      buttons.push(button);
      line.append(element("td", {}, button));
    }
    document.querySelector("#shards tbody").append(line);
  }
  byId("shards").addEventListener("keydown", move);
}

function move(event) {
  const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -COLUMNS, ArrowDown: COLUMNS }[event.key];
  const target = chosen + (step ?? 0);
  if (step === undefined || target < 0 || target >= SHARDS) return;
  event.preventDefault();
  buttons[target].focus();
}

function choose(shard) {
  buttons[chosen].tabIndex = -1;
  chosen = shard;
  buttons[chosen].tabIndex = 0;
  buttons.forEach((button, index) => setAttribute(button, "aria-pressed", String(index === chosen)));
  showDetail(shard);
}

function showDetail(shard) {
  const group = known.groups[shard];
  if (group) setChildren(byId("shard-detail"), describe(group), element("br"), element("small", {}, `Replicas: ${replicasOf(group)}`));
}

function showLegend(shards) {
  const entries = Object.entries(GROUP_STATES).map(([state, [tone, words]]) => {
    const count = shards.filter((group) => group.state === state).length;
    return count > 0 && element("li", {}, element("span", { class: "swatch", "data-tone": tone, "aria-hidden": "true" }, SIGNS[tone]), `${count} ${words}`);
  });
  setChildren(byId("legend"), ...entries.filter(Boolean));
}

// Silent ones first.
function serversOf(shards) {
  const servers = new Map();
  for (const { replicas, leader } of shards) {
    for (const { node, up } of replicas) {
      const server = servers.get(node) ?? servers.set(node, { node, up, replicas: 0, leads: 0 }).get(node);
      server.replicas += 1;
      server.leads += Number(up && node === leader);
    }
  }
  return [...servers.values()].sort((a, b) => a.up - b.up || a.node.localeCompare(b.node, "en", { numeric: true }));
}

function markButton({ node }) {
  const button = element("button", { type: "button", class: "plain", "aria-pressed": node === marked }, node);
  button.addEventListener("click", () => {
    marked = node === marked ? null : node;
    // In place, so that the button keeps the focus.
    for (const other of byId("leaders").querySelectorAll("button")) setAttribute(other, "aria-pressed", other.textContent === marked);
    draw();
  });
  return button;
}

const showServers = table(byId("leaders"), {
  keyOf: (server) => server.node,
  empty: "No shard server has registered.",
  columns: [
    ["Process", "", markButton],
    ["Host", "wide", (server) => hostLink(known.hosts[server.node])],
    ["State", "", (server) => (server.up ? badge("ok", "up") : badge("bad", "silent"))],
    ["Replicas", "number", (server) => server.replicas],
    ["Leads", "number", (server) => server.leads],
  ],
});

const showSingles = table(byId("singles"), {
  keyOf: (group) => group.group,
  empty: "",
  columns: [
    ["Group", "", (group) => (group.group === "cdc" ? "CDC" : group.group)],
    ["State", "", (group) => badge(...GROUP_STATES[group.state])],
    ["Leader", "", (group) => group.leader ?? "none"],
    ["Replicas", "prose", replicasOf],
  ],
});

function draw() {
  const shards = known.groups.slice(0, SHARDS);
  shards.forEach((group, shard) => {
    const [tone] = GROUP_STATES[group.state];
    setText(buttons[shard], SIGNS[tone]);
    setAttribute(buttons[shard], "data-tone", tone);
    setAttribute(buttons[shard], "data-marked", marked && group.leader === marked);
    setAttribute(buttons[shard], "aria-label", describe(group));
  });
  showLegend(shards);
  showServers(serversOf(shards));
  showSingles(known.groups.slice(SHARDS));
  if (!document.querySelector("#shards button:hover")) showDetail(chosen);
}

// A trouble of a replica becomes the state of its group, unless that is worse.
function addTroubles({ groups, troubles }) {
  const rank = (state) => Object.keys(SIGNS).indexOf(GROUP_STATES[state][0]);
  for (const { group: at, node, kind } of troubles) {
    groups[at].replicas.find((replica) => replica.node === node).trouble = kind;
    if (rank(kind) > rank(groups[at].state)) groups[at].state = kind;
  }
}

export async function loadGroups() {
  const answer = await request("groups");
  addTroubles(answer);
  return () => {
    if (buttons.length === 0) build();
    known = answer;
    draw();
  };
}
