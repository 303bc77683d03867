// The last 24 hours as graphs, drawn from one sample a minute.

import { element, setText, vector } from "./dom.js";
import { bytes, moment, number } from "./words.js";

const EVERY_MS = 60000;
const WIDTH = 300;
const HEIGHT = 64;
const DAY_MS = 24 * 3600000;
// A longer pause between samples is a gap in the line.
const GAP_MS = 5 * 60000;
const byId = (id) => document.getElementById(id);

const milliseconds = (microseconds) => `${(microseconds / 1000).toFixed(microseconds < 10000 ? 1 : 0)} ms`;
const GRAPHS = [
  { name: "Space used", value: (s) => s.used_bytes, show: bytes },
  { name: "Disks that answer", value: (s) => s.disks_up, show: number },
  { name: "Blocks read a minute", value: (s) => s.reads, show: number },
  { name: "Blocks written a minute", value: (s) => s.writes, show: number },
  { name: "Slowest disk, reads (p99)", value: (s) => s.read_p99_us, show: milliseconds },
  { name: "Slowest disk, writes (p99)", value: (s) => s.write_p99_us, show: milliseconds },
];

function build() {
  for (const graph of GRAPHS) {
    graph.line = vector("path", { class: "line" });
    graph.now = element("strong");
    graph.range = element("small");
    const drawing = vector("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" });
    drawing.append(graph.line);
    byId("graphs").append(element("figure", {}, element("figcaption", {}, graph.name, " ", graph.now), drawing, graph.range));
  }
}

// A path through the values, with the highest at the top and zero at the bottom.
function draw(samples, value, highest, end) {
  const x = (sample) => (WIDTH * (sample.time_ms - (end - DAY_MS))) / DAY_MS;
  const y = (sample) => HEIGHT - 2 - ((HEIGHT - 4) * value(sample)) / highest;
  let last = -Infinity;
  const steps = samples.map((sample) => {
    const step = `${sample.time_ms - last > GAP_MS ? "M" : "L"}${x(sample).toFixed(1)} ${y(sample).toFixed(1)}`;
    last = sample.time_ms;
    return step;
  });
  return steps.join("");
}

function show(samples) {
  byId("graphs-section").hidden = samples.length < 2;
  if (samples.length < 2) return;
  const newest = samples[samples.length - 1];
  for (const { value, show: text, line, now, range } of GRAPHS) {
    const values = samples.map(value);
    const highest = Math.max(...values);
    line.setAttribute("d", draw(samples, value, Math.max(highest, 1), newest.time_ms));
    setText(now, text(value(newest)));
    setText(range, `${text(Math.min(...values))} to ${text(highest)}`);
  }
  setText(byId("graphs-since"), `since ${moment(samples[0].time_ms)}`);
}

export async function updateGraphs() {
  try {
    const answer = await fetch("/api/v1/samples", { cache: "no-store", signal: AbortSignal.timeout(5000) });
    if (answer.ok) show(await answer.json());
  } catch {
    // The header says that the contact is lost.
  }
  setTimeout(updateGraphs, EVERY_MS);
}

build();
