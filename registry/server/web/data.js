// How safe the data are: damaged files, the last backup, the last scrub, the copies, and the background work.

import { ask, session } from "./dashboard.js";
import { badge, byId, element, setText, setTiles } from "./dom.js";
import { inspect } from "./inspect.js";
import { table } from "./table.js";
import { ago, counted, moment, number, span } from "./words.js";
import { refreshWork } from "./work.js";

// To find paths, the shards may have to search.
const PATHS_EVERY_MS = 15000;
let pathsAt = -Infinity;
let pathsOf = null;
let copiesAt = -Infinity;

function damageTile({ unreadable_files: lost, endangered_files: weak, unreadable_old_versions: old, is_partial }, isCounted) {
  const [name, least] = ["Damaged files", is_partial ? "at least " : ""];
  const versions = old > 0 && `${counted(old, "old version")} unreadable`;
  if (lost > 0) return { name, value: `${least}${number(lost)} unreadable`, note: [weak > 0 && `${number(weak)} endangered`, versions].filter(Boolean).join(", "), tone: "bad" };
  if (weak > 0) return { name: "Endangered files", value: `${least}${number(weak)}`, note: versions || "All files are readable", tone: "warn" };
  if (!isCounted) return { name, value: "unknown", note: "No collector counts them", tone: "warn" };
  return { name, value: "none known", note: versions || "As of the last reads and scrubs", tone: versions && "warn" };
}

export function safetyTiles({ data, health }) {
  const { backup_age_ms: backup, scrub_age_ms: scrub } = data;
  return {
    damage: damageTile(data, !health.findings.some(({ code }) => code === "GC_DOWN")),
    backup: { name: "Last backup", value: backup === null ? "never" : ago(backup), note: "Of the metadata", tone: (backup === null || data.is_backup_old) && "warn" },
    scrub: { name: "Last scrub", value: scrub === null ? "not yet" : ago(scrub), note: "Of all blocks" },
  };
}

function pathButton(file) {
  if (!file.path.startsWith("/")) return file.path;
  const button = element("button", { type: "button", class: "plain" }, file.path);
  button.addEventListener("click", () => inspect(file.encoded_path, () => {}));
  return button;
}

const showFiles = table(byId("damaged-files"), {
  keyOf: (file) => file.key,
  empty: "The collector has not named any file yet.",
  columns: [
    ["Path", "prose", pathButton],
    ["State", "", (file) => (file.survives_losses === null ? badge("bad", "unreadable") : badge("warn", "endangered"))],
    ["Scheme", "wide", (file) => file.scheme],
    ["Survives", "wide", (file) => (file.survives_losses === null ? "–" : counted(file.survives_losses, "more loss"))],
    ["Version", "", (file) => file.kind],
  ],
});

async function refreshPaths(counts) {
  if (counts === pathsOf && performance.now() - pathsAt < PATHS_EVERY_MS) return;
  [pathsOf, pathsAt] = [counts, performance.now()];
  try {
    const { files } = await ask("damaged");
    const rows = files.flatMap((file) => file.names.map((name) => ({ ...name, ...file.worst_extent })));
    showFiles(rows.map((file, index) => ({ ...file, key: `${index} ${file.path}` })));
    setText(byId("damage-error"), "");
  } catch (error) {
    setText(byId("damage-error"), error.message);
  }
}

function describeSchedule(schedule) {
  const periods = ["hourly", "daily", "weekly", "monthly"].filter((period) => schedule[period]);
  const older = periods.map((period) => `, ${schedule[period]} ${period}`);
  return `every ${span(schedule.every_ms)}, keep ${schedule.keep}${older.join("")}`;
}

const showSnapshots = table(byId("snapshot-list"), {
  keyOf: (tree) => tree.path,
  empty: "No directory has snapshots.",
  columns: [
    ["Directory", "prose", (tree) => tree.path],
    ["Snapshots", "", (tree) => number(tree.snapshots)],
    ["Newest", "", (tree) => (tree.newest_ms === null ? "–" : moment(tree.newest_ms))],
    ["Schedule", "wide", ({ schedule }) => (schedule ? describeSchedule(schedule) : "none")],
    ["State", "", (tree) => (tree.is_behind ? badge("warn", "overdue") : badge("ok", "ok"))],
  ],
});

const showMirrors = table(byId("mirror-list"), {
  keyOf: (mirror) => `${mirror.path} ${mirror.target}`,
  empty: "No mirror runs continuously.",
  columns: [
    ["Mirror of", "prose", (mirror) => mirror.path],
    ["Target", "serial", (mirror) => mirror.target],
    ["Lag", "", (mirror) => span(mirror.lag_ms)],
    ["Last verified", "", (mirror) => (mirror.verified_ms === null ? badge("warn", "never") : moment(mirror.verified_ms))],
    ["State", "", (mirror) => (mirror.is_behind ? badge("warn", "behind") : badge("ok", "ok"))],
  ],
});

async function refreshCopies() {
  if (performance.now() - copiesAt < PATHS_EVERY_MS) return;
  copiesAt = performance.now();
  try {
    const { trees, mirrors, is_partial } = await ask("copies");
    showSnapshots(trees);
    showMirrors(mirrors);
    setText(byId("copies-note"), is_partial ? "More directories have snapshots than this page shows." : "");
    setText(byId("copies-error"), "");
  } catch (error) {
    setText(byId("copies-error"), error.message);
  }
}

// Paths and work come from the rest of the cluster, which may be slow. The page does not wait for them.
export async function loadData({ data, health }) {
  const counts = [data.unreadable_files, data.endangered_files, data.unreadable_old_versions];
  const isDamaged = counts.some(Boolean);
  if (session) refreshWork();
  if (session) refreshCopies();
  if (session && isDamaged) refreshPaths(counts.join());
  return () => {
    setTiles(byId("safety"), Object.values(safetyTiles({ data, health })));
    byId("damage").hidden = !isDamaged;
  };
}
