// One version of a key: reads its value, and offers to copy and save it.

/** @import { Change } from "../types.js" */
/** @import { Manifest } from "../values/manifest.js" */
import { address } from "../address.js";
import { call } from "../api.js";
import { fill, h } from "../dom.js";
import { bytes, keyText, visible } from "../format.js";
import { asText } from "../values/bytes.js";
import { decode } from "../values/decode.js";
import { copyText, saveFile } from "../values/export.js";
import { toManifest } from "../values/manifest.js";
import { badge, button } from "../widgets.js";
import { action, authors, when } from "./authors.js";

/** @typedef {{ compacted: number, reveal: boolean, mode: string }} Reading */
/**
 * `lines` is null for a secret that is not revealed, and `data` also for a deletion.
 * @typedef {object} Version
 * @property {Change} change
 * @property {string} format
 * @property {string[] | null} lines
 * @property {Uint8Array<ArrayBuffer> | null} data
 * @property {Manifest | null} manifest
 */

/** The part of a value that is drawn if the value has no structure. */
const MAX_SHOWN_BYTES = 4 << 20;

/**
 * The whole value, which the server sends in parts; null for a hidden secret.
 * @type {(change: Change, reading: Reading) => Promise<Uint8Array<ArrayBuffer> | null>}
 */
const download = async ({ key, revision, bytes }, { compacted, reveal }) => {
  const data = new Uint8Array(bytes);
  let offset = 0;
  do {
    const part = await call("value", { key, revision: Math.max(revision, compacted), reveal, offset });
    if (part.base64 === null) return null;
    const text = atob(part.base64);
    if (part.bytes !== bytes || (bytes > 0 && text === ""))
      throw new Error("The history has changed. Reload the page.");
    for (let index = 0; index < text.length; index++) data[offset++] = text.charCodeAt(index);
  } while (offset < bytes);
  return data;
};

/** @type {(change: Change, reading: Reading) => Promise<Version>} */
export const readVersion = async (change, reading) => {
  if (change.deleted) return { change, format: "deleted", lines: [], data: null, manifest: null };
  const data = await download(change, reading);
  if (!data) return { change, format: "secret", lines: null, data, manifest: null };

  // A part may well decode, but must never pass for the object.
  const isWhole = data.length <= MAX_SHOWN_BYTES;
  const shown = await decode(data.subarray(0, MAX_SHOWN_BYTES), reading.mode);
  const { object } = isWhole && shown.object ? shown : await decode(data, "object");
  const manifest = toManifest(object);
  if (manifest && reading.mode === "manifest")
    return { change, format: "manifest", lines: manifest.lines, data, manifest };
  const part = isWhole ? "" : `, only the first ${bytes(MAX_SHOWN_BYTES)} shown`;
  return { change, format: shown.format + part, lines: shown.lines, data, manifest };
};

/** @param {Version} version */
function exports({ change, data, manifest }) {
  if (!data) return null;
  const status = h("span", { class: "muted", role: "status" });
  /** @param {string} text */
  const copy = (text) =>
    copyText(text).then(
      () => fill(status, "Copied."),
      (error) => fill(status, error.message),
    );

  const saveBytes = button("Save bytes", () => saveFile(`${keyText(change.key)}-${change.revision}`, "bin", data));
  if (!manifest) {
    const text = asText(data);
    return h("div", "row", status, text && button("Copy", () => copy(text)), saveBytes);
  }
  const yaml = `${manifest.lines.join("\n")}\n`;
  const saveYaml = button("Save YAML", () => saveFile(`${manifest.fileName}-${change.revision}`, "yaml", yaml));
  return h(
    "div",
    "row",
    status,
    button("Copy YAML", () => copy(yaml)),
    saveYaml,
    saveBytes,
  );
}

/**
 * The facts and buttons of a version.
 * @param {Version} version
 * @param {"del" | "ins" | ""} side its side in a comparison
 */
export function versionHeader(version, side) {
  const { change, format, manifest } = version;
  const sign = { del: "− ", ins: "+ ", "": "" }[side];
  const facts = h(
    "div",
    "row",
    h("strong", "", `${sign}Revision ${change.revision}`),
    action(change),
    when(change.at),
    authors([change.author]),
  );
  const value = h(
    "div",
    "row",
    !change.deleted && badge(format),
    !change.deleted && h("span", "muted", `${bytes(change.bytes)}, created at revision ${change.created}`),
    change.lease && h("a", { href: address("leases", { id: change.lease }) }, `lease ${change.lease}`),
  );

  // A gap in the manifest must not wait for a click.
  const notes = manifest?.notes ?? [];
  const isIncomplete = notes.some((text) => text.startsWith("Incomplete"));
  const advice = h(
    "details",
    { class: isIncomplete ? "notice warning" : "", open: isIncomplete },
    h("summary", "", "Before you apply the YAML"),
    ...notes.map((text) => h("p", "", visible(text))),
  );
  return h(
    "div",
    { class: `version ${side}`, role: "group", "aria-label": `Revision ${change.revision}` },
    facts,
    h("div", "row spread", value, exports(version)),
    notes.length > 0 && advice,
  );
}
