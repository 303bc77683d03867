// Building and updating the page. Text goes in as text, never as markup; what has not changed is not touched,
// so that nothing jumps, and selections and focus stay.

export const byId = (id) => document.getElementById(id);

export function element(tag, attributes = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) setAttribute(node, name, value);
  node.append(...children);
  return node;
}

const SVG = "http://www.w3.org/2000/svg";

export function vector(tag, attributes, ...children) {
  const node = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) setAttribute(node, name, value);
  node.append(...children);
  return node;
}

// Replaces the children of a node, unless it has the same ones already.
export function setChildren(node, ...children) {
  const wanted = node.cloneNode(false);
  wanted.append(...children);
  if (!wanted.isEqualNode(node)) node.replaceChildren(...wanted.childNodes);
}

export function setText(node, text) {
  const wanted = String(text);
  if (node.textContent !== wanted) node.textContent = wanted;
}

// null removes it.
export function setAttribute(node, name, value) {
  if (value === null || value === undefined) node.removeAttribute(name);
  else if (node.getAttribute(name) !== String(value)) node.setAttribute(name, String(value));
}

// One child per item, found again by its key; in the order of the items, after what was there before.
export function keyed(parent, items, keyOf, create, update) {
  const fixed = parent.keyedAfter ?? (parent.keyedAfter = { node: parent.lastElementChild });
  const known = parent.keyedChildren ?? (parent.keyedChildren = new Map());
  const seen = new Set();
  let before = fixed.node;
  for (const item of items) {
    const key = keyOf(item);
    seen.add(key);
    let child = known.get(key);
    if (!child) {
      child = create(item);
      known.set(key, child);
    }
    const place = before ? before.nextSibling : parent.firstChild;
    if (child !== place) parent.insertBefore(child, place);
    update(child, item);
    before = child;
  }
  for (const [key, child] of known) {
    if (!seen.has(key)) {
      child.remove();
      known.delete(key);
    }
  }
}

export function badge(kind, text) {
  return element("span", { class: `badge ${kind}` }, text);
}

// Tiles are { name, value, note, tone, href }; only the first two are needed.
export function setTiles(list, tiles) {
  const create = ({ name }) => element("div", {}, element("dt", {}, name), element("dd", {}, element("span"), element("small")));
  keyed(list, tiles, (tile) => tile.name, create, (node, { value, note = "", tone, href }) => {
    const [first, second] = node.lastChild.children;
    setAttribute(first, "class", tone ? `tone-${tone}` : null);
    setChildren(first, href ? element("a", { href }, value) : value);
    setText(second, note);
  });
}
