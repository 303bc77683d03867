// Disks in the hands of an operator: what emptying one would mean, and changes of its state.

import { ask } from "./dashboard.js";
import { byId, element, setText } from "./dom.js";
import { DISK_STATES, bytes, number } from "./words.js";

const dialog = byId("manager");
const CHANGES = [
  ["active", "Return to service", "New blocks and reads go to this disk again."],
  ["no_write", "Stop writes", "New blocks go elsewhere. Its blocks stay."],
  ["no_read", "Avoid reads", "Readers ask other disks first."],
  ["decommissioned", "Empty it for good", "Its blocks are made again on other disks. Then it can be taken away."],
];

function show(disk) {
  const enough = disk.objection ? `No: ${disk.objection}.` : "Yes.";
  const facts = [
    ["State", DISK_STATES[disk.state][1]],
    ["To move", `${number(disk.blocks)} ${disk.blocks === 1 ? "block" : "blocks"}, ${bytes(disk.moving_bytes)}`],
    ["Room on other disks of this class", bytes(disk.room_bytes)],
    ["Failure domains left", `${disk.domains_left}, new files need ${disk.domains_needed}`],
    ["Can it be emptied?", enough],
  ];
  const list = element("dl", { class: "facts" }, ...facts.map(([name, value]) => element("div", {}, element("dt", {}, name), element("dd", {}, value))));
  const buttons = CHANGES.filter(([state]) => state !== disk.state).map(([state, words, effect]) => {
    const button = element("button", { type: "button" }, words);
    button.disabled = state === "decommissioned" && disk.objection !== null;
    button.addEventListener("click", () => change(disk.disk_id, state, words));
    return element("li", {}, button, " ", effect);
  });
  byId("manager-content").replaceChildren(list, element("ul", { class: "changes" }, ...buttons));
}

async function change(disk_id, state, words) {
  if (state === "decommissioned" && !window.confirm(`${words}: disk ${disk_id}?`)) return;
  await answer(ask(`disks/${disk_id}`, "POST", { state }));
}

async function answer(asked) {
  setText(byId("manager-error"), "");
  try {
    show(await asked);
  } catch (error) {
    setText(byId("manager-error"), error.message);
  }
}

export function manage({ disk_id, host, device, serial }) {
  setText(byId("manager-title"), [`Disk ${disk_id}`, host.name, device, serial].filter(Boolean).join(" · "));
  byId("manager-content").replaceChildren("…");
  dialog.showModal();
  answer(ask(`disks/${disk_id}`));
}

byId("manager-close").addEventListener("click", () => dialog.close());
