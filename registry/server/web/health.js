// Health in words: the headline, and the findings with their remedies.

import { badge, byId, element, keyed, setAttribute, setChildren, setText } from "./dom.js";
import { table } from "./table.js";
import { SEVERITIES, counted } from "./words.js";

// The others wait behind a button, so that the rest of the overview stays in sight.
const FIRST_FINDINGS = 2;
const more = byId("findings-more");
let shown = null;

const PATH_FAULTS = { cut: "cut", loses_large_packets: "loses large packets", slow: "slow link" };
const witnesses = ({ from, from_total }) => from.join(", ") + (from_total > from.length ? ` and ${from_total - from.length} more` : "");
const showPaths = table(byId("path-list"), {
  keyOf: (path) => `${path.host} ${path.fault}`,
  empty: "",
  columns: [
    ["From", "mono", witnesses],
    ["To host", "mono", (path) => path.host],
    ["Processes", "wide", (path) => path.to.join(", ")],
    ["Fault", "", (path) => badge("warn", PATH_FAULTS[path.fault] ?? path.fault)],
    ["Look at", "wide", (path) => (path.blames_host ? path.host : "the path between the two")],
  ],
});

export function showHealth(health) {
  shown = health;
  const isOpen = more.getAttribute("aria-expanded") === "true";
  const others = health.findings.slice(FIRST_FINDINGS);
  setAttribute(byId("health"), "data-severity", health.severity);
  setText(byId("headline"), health.headline);
  const findings = withKeys(isOpen ? health.findings : health.findings.slice(0, FIRST_FINDINGS));
  keyed(byId("findings"), findings, (finding) => finding.key, createFinding, updateFinding);
  byId("paths").hidden = health.paths.length === 0;
  showPaths(health.paths);
  more.hidden = others.length === 0;
  const codes = [...new Set(others.map((finding) => finding.code))].join(", ");
  setText(more, isOpen ? "Show fewer" : `Show ${counted(others.length, "more finding")}: ${codes}`);
}

// One code may have several findings, as for two classes of disks.
function withKeys(findings) {
  const seen = new Map();
  return findings.map((finding) => {
    const count = seen.get(finding.code) ?? 0;
    seen.set(finding.code, count + 1);
    return { ...finding, key: `${finding.code} ${count}` };
  });
}

function createFinding() {
  return element("li", {}, ...["what", "affects", "remedy"].map((part) => element("p", { class: part })));
}

function updateFinding(node, finding) {
  const [what, affects, remedy] = node.children;
  setChildren(what, badge(...SEVERITIES[finding.severity]), ` ${finding.what} `, element("small", { class: "code" }, finding.code));
  setText(affects, `Affects: ${finding.affects}`);
  setChildren(remedy, "Next: ", element("code", {}, finding.remedy));
}

more.addEventListener("click", () => {
  setAttribute(more, "aria-expanded", more.getAttribute("aria-expanded") !== "true");
  showHealth(shown);
});
