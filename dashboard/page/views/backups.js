// The periods that can be restored, the rollbacks, the newest checkpoint and the state of encryption.

/** @import { Archive, Calls, Context, Session } from "../types.js" */
/** @import { Commands } from "./restorable.js" */
import { call } from "../api.js";
import { fill, h } from "../dom.js";
import { bytes, count, duration, moment } from "../format.js";
import { card, heading, note, problem, tiles } from "../widgets.js";
import { accountCommands, restorable, serverCommands } from "./restorable.js";

/** @type {(archive: Archive) => [string, string, string]} */
function proofTile({ provedAt, proofInterval, proofFailures }) {
  const schedule =
    proofInterval === null ? "restore tests are off" : `restored and compared every ${duration(proofInterval)}`;
  const failed = proofFailures > 0 ? `; ${count(proofFailures)} failed since this member's start` : "";
  return ["Last restore test", provedAt === null ? "Not yet" : moment(provedAt), schedule + failed];
}

/** @type {(backups: Calls["backups"], session: Session) => Commands} */
function commandsOf({ account, archiveUrl, endpoints, encryption }, session) {
  if (account) return accountCommands(account, "", "tenant");
  const reached = session.endpoint ? [session.endpoint] : endpoints;
  return serverCommands(archiveUrl ?? "ARCHIVE-URL", reached, encryption.length > 0);
}

/** @type {(archive: Archive, commands: Commands) => HTMLElement[]} */
function archiveCards(archive, commands) {
  const { lag, failures, error, bytes: size, timelines = [], rollbacks = [] } = archive;
  const periods = restorable(commands);
  periods.update({ timelines, rollbacks });
  return [
    tiles(
      lag === null
        ? ["Archive lag", "–", "see the leader's page"]
        : ["Archive lag", duration(lag), "behind the journal"],
      proofTile(archive),
      ["Archive size", size === undefined ? "–" : bytes(size), "all timelines"],
      ["Failures", count(failures), "since this member's start"],
    ),
    error ? problem(`The archive cannot be listed: ${error}`) : periods.element,
  ];
}

/** @param {Context} context */
export async function backups({ root, session }) {
  fill(root, heading("Backups"));
  const found = await call("backups");
  const { archive, checkpointAt, checkpointBytes, journal, encryption } = found;
  const missing = "This member keeps no archive. Start it with --archive URL to be able to restore any moment.";
  const checkpoint = checkpointAt ? `${bytes(checkpointBytes)}, written at ${moment(checkpointAt)}` : "None yet.";
  root.append(
    ...(archive ? archiveCards(archive, commandsOf(found, session)) : [h("p", "notice warning", missing)]),
    h(
      "div",
      "charts",
      card("Journal", note(journal ?? "A file in the data directory.")),
      card("Newest local checkpoint", note(checkpoint)),
      card("Encryption at rest", ...(encryption.length > 0 ? encryption : ["Off; see --encryption-config."]).map(note)),
    ),
  );
}
