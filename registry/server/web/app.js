// Chooses the page, refreshes it every two seconds, and says so when no server answers.
//
// A page is a function. It gets the overview and the rest of its path, asks for what else it needs, and returns the
// function that draws it. An answer is dropped if the visitor has moved on meanwhile.

import { loadClients } from "./clients.js";
import { begin, checkSession, onSession, signIn } from "./dashboard.js";
import { loadData } from "./data.js";
import { loadDisks } from "./disks.js";
import { byId, setAttribute, setText } from "./dom.js";
import { loadEvents } from "./events.js";
import { openDirectory } from "./files.js";
import { loadGraphs } from "./graphs.js";
import { loadGroups } from "./groups.js";
import { loadHost, loadHosts } from "./hosts.js";
import { loadOverview } from "./overview.js";
import { request } from "./request.js";
import { SEVERITIES, ago } from "./words.js";

const EVERY_MS = 2000;
const LOST_AFTER_MS = 7000;
const OLD_MS = 6000;
const PAGES = { overview: loadOverview, hosts: loadHosts, host: loadHost, disks: loadDisks, metadata: loadGroups, graphs: loadGraphs, clients: loadClients, data: loadData, events: loadEvents };

let last = null;
let lastAt = performance.now();
let failure = null;
// True while the server shows no status without a session. Each address then shows the form to sign in.
let isLocked = false;
let place = { view: null, rest: "" };
// The place for which a request is under way. A slow server gets no second one.
let loading = null;

async function follow() {
  try {
    last = await request("overview");
    lastAt = performance.now();
    failure = null;
    showHeader(last);
    setLocked(false);
  } catch (error) {
    failure = error.message;
    if (error.status === 401) setLocked(true);
  }
  showContact();
  if (!failure) refresh();
  setTimeout(follow, EVERY_MS);
}

function setLocked(locked) {
  if (locked === isLocked) return;
  isLocked = locked;
  if (locked) last = null;
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  checkSession();
  route();
}

async function refresh() {
  const asked = place;
  if (!last || !Object.hasOwn(PAGES, asked.view) || loading === asked) return;
  loading = asked;
  try {
    const draw = await PAGES[asked.view](last, asked.rest);
    if (asked !== place) return;
    byId(asked.view).hidden = false;
    draw();
    setText(byId("view-error"), "");
  } catch (error) {
    if (asked === place) setText(byId("view-error"), error.message);
  } finally {
    if (loading === asked) loading = null;
  }
}

function showHeader({ cluster, version, health }) {
  const [kind, word] = SEVERITIES[health.severity];
  setText(byId("cluster"), cluster === "eggsfs" ? "" : cluster);
  setText(byId("version"), `EggsFS ${version}`);
  setAttribute(byId("severity"), "class", `badge ${kind}`);
  setText(byId("severity"), `health: ${word}`);
}

function showContact() {
  const silent = performance.now() - lastAt;
  const text = byId("contact-text");
  if (isLocked) {
    setAttribute(document.body, "data-contact", "locked");
    setText(text, "Sign in to see this cluster");
    document.title = "EggsFS: sign in";
  } else if (!last) {
    setAttribute(document.body, "data-contact", failure ? "lost" : "waiting");
    setText(text, failure ? `No answer yet (${failure}); trying on` : "Waiting for the first answer…");
  } else if (silent > LOST_AFTER_MS || (failure && silent > EVERY_MS * 2)) {
    setAttribute(document.body, "data-contact", "lost");
    setText(text, `Lost contact with ${last.served_by}; what you see was true ${ago(silent)}`);
    document.title = "EggsFS: no contact";
  } else {
    const age = last.age_ms;
    const old = age > OLD_MS;
    setAttribute(document.body, "data-contact", old ? "old" : "live");
    setText(text, `Live from ${last.served_by} (${last.role})${old ? `, which last heard news ${ago(age)}` : ""}`);
    document.title = `${last.health.severity === "ok" ? "" : `${last.health.severity}: `}EggsFS`;
  }
}

function placeOf(hash) {
  if (hash.startsWith("#/files")) return { view: "files", rest: hash.slice("#/files".length) };
  if (isLocked) return { view: "files", rest: "" };
  const [, name, rest = ""] = hash.split("?")[0].split("/");
  if (name === "hosts" && rest) return { view: "host", rest };
  return { view: Object.hasOwn(PAGES, name) && name !== "host" ? name : "overview", rest: "" };
}

// The part of the address behind `#` is never sent to a server, so it may hold the code of a sign-in.
function route() {
  const { hash } = window.location;
  if (hash.startsWith("#sign-in/")) {
    window.history.replaceState(null, "", "#/files/");
    signIn(hash.slice("#sign-in/".length));
  }
  const before = place;
  place = placeOf(window.location.hash);
  if (before.view !== place.view || before.rest !== place.rest) {
    for (const view of document.querySelectorAll(".view")) view.hidden = view.id !== "files" || place.view !== "files";
    for (const link of document.querySelectorAll("nav a")) {
      setAttribute(link, "aria-current", link.dataset.view.split(" ").includes(place.view) ? "page" : null);
    }
    setText(byId("view-error"), "");
    window.scrollTo(0, 0);
  }
  if (place.view === "files") openDirectory(place.rest);
  refresh();
}

setInterval(showContact, 1000);
window.addEventListener("hashchange", route);
byId("skip").addEventListener("click", () => byId("main").focus());
onSession((found) => (found && isLocked ? setLocked(false) : refresh()));
begin().then(route);
follow();
