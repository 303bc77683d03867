// The graphs of an hour, a day and a month.

import { chart } from "./chart.js";
import { byId, setAttribute } from "./dom.js";
import { pageQuery, request } from "./request.js";
import { byteRate, bytes, latency, number } from "./words.js";

const RANGES = ["hour", "day", "month"];
// The server adds a sample every ten seconds.
const EVERY_MS = 10000;

const short = (count) => (count >= 1e6 ? `${count / 1e6}M` : count >= 1e3 ? `${count / 1e3}K` : String(count));
// `least` is the lowest top of an axis, so that noise stays flat.
const BYTE_RATE = { show: byteRate, tick: byteRate, base: 2, least: 2 ** 20 };
const BYTES = { show: bytes, tick: bytes, base: 2, least: 2 ** 20 };
const RATE = { show: (count) => `${number(count)}/s`, tick: (count) => `${short(count)}/s`, base: 10, least: 4 };
const COUNT = { show: number, tick: short, base: 10, least: 4 };
const LATENCY = { show: latency, tick: (micros) => `${micros / 1000} ms`, base: 10, least: 400 };

const GRAPHS = {
  throughput: { title: "Throughput of blocks", unit: BYTE_RATE, lines: [["read_bytes", "read"], ["written_bytes", "written"]] },
  operations: { title: "Operations", unit: RATE, lines: [["reads", "read"], ["writes", "write"], ["metadata_requests", "metadata"]] },
  metadata: { title: "Metadata latency, p99", unit: LATENCY, lines: [["query_p99_us", "queries"], ["change_p99_us", "changes"]] },
  space: { title: "Space", unit: BYTES, lines: [["used_bytes", "used"], ["available_bytes", "available"]] },
  slowest: { title: "Latency of the slowest disk, p99", unit: LATENCY, lines: [["disk_read_p99_us", "reads"], ["disk_write_p99_us", "writes"]] },
  median: { title: "Metadata latency, median", unit: LATENCY, lines: [["query_p50_us", "queries"], ["change_p50_us", "changes"]] },
  disks: { title: "Silent disks", unit: COUNT, lines: [["stale_disks", "stale"]] },
  damage: { title: "Damaged files", unit: COUNT, lines: [["endangered_files", "endangered"], ["unreadable_files", "unreadable"]] },
  clients: { title: "Clients", unit: COUNT, lines: [["clients", "connected"]] },
};

let cached = { range: null };

export async function loadHistory(range) {
  if (cached.range !== range || performance.now() - cached.at > EVERY_MS) {
    cached = { range, at: performance.now(), history: await request(`samples?range=${range}`) };
  }
  return cached.history;
}

// Returns the function that draws a history up to a time.
export function graphPanel(parent, names) {
  const charts = names.map((name) => chart(parent, GRAPHS[name]));
  return (history, end) => charts.forEach((draw) => draw(history, end));
}

const showAll = graphPanel(byId("all-graphs"), Object.keys(GRAPHS));

export async function loadGraphs({ time_ms }) {
  const range = RANGES.find((name) => name === pageQuery().get("range")) ?? RANGES[0];
  const history = await loadHistory(range);
  return () => {
    [...byId("ranges").children].forEach((link, index) => setAttribute(link, "aria-current", RANGES[index] === range ? "true" : null));
    showAll(history, time_ms);
  };
}
