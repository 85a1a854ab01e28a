// Asks for the diagnosis of the member or the service, and shows its verdict above every view.

/** @import { Finding, Health, Service, Session } from "./types.js" */
import { address } from "./address.js";
import { call } from "./api.js";
import { byId, h, refresh } from "./dom.js";
import { visible } from "./format.js";
import { poll } from "./poll.js";
import { prose } from "./widgets.js";

const PAUSE_MS = 5000;
/** A member answers within a few seconds even if its journal hangs, so one that takes longer is itself stuck. */
const PATIENCE_MS = 10_000;

/** The titles are the words of `meridian status`. */
export const VERDICTS = {
  healthy: { title: "Healthy", tone: "ok" },
  warning: { title: "Warning", tone: "warning" },
  critical: { title: "Critical", tone: "critical" },
};

/**
 * What the page knows of the health of a member, which is `health`, or of a `service`. It has neither if the last call
 * failed, and the one finding says why.
 * @typedef {{ title: string, tone: string, findings: Finding[], health?: Health, service?: Service }} Verdict
 */

/** @type {Verdict | undefined} */
let latest;
const updates = new EventTarget();

/** @type {(problem: string) => Verdict} */
export function unanswered(problem) {
  const remedy = "The figures on this page may be old. The page keeps trying.";
  const findings = [{ severity: /** @type {const} */ ("critical"), check: "", subject: "", problem, remedy }];
  return { title: "No answer", tone: "critical", findings };
}

/** A finding's problem after its subject, without which "It does not answer" says little. @param {Finding} finding */
export function headline({ subject, problem }) {
  const lines = problem.split("\n").map(visible).join("\n");
  return [subject && `${visible(subject)}: `, ...prose(lines)];
}

/** @param {Verdict} verdict */
function banner({ title, findings: [first] }) {
  const link = h("a", { href: address("overview") }, "See the overview");
  const problem = first ? headline(first) : [];
  return h("p", { class: "notice critical", role: "alert" }, h("strong", "", `${title}. `), ...problem, " · ", link);
}

/** @param {Verdict | undefined} verdict */
function publish(verdict) {
  latest = verdict;
  const link = verdict && h("a", { href: address("overview"), class: `badge ${verdict.tone}` }, verdict.title);
  refresh(byId("verdict"), link ?? null);
  refresh(byId("banner"), verdict?.tone === "critical" ? banner(verdict) : null);
  updates.dispatchEvent(new Event("update"));
}

/** @returns {Promise<Verdict>} */
async function examineMember() {
  const health = await call("health");
  return { ...VERDICTS[health.verdict], findings: health.findings, health };
}

/** The verdict of the service, or of one of its accounts. @type {(account?: string) => Promise<Verdict>} */
export async function examineService(account) {
  const service = await call("service", { account });
  return { ...VERDICTS[service.verdict], findings: service.findings, service };
}

/**
 * Keeps the verdict up to date until `signal` aborts, and then removes it.
 * @param {Session} session
 * @param {AbortSignal} signal
 */
export function followHealth(session, signal) {
  signal.addEventListener("abort", () => publish(undefined));
  /** @param {Verdict} verdict */
  const show = (verdict) => signal.aborted || publish(verdict);

  poll(signal, PAUSE_MS, async () => {
    const overdue = setTimeout(() => show(unanswered("The server does not respond.")), PATIENCE_MS);
    try {
      show(await (session.service ? examineService() : examineMember()));
    } catch (error) {
      show(unanswered(error instanceof Error ? error.message : String(error)));
    } finally {
      clearTimeout(overdue);
    }
  });
}

/**
 * Calls `listener` with the present verdict, if there is one, and with each new one until `signal` aborts.
 * @param {AbortSignal} signal
 * @param {(verdict: Verdict) => void} listener
 */
export function onVerdict(signal, listener) {
  const notify = () => latest && listener(latest);
  updates.addEventListener("update", notify, { signal });
  notify();
}
