// Files: listings of directories, deleted files included.

import { ask, onSession, session } from "./dashboard.js";
import { byId, element, setText } from "./dom.js";
import { inspect } from "./inspect.js";
import { ago, bytes, moment } from "./words.js";

// Percent-encoded, as the server wants it.
let path = "/";
// Answers that come after a newer question are dropped.
let asked = 0;

export const plain = (encoded) => {
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded; // a name that is not UTF-8
  }
};
const join = (dir, segment) => (dir === "/" ? `/${segment}` : `${dir}/${segment}`);

function showPath() {
  const crumbs = [element("a", { href: "#/files/" }, "/")];
  let above = "";
  for (const segment of path.split("/").filter(Boolean)) {
    above += `/${segment}`;
    crumbs.push(element("a", { href: `#/files${above}` }, plain(segment)), "/");
  }
  if (crumbs.length > 1) crumbs.pop();
  byId("crumbs").replaceChildren(...crumbs);
}

function line(entry) {
  const full = join(path, entry.encoded_name);
  const isDeleted = entry.removed_ms !== null;
  const name = entry.kind === "directory"
    ? element("a", { href: `#/files${full}` }, `${entry.name}/`)
    : element("button", { type: "button", class: "plain" }, entry.name);
  if (entry.kind !== "directory") name.addEventListener("click", () => inspect(full, refresh));
  const more = element("button", { type: "button", "aria-label": `Details of ${entry.name}` }, "Details");
  more.addEventListener("click", () => inspect(full, refresh));
  const when = isDeleted ? `deleted ${ago(Date.now() - entry.removed_ms)}` : moment(Date.parse(entry.mtime));
  const size = entry.kind === "file" ? bytes(entry.size) : "";
  return element("tr", isDeleted ? { class: "deleted" } : {},
    element("th", { scope: "row" }, name), element("td", { class: "number" }, size),
    element("td", {}, when), element("td", {}, more));
}

function show(entries, next) {
  entries.sort((a, b) => (b.kind === "directory") - (a.kind === "directory") || a.name.localeCompare(b.name));
  byId("entries").replaceChildren(...entries.map(line));
  const count = entries.length === 1 ? "1 entry" : `${entries.length} entries`;
  setText(byId("entries-count"), entries.length === 0 ? "Nothing is here." : `${count}${next ? ", and there are more" : ""}`);
  const button = byId("entries-more");
  button.hidden = !next;
  button.onclick = () => load(entries, next);
}

async function load(before = [], after = null) {
  const question = (asked += 1);
  const wantsDeleted = byId("show-deleted").checked;
  const query = new URLSearchParams({ path });
  const notice = byId("files-error");
  setText(notice, "");
  try {
    if (after) query.set("after", after);
    const listed = await ask(`files?${query}`).catch((error) => {
      if (wantsDeleted) return { entries: [], next: null }; // the directory itself may be deleted
      throw error;
    });
    const deleted = wantsDeleted && !after ? await ask(`deleted?${new URLSearchParams({ path })}`) : { entries: [] };
    if (question === asked) show([...before, ...listed.entries, ...deleted.entries], listed.next);
  } catch (error) {
    if (question !== asked) return;
    show([], null);
    setText(notice, error.message);
  }
}

function refresh() {
  if (session) load();
  showJobs();
}

async function showJobs() {
  if (!session) return;
  const jobs = await ask("jobs").catch(() => []);
  byId("jobs-section").hidden = jobs.length === 0;
  byId("jobs").replaceChildren(...jobs.map((job) => {
    const state = job.ended_ms === null ? "runs" : `ended ${ago(Date.now() - job.ended_ms)}`;
    const failed = job.failed > 0 ? `, ${job.failed} failed (${job.first_error})` : "";
    return element("li", {}, `${job.what}: ${state}; ${job.done} done${failed}`);
  }));
  if (jobs.some((job) => job.ended_ms === null)) setTimeout(showJobs, 2000);
}

// Shows a directory. `encoded` is a percent-encoded path.
export function openDirectory(encoded) {
  path = encoded.replace(/\/+$/, "") || "/";
  showPath();
  refresh();
}

byId("show-deleted").addEventListener("change", () => load());
byId("directory-details").addEventListener("click", () => inspect(path, refresh));
onSession((found) => {
  byId("browser").hidden = !found;
  if (found) refresh();
  else byId("jobs-section").hidden = true;
});
