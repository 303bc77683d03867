// Disks with their devices and serial numbers: those of the cluster, or those of one host.

import { badge, byId, element } from "./dom.js";
import { manage } from "./manage.js";
import { pageQuery, request } from "./request.js";
import { fillBar, hostLink, list } from "./table.js";
import { DISK_STATES, ago, latency, number } from "./words.js";

function state(disk) {
  const [kind, words] = DISK_STATES[disk.state];
  if (disk.state === "stale") return badge(kind, `${words}, ${ago(disk.seen_ago_ms)}`);
  if (disk.state === "active") return disk.fill === "full" && disk.capacity_bytes > 0 ? badge("warn", "full") : badge(kind, words);
  const why = disk.set_by_hand ? "by hand" : disk.fenced ? "I/O errors" : "slow";
  return badge(kind, disk.state === "decommissioned" ? words : `${words} (${why})`);
}

function manageButton(disk) {
  const button = element("button", { type: "button", class: "operator", "aria-label": `Manage disk ${disk.disk_id}` }, "Manage");
  button.addEventListener("click", () => manage(disk));
  return button;
}

const p95 = (disk, of) => (of.count > 0 && disk.state !== "stale" ? latency(of.p95_us) : "–");
const titled = (title, text) => element("span", { title: title || null }, text || "–");
// The end of a long path tells disks apart.
const tail = (path) => (path.length > 18 ? `…${path.slice(-17)}` : path);

// Fills a section. `scope` is "of one host" or "of all hosts".
export function diskList(section, scope) {
  const place = scope === "of one host"
    ? ["Directory", "mono spacious", (disk) => titled(disk.directory, tail(disk.directory))]
    : ["Host", "", (disk) => hostLink(disk.host)];
  return list(section, {
    title: "Disks",
    hint: "Serial, device, id, class or state",
    empty: "No disk matches.",
    keyOf: (disk) => disk.disk_id,
    columns: [
      ["Device", "mono", (disk) => titled(disk.directory, tail(disk.device || disk.directory))],
      place,
      ["Serial", "mono serial", (disk) => titled(disk.model, disk.serial)],
      ["Disk", "mono wide", (disk) => titled(`${disk.node} in ${disk.failure_domain}`, disk.disk_id)],
      ["Class", "wide", (disk) => disk.class],
      ["State", "", state],
      ["Space taken", "space wide", fillBar],
      ["Errors", "number spacious", (disk) => element("span", { class: disk.io_errors ? "tone-bad" : null }, number(disk.io_errors))],
      ["Read p95", "number spacious", (disk) => p95(disk, disk.reads)],
      ["Write p95", "number spacious", (disk) => p95(disk, disk.writes)],
      ["Action", "number operator", manageButton],
    ],
  });
}

const showDisks = diskList(byId("disk-list"), "of all hosts");

export async function loadDisks() {
  const page = await request(`disks?${pageQuery()}`);
  return () => showDisks(page);
}
