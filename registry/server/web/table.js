// Tables, and lists with a filter and pages. The server filters and cuts, so a list costs the same in any cluster.

import { element, keyed, setChildren, setText } from "./dom.js";
import { pageQuery, withQuery } from "./request.js";
import { bytes, number } from "./words.js";

const TYPING_MS = 200;

// A column is [title, class, row => content]. Narrow screens hide the class `wide`, and medium ones `spacious`.
// Returns the function that shows rows.
export function table(parent, { columns, keyOf, empty }) {
  const heads = columns.map(([title, kind]) => element("th", { scope: "col", class: kind }, title));
  const body = element("tbody");
  const whole = element("table", { class: "list", hidden: "" }, element("thead", {}, element("tr", {}, ...heads)), body);
  const nothing = element("p", { class: "empty", hidden: "" }, empty);
  parent.append(element("div", { class: "scroll" }, whole), nothing);
  const cell = ([, kind], index) => (index === 0 ? element("th", { scope: "row", class: kind }) : element("td", { class: kind }));
  const update = (line, row) => columns.forEach(([, , content], index) => setChildren(line.cells[index], ...[content(row)].flat()));
  return (rows) => {
    whole.hidden = rows.length === 0;
    nothing.hidden = rows.length > 0;
    keyed(body, rows, keyOf, () => element("tr", {}, ...columns.map(cell)), update);
  };
}

// What the buttons below a page of rows do. Each is a change of the query, or null.
function turns({ rows, total, page, page_rows, next }) {
  if (total === undefined) {
    const back = pageQuery().has("before") ? { before: null } : null;
    return { words: ["Newest", "Older"], back, forward: next ? { before: next } : null, place: "" };
  }
  const end = page * page_rows + rows.length;
  const place = `${number(page * page_rows + 1)} to ${number(end)} of ${number(total)}`;
  return { words: ["Previous", "Next"], back: page > 0 ? { page: page - 1 } : null, forward: end < total ? { page: page + 1 } : null, place };
}

// Fills a section. Returns the function that shows a page of the server.
export function list(section, { title, hint, ...shape }) {
  const count = element("span", { class: "count", role: "status" });
  const filter = element("input", { type: "search", placeholder: hint, "aria-label": `Filter ${title.toLowerCase()}`, spellcheck: "false", maxlength: 200 });
  section.setAttribute("aria-label", title);
  section.append(element("div", { class: "heading" }, element("h2", {}, title, " ", count), filter));
  const showRows = table(section, shape);
  const place = element("span", { class: "hint" });
  const buttons = [element("button", { type: "button" }), element("button", { type: "button" })];
  const pager = section.appendChild(element("div", { class: "pager", hidden: "" }, place, ...buttons));
  let typing = null;
  filter.addEventListener("input", () => {
    clearTimeout(typing);
    typing = setTimeout(() => {
      typing = null;
      if (filter.checkVisibility()) window.location.replace(withQuery({ filter: filter.value, page: null, before: null }));
    }, TYPING_MS);
  });
  return (page) => {
    const wanted = pageQuery().get("filter") ?? "";
    if (typing === null && filter.value !== wanted) filter.value = wanted;
    showRows(page.rows);
    setText(count, page.total === undefined ? "" : number(page.total));
    const turn = turns(page);
    pager.hidden = !turn.back && !turn.forward;
    setText(place, turn.place);
    [turn.back, turn.forward].forEach((change, index) => {
      setText(buttons[index], turn.words[index]);
      buttons[index].disabled = !change;
      buttons[index].onclick = () => window.location.assign(withQuery(change));
    });
  };
}

export function hostLink(host) {
  return host ? element("a", { href: `#/hosts/${encodeURIComponent(host.id)}`, title: host.id }, host.name) : "";
}

export function percentTaken({ capacity_bytes, available_bytes }) {
  return `${Math.floor((100 * (capacity_bytes - available_bytes)) / capacity_bytes)}%`;
}

// How full a disk or a host is.
export function fillBar(space) {
  if (space.capacity_bytes === 0) return "";
  const bar = element("div", { class: "bar", "data-fill": space.fill, "aria-hidden": "true" }, element("span"));
  bar.firstChild.style.setProperty("--filled", parseInt(percentTaken(space), 10));
  const words = element("small", {}, `${percentTaken(space)} of ${bytes(space.capacity_bytes)}`);
  return element("div", { class: "fill", title: `${bytes(space.available_bytes)} available` }, bar, words);
}
