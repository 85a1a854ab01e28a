// The decoders and the manifests. k8s.io/api ships an object of every kind with all fields set, in protobuf and in JSON,
// and conformance/k8s/kubevalues reads YAML with the code of kubectl.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { parse } from "yaml";
import { decode } from "../page/values/decode.js";
import { jsonLines } from "../page/values/json.js";
import { decodeKubernetes } from "../page/values/kubernetes.js";
import { toManifest } from "../page/values/manifest.js";
import { yamlLines } from "../page/values/yaml.js";
import { field } from "./support/server.js";

const schema = JSON.parse(readFileSync("page/vendor/kubernetes.json", "utf8"));

/** Reads the lines that the page would show, with bytes in base64 as in JSON. @param {unknown} object */
function shown(object) {
  return parse(`${yamlLines(object).join("\n")}\n`, (_, it) =>
    it instanceof Uint8Array ? Buffer.from(it).toString("base64") : it,
  );
}

/** @type {(command: string, input?: string) => string} */
const kubevalues = (command, input = "") =>
  execFileSync("sh", ["-c", `. ./go-env.sh && go run ./k8s/kubevalues ${command}`], {
    cwd: "../conformance",
    input,
    encoding: "utf8",
    maxBuffer: 1 << 28,
  });

/** @param {unknown} object */
const asYaml = (object) => `${yamlLines(object, "base64").join("\n")}\n`;

/** The manifest, read back, with its notes. @param {object} object */
function manifestOf(object) {
  const manifest = toManifest(object);
  assert(manifest);
  return { object: parse(`${manifest.lines.join("\n")}\n`), notes: manifest.notes.join("\n") };
}

test("every kind of k8s.io/api decodes to its JSON", (t) => {
  const module = execFileSync("go", ["mod", "download", "-json", "k8s.io/api"], { cwd: "../conformance" });
  const dir = `${JSON.parse(module.toString()).Dir}/testdata/HEAD`;
  let compared = 0;
  for (const file of readdirSync(dir).filter((name) => name.endsWith(".pb"))) {
    const expected = JSON.parse(readFileSync(`${dir}/${file.replace(/pb$/, "json")}`, "utf8"));
    // Options, and the requests to webhooks, are never stored.
    if (!expected.metadata?.name || expected.kind === "ImageReview" || expected.kind === "APIGroupDiscovery") continue;
    assert.deepEqual(shown(decodeKubernetes(schema, readFileSync(`${dir}/${file}`).subarray(4))), expected, file);
    compared++;
  }
  assert(compared > 100);
  t.diagnostic(`${compared} kinds`);
});

test("an unknown kind keeps its metadata and numbers its other fields", () => {
  const data = Buffer.from(
    field(1, field(1, "a/v9"), field(2, "New")) + field(2, field(1, field(1, "x")), field(7, "z")),
  );
  assert.deepEqual(shown(decodeKubernetes(schema, data)), {
    apiVersion: "a/v9",
    kind: "New",
    metadata: { name: "x" },
    "field 7": { undecoded: "z" },
  });
  assert.throws(() => decodeKubernetes(schema, data.subarray(0, -1)), /invalid protobuf/);
});

test("formatting changes no value", () => {
  const texts = ["", "true", "1", "a: b", "a #b", "a\nb", "a\n b\n", " a\nb", "a\n\n", 'a\\",{', "- a", "a\r\nb"];
  const value = { texts, nested: [[1, [null]], {}, [], Object.fromEntries(texts.map((it) => [it, it]))] };
  assert.deepEqual(shown(value), value);
  assert.equal(jsonLines(JSON.stringify(value)).join("\n"), JSON.stringify(value, null, 2));
});

test("Kubernetes reads the YAML of every kind as the stored object, with zeros and with extremes", (t) => {
  const pairs = kubevalues("samples")
    .trim()
    .split("\n")
    .map((stored) => ({ stored, yaml: asYaml(decodeKubernetes(schema, Buffer.from(stored, "base64").subarray(4))) }));
  assert(pairs.length > 300);
  assert.equal(Number(kubevalues("compare", JSON.stringify(pairs))), pairs.length);
  t.diagnostic(`${pairs.length} objects`);
});

test("kubectl reads every string as that string", () => {
  const words = "yes No ON off y N ~ null 1e3 0777 0o7 0x1f 1_000 1:30 .inf .NaN 2026-03-01 << = --- ... e3 NaN".split(
    " ",
  );
  const pieces = [..."a1 \t\n\r#:-'\"\\|>\0\x1b\x7f\x85\xa0\u2028\ufeff\uffff\u{1f600}\u{e0001}", "---", ""];
  const mixed = pieces.flatMap((a) => pieces.flatMap((b) => pieces.map((c) => a + b + c)));
  const texts = [...words, ...mixed, ...mixed.map((text) => `a\n${text}\nb\n`), "k".repeat(2000)];
  const value = { texts, names: Object.fromEntries(texts.map((text) => [text, { in: [text] }])) };
  assert.deepEqual(JSON.parse(kubevalues("json", asYaml(value))), value);
});

test("a manifest has nothing that the cluster assigned, and says what it lacks", () => {
  const ownerReferences = [{ kind: "Owner", name: "x\nkind: Other", uid: "1" }];
  const assigned = { uid: "2", generation: 3, deletionTimestamp: "2026-03-01T14:30:00Z", ownerReferences };
  const metadata = { name: "web", ...assigned, finalizers: ["orphan", "example.com/keep"] };
  const { object, notes } = manifestOf({ apiVersion: "v1", kind: "Thing", metadata, status: { ready: true } });
  assert.deepEqual(object, {
    apiVersion: "v1",
    kind: "Thing",
    metadata: { name: "web", finalizers: ["example.com/keep"] },
  });
  assert.match(notes, /belonged to Owner x/);

  const type = field(1, field(1, "v1"), field(2, "Pod"));
  const pod = new TextEncoder().encode(
    type + field(2, field(1, field(1, "web"), field(15)), field(2), field(9, "new")),
  );
  assert.match(manifestOf(decodeKubernetes(schema, pod)).notes, /^Incomplete: field 9 is unknown.*"bmV3"\.$/);
  assert.equal(toManifest({ apiVersion: "v1", kind: "RangeAllocation", metadata: {} }), null);
  assert.equal(toManifest({ apiVersion: "batch/v1", kind: "Job", metadata: { name: "no spec" } }), null);
});

test("a custom resource keeps a status that is no subresource", () => {
  /** @param {string} [subresource] */
  const status = (subresource) => {
    const metadata = { name: "a", managedFields: [{ subresource, fieldsV1: { "f:status": {} } }] };
    return manifestOf({ apiVersion: "example.com/v1", kind: "Box", metadata, status: "open" }).object.status;
  };
  assert.deepEqual([status(), status("status")], ["open", undefined]);
});

test("the strings of a custom resource in CBOR stay strings, and its numbers exact", async () => {
  const header = "\xd9\xd9\xf7\xa4\x44kind\x43Box\x4aapiVersion\x44a/v1\x48metadata\xa1\x44name\x43web";
  const spec = "\x44spec\x84\x40\x41\x01\xf9\x38\x00\x1b\x00\x20\x00\x00\x00\x00\x00\x01";
  const { object } = await decode(Buffer.from(header + spec, "latin1"), "");
  const lines = toManifest(object)?.lines ?? [];
  assert.match(kubevalues("json", lines.join("\n")), /"name":"web"},"spec":\["","\\u0001",0.5,9007199254740993\]/);
});
