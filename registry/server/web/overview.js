// The first page: health, totals, the last hour, and the hosts and events that matter most.

import { safetyTiles } from "./data.js";
import { byId, setText, setTiles } from "./dom.js";
import { eventTable } from "./events.js";
import { graphPanel, loadHistory } from "./graphs.js";
import { showHealth } from "./health.js";
import { hostTable } from "./hosts.js";
import { bytes, counted, number } from "./words.js";

const showGraphs = graphPanel(byId("overview-graphs"), ["throughput", "operations", "metadata"]);
const showHosts = hostTable(byId("first-hosts"));
const showEvents = eventTable(byId("latest-events"));

const sum = (counts) => Object.values(counts).reduce((total, count) => total + count, 0);
// "2 stale, 1 no-write": the states that occur.
const tell = (counts) => Object.entries(counts).filter(([, count]) => count > 0).map(([state, count]) => `${number(count)} ${state.replace("_", "-")}`).join(", ");

function tiles({ totals, host_states, groups_served, groups, clients, data, health }) {
  const { active, decommissioned, ...troubled } = totals.disks;
  const { ok, ...unwell } = host_states;
  const { writable_bytes, limited_by, survives_domains, survives_disks, cost } = totals.redundancy;
  const survived = [survives_domains && counted(survives_domains, "host"), survives_disks && counted(survives_disks, "disk")].filter(Boolean);
  const { damage, backup, scrub } = safetyTiles({ data, health });
  const isShaky = health.findings.some(({ code }) => /^(GROUP|REPLICA|METADATA)_/.test(code));
  return [
    { name: "Hosts", value: `${number(ok)} of ${number(sum(host_states))} ok`, note: tell(unwell) || "All processes report", tone: sum(unwell) && "warn", href: "#/hosts" },
    { name: "Disks", value: `${number(active)} of ${number(active + sum(troubled))} active`, note: tell({ ...troubled, decommissioned }) || counted(totals.blocks, "block"), tone: sum(troubled) && "warn", href: "#/disks" },
    { name: "Space", value: `${bytes(writable_bytes)} writable`, note: limited_by ? `Limited by ${limited_by}` : `Disks: ${bytes(totals.used_bytes)} used, ${bytes(totals.available_bytes)} free`, href: "#/graphs?range=month" },
    { name: "Files survive", value: survived.join(" and ") || "no loss", note: `Large ones take ${cost.toFixed(2)} times their size`, tone: survived.length === 0 && "warn", href: "#/disks" },
    { name: "Metadata", value: `${groups_served} of ${groups} served`, note: isShaky ? "Replicas need attention" : "256 shards, CDC, registry", tone: groups_served < groups ? "bad" : isShaky && "warn", href: "#/metadata" },
    ...[damage, backup, scrub].map((tile) => ({ ...tile, href: "#/data" })),
    { name: "Clients", value: clients === null ? "–" : `${number(clients)} connected`, note: clients === null ? "No report yet" : "By host and program", href: "#/clients" },
  ];
}

export async function loadOverview(overview) {
  const history = await loadHistory("hour");
  return () => {
    showHealth(overview.health);
    setTiles(byId("totals"), tiles(overview));
    showGraphs(history, overview.time_ms);
    showHosts(overview.hosts);
    const hosts = sum(overview.host_states);
    setText(byId("all-hosts"), hosts > overview.hosts.length ? `All ${number(hosts)} hosts` : "Details");
    showEvents(overview.events, overview.time_ms);
  };
}
