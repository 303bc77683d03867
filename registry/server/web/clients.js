// The connected clients, the busiest first. Only operators see their names.

import { ask, session } from "./dashboard.js";
import { byId, element, setChildren } from "./dom.js";
import { RATE_COLUMNS } from "./hosts.js";
import { pageQuery } from "./request.js";
import { list } from "./table.js";
import { counted } from "./words.js";

const showClients = list(byId("client-list"), {
  title: "Clients",
  hint: "Address, program or identity",
  empty: "No client matches.",
  keyOf: (client) => JSON.stringify([client.address, client.program, client.identity]),
  columns: [
    ["Address", "mono", (client) => client.address],
    ["Program", "", (client) => client.program],
    ["Identity", "wide", (client) => client.identity ?? "–"],
    ...RATE_COLUMNS.map(([title, , content]) => [title, "number", content]),
  ],
});

export async function loadClients({ clients }) {
  const page = session?.role === "operator" ? await ask(`clients?${pageQuery()}`) : null;
  return () => {
    const connected = clients === null ? "The servers have not reported yet. " : `The servers see ${counted(clients, "client")}. `;
    const rest = page
      ? ["The busiest come first. All processes of one program on one host count as one client."]
      : [element("a", { href: "#/files/" }, "Sign in"), " with a code of the cluster secret to see their addresses and their load."];
    setChildren(byId("clients-note"), connected, ...rest);
    byId("client-list").hidden = !page;
    if (page) showClients(page);
  };
}
