// The log of events. Only operators see the details of commands.

import { ask, session } from "./dashboard.js";
import { badge, byId, element } from "./dom.js";
import { pageQuery, request } from "./request.js";
import { hostLink, list, table } from "./table.js";
import { SEVERITIES, ago, moment } from "./words.js";

const DETAIL_CHARS_MAX = 140;
const keyOf = (event) => event.number;
const empty = "No event matches.";

// The sign says what the colour says.
function kind(event) {
  if (event.severity === "ok") return badge("", event.kind);
  return badge(SEVERITIES[event.severity][0], `${event.severity === "down" ? "✕" : "!"} ${event.kind}`);
}

function story({ text, detail }) {
  const short = detail.length > DETAIL_CHARS_MAX ? `${detail.slice(0, DETAIL_CHARS_MAX)}…` : detail;
  return [text, short && " · ", element("small", { title: detail }, short)];
}

// The short table of the overview. Its function also takes the time of the cluster.
export function eventTable(parent) {
  const show = table(parent, {
    keyOf,
    empty: "Nothing has happened yet.",
    columns: [["When", "", (event) => element("small", {}, ago(event.age_ms))], ["Kind", "wide", kind], ["Event", "prose", (event) => element("span", { title: event.text }, event.text)]],
  });
  return (events, now) => show(events.map((event) => ({ ...event, age_ms: now - event.time_ms })));
}

const showEvents = list(byId("event-list"), {
  title: "Events",
  hint: "Host, process, serial, health code or kind",
  empty,
  keyOf,
  columns: [["Time", "", (event) => moment(event.time_ms)], ["Kind", "", kind], ["Host", "wide", (event) => hostLink(event.host)], ["Event", "prose", story]],
});

export async function loadEvents() {
  const page = await (session?.role === "operator" ? ask : request)(`events?${pageQuery()}`);
  return () => showEvents(page);
}
