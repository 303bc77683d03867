// One line chart with its axes. Its legend shows the latest values, or those under the pointer.

import { element, setAttribute, setChildren, setText, vector } from "./dom.js";
import { moment } from "./words.js";

const MARGIN = { top: 10, right: 6, bottom: 20 };
const CHARACTER_WIDTH = 6.8;
const LABEL_WIDTH = 64;
const MINUTE = 60000;
const DAY = 1440 * MINUTE;
const TIME_STEPS = [1, 2, 5, 10, 15, 30, 60, 180, 360, 720].map((minutes) => minutes * MINUTE).concat([1, 2, 5, 10, 15].map((days) => days * DAY));
// A longer pause between points, in steps, is a gap in the line.
const GAP_STEPS = 2;

// Round values from zero to at least `highest`. Those of bytes are powers of two apart.
function valueTicks(highest, { base, least }) {
  const rough = Math.max(highest, least) / 4;
  const magnitude = base ** Math.floor(Math.log(rough) / Math.log(base));
  const step = magnitude * [1, 2, 5, 10].find((factor) => factor * magnitude >= rough * 0.999999);
  return Array.from({ length: Math.ceil(Math.max(highest, least) / step) + 1 }, (_, index) => index * step);
}

// Round times in the zone of the browser, with their labels.
function timeTicks(start, end, width) {
  const step = TIME_STEPS.find((size) => (width * size) / (end - start) >= LABEL_WIDTH) ?? TIME_STEPS.at(-1);
  const zone = new Date(end).getTimezoneOffset() * MINUTE;
  const ticks = [];
  for (let time = Math.ceil((start - zone) / step) * step + zone; time <= end; time += step) {
    const day = () => new Date(time + DAY / 2).toLocaleDateString("en-GB", { day: "numeric", month: "short" });
    ticks.push([time, step >= DAY ? day() : moment(time).slice(11, 16)]);
  }
  return ticks;
}

// A point without neighbours becomes a dot.
function path(history, values, x, y) {
  let last = -Infinity;
  const steps = history.time_ms.map((time, index) => {
    if (values[index] === null || x(time) < x.least) return "";
    const place = `${x(time).toFixed(1)} ${y(values[index]).toFixed(1)}`;
    const isJoined = time - last <= GAP_STEPS * history.step_ms;
    last = time;
    return isJoined ? `L${place}` : `M${place}h0.1`;
  });
  return steps.join("");
}

// `lines` are [name of a series, label]. A unit is { show, tick, base, least }. Returns the function that draws a history.
export function chart(parent, { title, unit, lines }) {
  const drawing = vector("svg", { role: "img" });
  const plot = drawing.appendChild(vector("g", {}));
  const cursor = drawing.appendChild(vector("line", { class: "cursor", y1: MARGIN.top, visibility: "hidden" }));
  const when = element("small");
  const legend = element("ul", { class: "legend" });
  parent.append(element("figure", {}, element("figcaption", {}, title, when), drawing, legend));
  let shown = null;
  let x = null;
  let pointer = null;

  function showLegend() {
    const { history, end } = shown;
    const times = history.time_ms;
    const distance = (index) => Math.abs(x(times[index]) - pointer);
    let at = end - times.at(-1) <= (GAP_STEPS + 1) * history.step_ms ? times.length - 1 : -1;
    if (pointer !== null) at = times.reduce((best, _, index) => (best < 0 || distance(index) < distance(best) ? index : best), -1);
    const isPointed = pointer !== null && at >= 0;
    setAttribute(cursor, "visibility", isPointed ? "visible" : "hidden");
    setAttribute(cursor, "transform", isPointed ? `translate(${x(times[at])})` : null);
    setText(when, isPointed ? moment(times[at]).slice(5, 16) : "");
    setChildren(legend, ...lines.map(([name, label], index) => {
      const value = history.series[name][at] ?? null;
      return element("li", { class: `series${index}` }, `${label} `, element("strong", {}, value === null ? "–" : unit.show(value)));
    }));
  }

  function draw() {
    const { width, height } = drawing.getBoundingClientRect();
    if (!shown || width === 0) return;
    const { history, end } = shown;
    // A young history fills more of the width.
    const start = end - Math.min(history.range_ms, Math.max(end - (history.time_ms[0] ?? 0), history.range_ms / 30));
    const values = lines.flatMap(([name]) => history.series[name].filter((value, index) => value !== null && history.time_ms[index] >= start));
    const highest = Math.max(0, ...values);
    const ticks = valueTicks(highest, unit);
    const labels = ticks.map((value) => (value === 0 ? "0" : unit.tick(value)));
    const left = 8 + CHARACTER_WIDTH * Math.max(...labels.map((label) => label.length));
    const [right, bottom] = [width - MARGIN.right, height - MARGIN.bottom];
    x = Object.assign((time) => left + ((right - left) * (Math.min(time, end) - start)) / (end - start), { least: left });
    const y = (value) => bottom - ((bottom - MARGIN.top) * value) / ticks.at(-1);
    const sharp = (place) => Math.round(place) + 0.5;
    const valueAxis = ticks.flatMap((value, index) => [
      vector("line", { class: value === 0 ? "axis" : "grid", x1: left, x2: right, y1: sharp(y(value)), y2: sharp(y(value)) }),
      vector("text", { x: left - 6, y: y(value) + 4, "text-anchor": "end" }, labels[index]),
    ]);
    const timeAxis = timeTicks(start, end, right - left).filter(([time]) => x(time) < width - 18).flatMap(([time, label]) => [
      vector("line", { class: "axis", x1: sharp(x(time)), x2: sharp(x(time)), y1: bottom, y2: bottom + 4 }),
      vector("text", { x: x(time), y: height - 4, "text-anchor": "middle" }, label),
    ]);
    const curves = lines.map(([name], index) => vector("path", { class: `line series${index}`, d: path(history, history.series[name], x, y) }));
    const nothing = values.length > 0 ? [] : [vector("text", { x: (left + right) / 2, y: bottom - 9, "text-anchor": "middle" }, "Nothing was measured in this time")];
    plot.replaceChildren(...valueAxis, ...timeAxis, ...curves, ...nothing);
    setAttribute(cursor, "y2", bottom);
    setAttribute(drawing, "aria-label", `${title}: ${values.length > 0 ? `at most ${unit.show(highest)}` : "nothing was measured"}`);
    showLegend();
  }

  const point = (place) => {
    pointer = place;
    if (x) showLegend();
  };
  drawing.addEventListener("pointermove", (event) => point(event.clientX - drawing.getBoundingClientRect().left));
  drawing.addEventListener("pointerleave", () => point(null));
  new ResizeObserver(draw).observe(drawing.parentNode);
  return (history, end) => {
    shown = { history, end };
    draw();
  };
}
