// Policies in words, and a form for each kind.

import { element } from "./dom.js";
import { bytes } from "./words.js";

const DAY_MS = 24 * 3600000;
const UNITS = { M: 2 ** 20, K: 2 ** 10, "": 1 };
const EDITS = { Off: "only replacing", Append: "appending and replacing", On: "in any way" };

// The name and the value of a policy. The server has the words for a redundancy.
export function describe({ Retention, Extent, Redundancy, Class, Stripe, Inline, Age, Edit, Durability }, text) {
  if (Redundancy) return ["Redundancy", text];
  const span = (ms) => (ms === null ? "forever" : ms === DAY_MS ? "1 day" : `${+(ms / DAY_MS).toPrecision(3)} days`);
  if (Retention) return ["Old versions", `kept ${span(Retention.keep_ms)}${Retention.keep_versions ? `, at most ${Retention.keep_versions}` : ""}${Retention.versioned ? ", S3 versions until they are deleted" : ""}`];
  if (Extent) return ["Erasure coding", Extent.rows.map((row) => `${row.scheme.data}+${row.scheme.parity} up to ${bytes(row.extent_bytes_max)}`).join(", ")];
  if (Class) return ["Disks", `flash up to ${bytes(Class.flash_bytes_max)}, then hard disks`];
  if (Age) return ["Old files", Age.hdd_after_ms === null ? "stay on their disks" : `move to hard disks after ${span(Age.hdd_after_ms)}`];
  if (Edit) return ["Changing files", EDITS[Edit]];
  if (Durability) return ["Durable at", Durability.toLowerCase()];
  if (Stripe) return ["Stripe", bytes(Stripe.stripe_bytes)];
  return ["In the metadata", `files up to ${bytes(Inline.inline_bytes_max)}`];
}

// A number of units. With a word for `none`, the field may be empty.
const amount = (key, words, unit, none) => ({
  key,
  words,
  attributes: { type: "number", min: 0, step: "any", ...(none ? { placeholder: none } : { required: "" }) },
  show: (value) => (value === null ? "" : value / unit),
  read: (text) => (text === "" ? null : Math.round(text * unit)),
});

// One of a few words, which the server writes with a capital.
const oneOf = (words, pattern) => ({
  words,
  attributes: { pattern, required: "" },
  show: (value) => value.toLowerCase(),
  read: (text) => text[0].toUpperCase() + text.slice(1),
});

function showRow({ extent_bytes_max: size, scheme }) {
  const unit = Object.keys(UNITS).find((name) => size % UNITS[name] === 0);
  return `${size / UNITS[unit]}${unit}=${scheme.data}+${scheme.parity}`;
}

function readRow(text) {
  const [, size, unit, data, parity] = /^(\d+)([KM]?)=(\d\d?)\+(\d\d?)$/.exec(text.trim()) ?? [];
  if (!size) throw new Error(`"${text}" is not a row such as 1M=4+4.`);
  return { extent_bytes_max: size * UNITS[unit], scheme: { data: +data, parity: +parity } };
}

// A field without a key is the whole policy.
const FIELDS = {
  Retention: [amount("keep_ms", "days", DAY_MS, "forever"), amount("keep_versions", "versions", 1, "all")],
  Extent: [{ key: "rows", words: "size=data+parity", attributes: {}, show: (rows) => rows.map(showRow).join(), read: (text) => text.split(",").map(readRow) }],
  Redundancy: [amount("domains", "hosts", 1, "by cluster size"), amount("disks", "more disks", 1, "none"), { key: "small_files", ...oneOf("(fast or compact)", "fast|compact") }],
  Class: [amount("flash_bytes_max", "MiB at most on flash", UNITS.M)],
  Stripe: [amount("stripe_bytes", "KiB", UNITS.K)],
  Inline: [amount("inline_bytes_max", "KiB at most", UNITS.K)],
  Age: [amount("hdd_after_ms", "days until they move", DAY_MS, "never")],
  Edit: [oneOf("off, append or on", "off|append|on")],
  Durability: [oneOf("close or fsync", "close|fsync")],
};

// The fields of a redundancy are nested on the wire.
const toFields = (kind, value) => (kind === "Redundancy" ? { domains: null, disks: null, ...value.Survive?.losses, small_files: value.Survive?.small_files ?? "Fast" } : value);
function fromFields(kind, value) {
  if (kind !== "Redundancy") return value;
  const { domains, disks, small_files } = value;
  return { Survive: { losses: domains === null && disks === null ? null : { domains: domains ?? 0, disks: disks ?? 0 }, small_files } };
}

// A form that begins with the current values. `policy()` returns the chosen kind, or throws.
export function policyEditor(current) {
  const choice = element("select", { "aria-label": "Policy to change" }, ...current.map((policy) => element("option", {}, describe(policy)[0])));
  const fields = element("span");
  const editor = { form: element("span", {}, choice, " ", fields) };
  const show = () => {
    const [[kind, policy]] = Object.entries(current[choice.selectedIndex]);
    const values = toFields(kind, policy);
    const inputs = FIELDS[kind].map((field) => [field, element("input", { ...field.attributes, value: field.show(field.key ? values[field.key] : values) })]);
    fields.replaceChildren(...inputs.map(([field, input]) => element("label", {}, input, ` ${field.words} `)));
    const read = ([field, input]) => {
      if (!input.checkValidity()) throw new Error(input.validationMessage);
      return [field.key, field.read(input.value)];
    };
    editor.policy = () => ({ [kind]: FIELDS[kind][0].key ? fromFields(kind, Object.fromEntries(inputs.map(read))) : read(inputs[0])[1] });
  };
  choice.addEventListener("change", show);
  show();
  return editor;
}
