// What needs a sign-in: the session, and requests to /api/v1/dashboard.

import { byId, setText } from "./dom.js";
import { request } from "./request.js";

const TIMEOUT_MS = 25000;
const listeners = [];

// { role, expires_ms }, or null.
export let session = null;

// Calls it now and after each sign-in or sign-out.
export function onSession(listener) {
  listeners.push(listener);
  listener(session);
}

function setSession(found) {
  session = found;
  document.body.dataset.role = found?.role ?? "none";
  byId("sign-out").hidden = !found;
  setText(byId("sign-out-error"), "");
  byId("sign-in").hidden = Boolean(found);
  for (const listener of listeners) listener(found);
}

// The JSON of an answer. Throws an Error whose message is for people.
export async function ask(path, method = "GET", body = undefined) {
  try {
    return await request(`dashboard/${path}`, { method, body, timeout: TIMEOUT_MS });
  } catch (error) {
    if (error.status === 401 && session) setSession(null);
    throw error;
  }
}

export async function signIn(code) {
  const error = byId("sign-in-error");
  setText(error, "");
  try {
    setSession(await ask("session", "POST", { code: code.trim() }));
    byId("code").value = "";
  } catch (refused) {
    setText(error, refused.message);
    byId("code").focus();
  }
}

export async function begin() {
  byId("sign-in").addEventListener("submit", (event) => {
    event.preventDefault();
    signIn(byId("code").value);
  });
  byId("sign-out").addEventListener("click", async () => {
    try {
      await ask("session", "DELETE");
      setSession(null);
    } catch (error) {
      setText(byId("sign-out-error"), `You are still signed in; try again. The cause: ${error.message}`);
    }
  });
  await checkSession();
}

// Asks for the session, which another tab may have begun or ended. A sign-in in the meantime wins.
export async function checkSession() {
  const before = session;
  // Without a session, the answer is an error.
  const found = await request("dashboard/session").catch(() => null);
  if (session === before) setSession(found);
}
