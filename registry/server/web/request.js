// Requests to /api/v1, and the addresses of pages.

const TIMEOUT_MS = 5000;

// The JSON of an answer. Throws an Error whose message is for people, with the `status` of HTTP.
export async function request(path, { method = "GET", body, timeout = TIMEOUT_MS } = {}) {
  const options = { method, cache: "no-store", signal: AbortSignal.timeout(timeout) };
  if (method !== "GET") options.headers = { "Content-Type": "application/json" };
  if (body !== undefined) options.body = JSON.stringify(body);
  const answer = await fetch(`/api/v1/${path}`, options);
  const text = await answer.text();
  let content = null;
  try {
    content = text ? JSON.parse(text) : null;
  } catch {
    content = { error: text.trim() };
  }
  if (answer.ok) return content;
  throw Object.assign(new Error(content?.error ?? `HTTP ${answer.status}`), { status: answer.status });
}

// The part of the address behind `#` holds the page, its filter and its position. So a link or a reload shows the same.
export function pageQuery() {
  const at = window.location.hash.indexOf("?");
  return new URLSearchParams(at < 0 ? "" : window.location.hash.slice(at));
}

// The address of this page with another query. A value that is empty, 0 or null leaves the query.
export function withQuery(changes) {
  const query = pageQuery();
  for (const [name, value] of Object.entries(changes)) {
    if (value) query.set(name, value);
    else query.delete(name);
  }
  return `${window.location.hash.split("?")[0]}${String(query) && `?${query}`}`;
}
