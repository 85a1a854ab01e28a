// The periods that can be restored, the newest checkpoint and the state of encryption.

/** @import { Archive, Context } from "../types.js" */
import { call } from "../api.js";
import { fill, h } from "../dom.js";
import { bytes, count, duration, moment, time } from "../format.js";
import { card, heading, note, problem, table, tiles } from "../widgets.js";

/** @type {(archive: Archive) => [string, string, string]} */
function proofTile({ provedAt, proofInterval, proofFailures }) {
  const schedule =
    proofInterval === null ? "restore tests are off" : `restored and compared every ${duration(proofInterval)}`;
  const failed = proofFailures > 0 ? `; ${count(proofFailures)} failed since this member's start` : "";
  return ["Last restore test", provedAt === null ? "Not yet" : moment(provedAt), schedule + failed];
}

/** @param {Archive} archive */
function archiveCards(archive) {
  const { lag, failures, error, bytes: size, timelines = [] } = archive;
  const periods = table(timelines, "The first checkpoint is not archived yet.", [
    ["Timeline", (it) => `Timeline ${it.id}`],
    ["From", (it) => time(it.start.at)],
    ["To", (it) => time(it.end.at)],
    ["Revisions", (it) => `${count(it.start.revision)} to ${count(it.end.revision)}`, "number"],
    ["Checkpoints", (it) => count(it.checkpoints), "number"],
  ]);
  const restore = [
    note("The times are in UTC, as --at takes them. To restore a moment of these periods into a new directory:"),
    h("pre", "", "meridian restore ARCHIVE-URL --at TIME --data-dir NEW-DIRECTORY"),
  ];
  return [
    tiles(
      lag === null
        ? ["Archive lag", "–", "see the leader's page"]
        : ["Archive lag", duration(lag), "behind the journal"],
      proofTile(archive),
      ["Archive size", size === undefined ? "–" : bytes(size), "all timelines"],
      ["Failures", count(failures), "since this member's start"],
    ),
    error ? problem(`The archive cannot be listed: ${error}`) : card("Restorable periods", periods, ...restore),
  ];
}

/** @param {Context} context */
export async function backups({ root }) {
  fill(root, heading("Backups"));
  const { archive, checkpointAt, checkpointBytes, journal, encryption } = await call("backups");
  const missing = "This member keeps no archive. Start it with --archive URL to be able to restore any moment.";
  const checkpoint = checkpointAt ? `${bytes(checkpointBytes)}, written at ${moment(checkpointAt)}` : "None yet.";
  root.append(
    ...(archive ? archiveCards(archive) : [h("p", "notice warning", missing)]),
    h(
      "div",
      "charts",
      card("Journal", note(journal ?? "A file in the data directory.")),
      card("Newest local checkpoint", note(checkpoint)),
      card("Encryption at rest", ...(encryption.length > 0 ? encryption : ["Off; see --encryption-config."]).map(note)),
    ),
  );
}
