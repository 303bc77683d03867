// Numbers as `eggscli` prints them.

const SIZES = ["B", "K", "M", "G", "T", "P"];
const SPANS = [[86400000, "d"], [3600000, "h"], [60000, "m"], [1000, "s"]];

// 512B, 4K, 1.5G: powers of 1,024.
export function bytes(count) {
  let unit = 0;
  let value = Math.round(count);
  while (value >= 1024 && unit < SIZES.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${Number.isInteger(value) ? value : value.toFixed(1)}${SIZES[unit]}`;
}

export const byteRate = (count) => `${bytes(count)}/s`;

export function number(count) {
  return count.toLocaleString("en-GB", { maximumFractionDigits: count < 10 ? 2 : 0 }).replaceAll(",", "\u202f");
}

export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : noun.endsWith("s") ? "es" : "s"}`;

export const latency = (microseconds) => `${(microseconds / 1000).toFixed(microseconds < 100 ? 2 : 1)} ms`;

// 45s, 5m30s, 2d3h.
export function span(milliseconds) {
  const at = SPANS.findIndex(([size]) => milliseconds >= size);
  if (at < 0) return "0s";
  const [[size, letter], [part, smaller] = [Infinity]] = SPANS.slice(at);
  const rest = Math.floor((milliseconds % size) / part);
  return `${Math.floor(milliseconds / size)}${letter}${rest ? `${rest}${smaller}` : ""}`;
}

// From a minute on without seconds, so that the page stays still.
export function ago(milliseconds) {
  if (milliseconds < 3000) return "just now";
  return `${span(milliseconds < 60000 ? milliseconds : milliseconds - (milliseconds % 60000))} ago`;
}

// In the time zone of the browser.
export function moment(milliseconds) {
  const date = new Date(milliseconds);
  const two = (value) => String(value).padStart(2, "0");
  const day = `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())}`;
  return `${day} ${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
}

// [kind of badge, words]
export const SEVERITIES = { ok: ["ok", "ok"], degraded: ["warn", "degraded"], down: ["bad", "down"] };

export const DISK_STATES = {
  active: ["ok", "active"],
  no_read: ["warn", "no-read"],
  no_write: ["warn", "no-write"],
  stale: ["bad", "stale"],
  decommissioned: ["", "decommissioned"],
};

export const GROUP_STATES = {
  ok: ["ok", "ok"],
  at_risk: ["warn", "at risk"],
  no_leader: ["bad", "no leader"],
  no_quorum: ["bad", "no quorum"],
  missing: ["bad", "not registered"],
  forked: ["bad", "forked"],
  stalled: ["bad", "stalled"],
  differs: ["warn", "replicas differ"],
  lags: ["warn", "replica lags"],
  unverified: ["warn", "not verified"],
};
