// How recent the backups of accounts are, from the diagnosis of their service.

/** @import { Account, Service } from "../types.js" */
import { count, duration, plural } from "../format.js";

/** A write reaches the archive within about this time. */
const CURRENT_SECONDS = 1;
/** The checks that find fault with an account's backup, whether the account is loaded or not. */
const CHECKS = ["backup", "archive-lag", "archive-proof", "archive-forked", "upkeep-failed"];

/** The names of the accounts whose backups have a finding. @param {Service} service */
export function accountsAtRisk({ findings }) {
  const faults = findings.filter((it) => CHECKS.includes(it.check) && it.severity !== "notice");
  return new Set(faults.flatMap((it) => it.accounts ?? []));
}

/** The age of the oldest write that the archive lacks; null unless a leader reports it. @param {Account} account */
export const backupLag = (account) => account.use?.archive_lag_seconds ?? null;

/** @param {number} lag */
export const describeLag = (lag) => (lag < CURRENT_SECONDS ? "up to date" : `${duration(lag)} behind`);

/** The backup that is furthest behind. @type {(service: Service) => [string, string, string]} */
export function backupTile(service) {
  const title = "Backups";
  if (service.backend && !service.backend.archive) return [title, "None", "no --archive"];

  const lags = service.accounts.flatMap((it) => backupLag(it) ?? []);
  const worst = lags.reduce((most, lag) => Math.max(most, lag), 0);
  const atRisk = accountsAtRisk(service).size;
  if (atRisk > 0) {
    const behind = worst < CURRENT_SECONDS ? "see the findings" : `up to ${describeLag(worst)}`;
    return [title, `${count(atRisk)} at risk`, behind];
  }
  if (lags.length === 0) return [title, "–", "none is being written"];
  if (worst >= CURRENT_SECONDS) return [title, duration(worst), "behind, at most"];
  return [title, "Up to date", `for ${plural(lags.length, "loaded account")}`];
}
