// One path in detail: where its blocks are, its versions, and the policies of a directory.

import { ask } from "./dashboard.js";
import { badge, byId, element, setText } from "./dom.js";
import { describe, policyEditor } from "./policies.js";
import { DISK_STATES, bytes, moment, number } from "./words.js";

const dialog = byId("inspector");

const fact = (name, ...value) => element("div", {}, element("dt", {}, name), element("dd", {}, ...value));
const fail = (error) => setText(byId("inspector-error"), error.message);

function action(words, act) {
  const button = element("button", { type: "button" }, words);
  button.addEventListener("click", async () => {
    button.disabled = true;
    setText(byId("inspector-error"), "");
    await act().catch(fail);
    button.disabled = false;
  });
  return button;
}

function survival(placement) {
  if (placement.survives === null) return "in the metadata, on all replicas of its shard";
  if (placement.survives < 0) return badge("bad", "cannot be read now: too few of its disks answer");
  const disks = placement.survives === 1 ? "disk" : "disks";
  return badge(placement.survives === 0 ? "bad" : "ok", `the loss of ${placement.survives} more ${disks}`);
}

function facts(current) {
  const all = [
    fact("Kind", current.kind),
    fact("Modified", moment(Date.parse(current.mtime))),
    fact("Mode and owner", `${current.mode}, ${current.uid}:${current.gid}`),
    fact("Inode", element("code", {}, current.inode)),
  ];
  if (current.target !== undefined) all.push(fact("Points to", current.target));
  if (current.below) {
    all.push(fact("Below it", `${number(current.below.current.files)} files, ${bytes(current.below.current.bytes)}`));
    all.push(fact("In old versions", bytes(current.below.old_versions.bytes)));
    for (const quota of current.quotas) {
      const limits = [];
      if (quota.bytes_max !== null) limits.push(`${bytes(quota.bytes)} of ${bytes(quota.bytes_max)}`);
      if (quota.files_max !== null) limits.push(`${number(quota.files)} of ${number(quota.files_max)} files`);
      all.push(fact("Quota", `${limits.join(", ")} in use`));
    }
  }
  if (current.placement) {
    all.push(fact("Size", `${bytes(current.size)}, ${bytes(current.physical_bytes)} on disks`));
    all.push(fact("Survives", survival(current.placement)));
    if (current.placement.schemes.length > 0) all.push(fact("Erasure coding", current.placement.schemes.join(", ")));
  }
  return element("dl", { class: "facts" }, ...all);
}

function table(caption, heads, rows) {
  const head = element("tr", {}, ...heads.map((name) => element("th", { scope: "col" }, name)));
  const lines = rows.map((cells) => element("tr", {}, ...cells.map((cell) => element("td", {}, cell))));
  const whole = element("table", { class: "list" }, element("caption", {}, caption), element("thead", {}, head), element("tbody", {}, ...lines));
  return element("div", { class: "scroll" }, whole);
}

function disks(placement) {
  const row = (disk) => [
    element("code", {}, disk.disk_id), disk.failure_domain, disk.node,
    badge(...(DISK_STATES[disk.disk_state] ?? ["bad", disk.disk_state])), number(disk.blocks),
  ];
  return table("Disks that hold it", ["Disk", "Failure domain", "Process", "State", "Blocks"], placement.disks.map(row));
}

function versions(path, all, done) {
  const row = (version) => {
    const restore = action("Restore", async () => {
      const job = await ask("restore", "POST", { path, inode: version.inode });
      if (job.failed > 0) throw new Error(`${job.failed} failed: ${job.first_error}`);
      dialog.close();
      done();
    });
    const isRestorable = version.owned && !version.collecting && version.size !== null;
    const state = version.removed_ms === null ? "current" : isRestorable ? restore : "gone";
    const removed = version.removed_ms === null ? "–" : version.shown ? moment(version.removed_ms) : "never published";
    return [moment(version.created_ms), removed, version.size === null ? "–" : bytes(version.size), state];
  };
  return table("Versions", ["Created", "Replaced or deleted", "Size", ""], all.map(row));
}

function policies(path, byKind) {
  const all = Object.values(byKind);
  const box = element("div");
  const change = async (what) => box.replaceWith(policies(path, await ask("policies", "POST", { path, change: what })));
  const rows = all.map(({ policy, origin, text }) => {
    const [kind] = Object.keys(policy);
    const clear = origin === "set here" ? action("Inherit again", () => change({ clear: kind === "Redundancy" ? "Extent" : kind })) : "";
    const [name, value] = describe(policy, text);
    return [name, element("div", { class: "prose" }, value), origin, clear];
  });
  const editor = policyEditor(all.map(({ policy }) => policy));
  const set = action("Set", async () => change({ set: editor.policy() }));
  box.append(table("Policies", ["What", "Value", "Origin", ""], rows), element("p", { id: "policy" }, editor.form, " ", set));
  return box;
}

async function quota(path) {
  const address = `quota?${new URLSearchParams({ path })}`;
  const field = (step) => element("input", { type: "number", min: 0, step, placeholder: "no limit" });
  const [size, files, now] = [field("any"), field(1), element("p", { id: "quota", role: "status" })];
  const old = element("input", { type: "checkbox" });
  const show = (limits) => {
    const { bytes_max = null, files_max = null, counts_old = false } = limits ?? {};
    old.checked = counts_old;
    size.value = bytes_max === null ? "" : bytes_max / 2 ** 30;
    files.value = files_max ?? "";
    const parts = [bytes_max !== null && bytes(bytes_max), files_max !== null && `${number(files_max)} files`, counts_old && "with old versions"];
    setText(now, `Quota: ${parts.filter(Boolean).join(", ") || "none of its own"}`);
  };
  const typed = (input, unit) => (input.value === "" ? null : Math.round(input.value * unit));
  const set = action("Set quota", async () => {
    if (!size.reportValidity() || !files.reportValidity()) return;
    show(await ask(address, "POST", { bytes_max: typed(size, 2 ** 30), files_max: typed(files, 1), counts_old: old.checked }));
  });
  show(await ask(address));
  return element("div", {}, now, element("p", { class: "operator" }, element("label", {}, size, " GiB "), element("label", {}, files, " files "), element("label", {}, old, " count old versions "), set));
}

// Opens the dialog. Calls `done` after something was restored.
export async function inspect(path, done) {
  const content = byId("inspector-content");
  setText(byId("inspector-title"), path);
  try {
    setText(byId("inspector-title"), decodeURIComponent(path));
  } catch {
    // A name that is not UTF-8 stays encoded.
  }
  setText(byId("inspector-error"), "");
  content.replaceChildren("…");
  if (!dialog.open) dialog.showModal();
  try {
    const { current, versions: history } = await ask(`file?${new URLSearchParams({ path })}`);
    const all = history.filter((version) => version.kind !== "marker").reverse();
    const parts = current ? [facts(current)] : [element("p", {}, "Deleted.")];
    if (current?.placement?.disks.length > 0) parts.push(disks(current.placement));
    if (all.length > 0) parts.push(versions(path, all, done));
    if (current?.kind === "directory") parts.push(policies(path, await ask(`policies?${new URLSearchParams({ path })}`)), await quota(path));
    content.replaceChildren(...parts);
  } catch (error) {
    content.replaceChildren();
    fail(error);
  }
}

byId("inspector-close").addEventListener("click", () => dialog.close());
