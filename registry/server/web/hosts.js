// The list of hosts, and the page of one host.

import { diskList } from "./disks.js";
import { badge, byId, element, setAttribute, setChildren, setTiles } from "./dom.js";
import { pageQuery, request } from "./request.js";
import { fillBar, hostLink, list, percentTaken, table } from "./table.js";
import { SEVERITIES, ago, byteRate, bytes, counted, moment, number } from "./words.js";

// "fd1, fd2 and 14 more"
const some = (names, total) => names.join(", ") + (total > names.length ? ` and ${number(total - names.length)} more` : "");

function state(host) {
  const troubles = [
    host.processes_silent && `${counted(host.processes_silent, "process")} silent`,
    host.has_wrong_clock && "wrong clock",
    host.disks_troubled && `${counted(host.disks_troubled, "disk")} in trouble`,
  ];
  const [kind, word] = SEVERITIES[host.state];
  return badge(kind, host.state === "degraded" ? troubles.find(Boolean) : word);
}

// Of a host, a process or a client.
export const RATE_COLUMNS = [
  ["Read", "number wide", ({ rates }) => (rates?.read_bytes ? byteRate(rates.read_bytes) : "–")],
  ["Written", "number wide", ({ rates }) => (rates?.written_bytes ? byteRate(rates.written_bytes) : "–")],
  ["Requests", "number wide", ({ rates }) => (rates?.requests ? `${number(rates.requests)}/s` : "–")],
];
const NAME = ["Host", "", hostLink];
const STATE = ["State", "", state];
const DISKS = ["Disks", "number", (host) => (host.disks ? number(host.disks) : "–")];
const SPACE = ["Space taken", "space", fillBar];
const keyOf = (host) => host.id;

// The short table of the overview.
export const hostTable = (parent) => table(parent, { columns: [NAME, STATE, DISKS, SPACE], keyOf, empty: "No process has registered." });

const showHosts = list(byId("host-list"), {
  title: "Hosts",
  hint: "Name, address, state, process or serial",
  empty: "No host matches.",
  keyOf,
  columns: [
    NAME,
    ["Address", "mono wide", keyOf],
    STATE,
    ["Processes", "spacious", (host) => element("small", {}, some(host.process_names, host.processes))],
    ["Domain", "spacious", (host) => (host.domains > 1 ? counted(host.domains, "domain") : host.domain_names[0] ?? "–")],
    DISKS,
    SPACE,
    ...RATE_COLUMNS,
  ],
});

export async function loadHosts() {
  const page = await request(`hosts?${pageQuery()}`);
  return () => showHosts(page);
}

const showDisks = diskList(byId("host-disks"), "of one host");
const showProcesses = table(byId("host-processes"), {
  keyOf: (process) => process.node,
  empty: "",
  columns: [
    ["Process", "", (process) => process.node],
    ["State", "", (process) => (process.up ? badge("ok", "up") : badge("bad", `last heard ${ago(process.seen_ago_ms)}`))],
    ["Program", "spacious", (process) => process.program],
    ["Address", "mono", (process) => process.address],
    ["Started", "wide", (process) => moment(process.started_ms)],
    ...RATE_COLUMNS,
  ],
});

function facts(host) {
  const { rates } = host;
  const hasSpace = host.capacity_bytes > 0;
  return [
    { name: "Processes", value: `${host.processes - host.processes_silent} of ${host.processes} up`, note: some(host.process_names.slice(0, host.processes > 4 ? 2 : 4), host.processes), tone: host.processes_silent && "bad" },
    { name: "Disks", value: host.disks ? `${number(host.disks - host.disks_troubled)} of ${number(host.disks)} ok` : "none", note: some(host.domain_names, host.domains), tone: host.disks_troubled && "warn" },
    { name: "Space", value: hasSpace ? `${bytes(host.available_bytes)} available` : "–", note: hasSpace ? `${percentTaken(host)} of ${bytes(host.capacity_bytes)} taken` : "" },
    { name: "Load", value: rates ? `${number(rates.requests)} requests/s` : "–", note: rates ? `${byteRate(rates.read_bytes)} read, ${byteRate(rates.written_bytes)} written` : "No report yet" },
  ];
}

// `id` is percent-encoded.
export async function loadHost(_, id) {
  const query = pageQuery();
  query.set("host", decodeURIComponent(id));
  const [{ host, processes }, disks] = await Promise.all([request(`hosts/${encodeURIComponent(query.get("host"))}`), request(`disks?${query}`)]);
  return () => {
    setChildren(byId("host-title"), host.name, element("span", { class: "count mono" }, host.id), state(host));
    setTiles(byId("host-facts"), facts(host));
    byId("host-disks").hidden = disks.total === 0 && !query.has("filter");
    showDisks(disks);
    showProcesses(processes);
    setAttribute(byId("host-events"), "href", `#/events?${new URLSearchParams({ filter: host.id })}`);
  };
}
