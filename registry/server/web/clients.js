// The connected clients, the busiest first. Only operators see their names.

import { ask, session } from "./dashboard.js";
import { byId, element, setChildren } from "./dom.js";
import { RATE_COLUMNS } from "./hosts.js";
import { pageQuery } from "./request.js";
import { list, table } from "./table.js";
import { counted } from "./words.js";

const RATES = RATE_COLUMNS.map(([title, , content]) => [title, "number", content]);
const LOAD_EVERY_MS = 10000;
let loadAt = -Infinity;

const showBusiest = Object.entries({ hosts: "Host", users: "User", programs: "Program", directories: "Directory" }).map(([key, title]) => {
  const section = element("section", {}, element("div", { class: "heading" }, element("h2", {}, `Busiest ${key}`)));
  byId("busiest").append(section);
  const show = table(section, { empty: "None is busy.", keyOf: (row) => row.name, columns: [[title, "mono", (row) => row.name], ...RATES] });
  return (load) => show(load[key]);
});

// Finding the paths asks the shards, so the list of clients does not wait for it.
async function refreshBusiest() {
  if (performance.now() - loadAt < LOAD_EVERY_MS) return;
  loadAt = performance.now();
  try {
    const load = await ask("load");
    showBusiest.forEach((show) => show(load));
    setChildren(byId("busiest-error"));
  } catch (error) {
    setChildren(byId("busiest-error"), error.message);
  }
}

const showClients = list(byId("client-list"), {
  title: "Clients",
  hint: "Address, user, program or identity",
  empty: "No client matches.",
  keyOf: (client) => JSON.stringify([client.address, client.uid, client.program, client.identity]),
  columns: [
    ["Address", "mono", (client) => client.address],
    ["User", "mono", (client) => String(client.uid ?? "–")],
    ["Program", "", (client) => client.program],
    ["Identity", "wide", (client) => client.identity ?? "–"],
    ...RATES,
  ],
});

export async function loadClients({ clients }) {
  const page = session?.role === "operator" ? await ask(`clients?${pageQuery()}`) : null;
  return () => {
    const connected = clients === null ? "The servers have not reported yet. " : `The servers see ${counted(clients, "client")}. `;
    const rest = page
      ? ["The busiest come first. All processes of one user and program on one host share a row."]
      : [element("a", { href: "#/files/" }, "Sign in"), " with a code of the cluster secret to see their addresses and their load."];
    setChildren(byId("clients-note"), connected, ...rest);
    byId("client-list").hidden = byId("busiest").hidden = !page;
    if (page) showClients(page);
    if (page && clients !== null) refreshBusiest();
  };
}
