// Calls to the server. The token is kept for this tab only and is no cookie, so no other site can make use of it.

/** @import { Calls } from "./types.js" */
import { distrust, followTunnel, isTunnelled, tunnelHeaders } from "./tunnel.js";

const TIMEOUT_MS = 35_000;

const NO_ANSWER = isTunnelled
  ? "meridian dashboard does not respond. If it has ended, start it again and open the address that it prints."
  : "The server does not respond.";

/** The server wants a login, or `meridian dashboard` its secret. */
export class Unauthenticated extends Error {}

/** The server has no such call, or nothing of that name. */
class NotFound extends Error {}

/**
 * @template {keyof Calls} Name
 * @param {Name} name
 * @param {object} [body]
 * @returns {Promise<Calls[Name]>}
 */
export async function call(name, body = {}) {
  const token = sessionStorage.getItem("token");
  const response = await fetch(`api/${name}`, {
    method: "POST",
    headers: { "x-meridian-dashboard": "1", ...tunnelHeaders(), ...(token && { token }) },
    body: JSON.stringify(body),
    // With the page's own policy, no-referrer, some browsers send `Origin: null`.
    referrerPolicy: "same-origin",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).catch(() => {
    if (isTunnelled) distrust();
    throw new Error(NO_ANSWER);
  });
  if (isTunnelled) await followTunnel(response);

  if (response.ok) return response.json();
  const message = (await response.text()).replace(/^etcdserver: (mvcc: )?/, "");
  if (response.status === 404) throw new NotFound(message);
  if (response.status !== 401) throw new Error(message);
  if (token === sessionStorage.getItem("token") && (token || name !== "session")) setToken(null);
  throw new Unauthenticated(message);
}

/**
 * As `call`, for what a host of an earlier release does not know. The result is then null.
 * @template {keyof Calls} Name
 * @param {Name} name
 * @param {object} [body]
 * @returns {Promise<Calls[Name] | null>}
 */
export async function callIfKnown(name, body = {}) {
  try {
    return await call(name, body);
  } catch (error) {
    if (error instanceof NotFound) return null;
    throw error;
  }
}

/** Changes the user, which restarts the page. @param {string | null} token */
export function setToken(token) {
  if (token) sessionStorage.setItem("token", token);
  else sessionStorage.removeItem("token");
  dispatchEvent(new Event("userchange"));
}
