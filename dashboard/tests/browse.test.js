// A store of ten keys: every view, by mouse and keyboard, on a desktop and a phone, in light and dark.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { checkAppearance, follow, go, open, see } from "./support/browser.js";
import { base64, cleanUp, eventually, field, scratch, startMember } from "./support/server.js";

const POD = "/registry/pods/default/web";
const MARKUP = '<img src="x" onerror="document.title=1">&amp;#?%41+';

/** @param {string} image */
function pod(image) {
  const metadata = field(1, field(1, "web"), field(3, "default"));
  const spec = field(2, field(2, field(1, "server"), field(2, image)), field(10, "node-1"));
  return `k8s\0${field(1, field(1, "v1"), field(2, "Pod"))}${field(2, metadata, spec)}`;
}

const { url, clients, api, put, kill } = await startMember([`--archive=file://${scratch()}`]);
for (const image of ["nginx:1.25", "nginx:1.26", "nginx:1.27"]) await put(POD, pod(image));
await api("lease/grant", { ID: 0xabc, TTL: 36_000 });
await put("/locks/leader", "node-1", 0xabc);
await put("/registry/secrets/default/db", "hunter2");
await put("/app/json", '{"id":9007199254740993,"tags":[]}');
await put("/app/cbor", Buffer.from("d9d9f7a1446b696e6443426f78", "hex"));
await put("/app/empty", "");
await put("/app/lines", "line\n".repeat(2500));
await put(`/app/${"long".repeat(60)}`, "wide".repeat(500));
await put(Buffer.from("/app/\xff\0", "latin1"), Buffer.from([0, 0xfe]));
await put(`/${MARKUP}/${MARKUP}`, `${MARKUP}\u202e`);
await put("/app/gone", "last value");
await api("kv/deleterange", { key: base64("/app/gone") });
after(cleanUp);

test("the overview charts the requests", async (t) => {
  const page = await open(t, url);
  await see(page, "Healthy", "h1");
  await see(page, "Keys101 lease");
  await see(page, /default.*leader/, "tr");
  await eventually(async () => {
    await api("kv/range", { key: base64(POD) });
    return /reads [\d.]+ ms/.test(await page.innerText("main"));
  });
  await see(page, /reads 0\/s/);
});

test("a pod is decoded, and a comparison of two revisions survives a reload", async (t) => {
  const page = await open(t, `${url}/#keys`);
  for (const name of ["registry/", "pods/default/", "web"]) await follow(page, name);
  await see(page, /kind: Pod.*image: nginx:1.27.*nodeName: node-1/);
  await page.getByRole("combobox", { name: "Revision" }).selectOption("3");
  await page.getByLabel("Compare with").selectOption("2");
  await page.reload();
  await see(page, "nginx:1.25", "del");
  await see(page, "nginx:1.26", "ins");
  assert.equal(await page.locator("ins, del").count(), 2);
});

test("JSON, CBOR, binary and long values are shown", async (t) => {
  const page = await open(t, `${url}/#keys?prefix=/app/`);
  for (const [key, text] of Object.entries({
    json: '"id": 9007199254740993',
    cbor: "kind: Box",
    "\\xFF": "00 fe",
    empty: "0 B",
    lines: "501 lines left",
  })) {
    await follow(page, key);
    await see(page, text, ".detail");
  }
});

test("markup in keys and values stays text", async (t) => {
  const page = await open(t, `${url}/#changes`);
  await follow(page, MARKUP);
  await see(page, `${MARKUP}\\u{202e}`, "pre");
  await see(page, MARKUP, ".entries");
  assert.equal(await page.locator("main img").count(), 0);
});

test("a secret reaches the browser only on request", async (t) => {
  const page = await open(t, `${url}/#keys?find=secrets`);
  const response = page.waitForResponse("**/api/value");
  await follow(page, "default/db");
  assert.equal((await (await response).json()).base64, null);
  await page.getByRole("button", { name: "Reveal" }).click();
  await see(page, "hunter2");
  await page.getByRole("button", { name: "Hide" }).click();
  await see(page, "looks like a secret");
  assert(!(await page.content()).includes("hunter2"));
});

test("a deleted key, a lease and a watch can be traced", async (t) => {
  const page = await open(t, `${url}/#changes`);
  await follow(page, "/app/gone");
  await see(page, "last value", "pre");
  for (const name of ["Leases", "abc", "/locks/leader"]) await follow(page, name);
  await see(page, "lease abc", ".detail");
  const body = JSON.stringify({ create_request: { key: base64(POD) } });
  const watch = await fetch(`${clients}/v3/watch`, { method: "POST", body });
  await follow(page, "Clients");
  await see(page, /^1$/, "[data-title=Watches]");
  await watch.body?.cancel();
});

test("the keyboard alone finds and compares a key", async (t) => {
  const page = await open(t, url);
  /** @param {string[]} keys */
  const press = async (...keys) => {
    for (const key of keys) await page.keyboard.press(key);
  };
  await see(page, "Healthy");
  await press("/");
  await page.locator("#find:focus").waitFor();
  await press(..."pods", "Enter");
  await see(page, POD);
  await press("j", "Enter");
  await see(page, "nginx:1.27");
  await press("Tab", "Tab", "End");
  await see(page, "nginx:1.25", "del");
  await press("Escape", "4");
  await see(page, "Space", "h1");
  await press("?");
  await see(page, "Keyboard shortcuts", "dialog");
});

const VIEWS = {
  overview: ["overview", "Members"],
  keys: [`keys?prefix=/app/&key=/app/${"long".repeat(60)}`, "widewide"],
  difference: [`keys?prefix=/registry/pods/default/&key=${POD}&base=2`, "nginx"],
  changes: ["changes", "deleted"],
  space: ["space", "/registry/"],
  clients: ["clients", "127.0.0.1"],
  leases: ["leases", "abc"],
  backups: ["backups", "Restorable periods"],
};
for (const [width, colorScheme] of /** @type {const} */ ([
  [1280, "light"],
  [360, "dark"],
])) {
  test(`every view fits ${width} pixels and is legible in ${colorScheme}`, async (t) => {
    const page = await open(t, url, { viewport: { width, height: 740 }, colorScheme });
    for (const [name, [address, text = ""]] of Object.entries(VIEWS)) {
      await go(page, `#${address}`);
      await see(page, text);
      await checkAppearance(page, `${name}-${colorScheme}`);
    }
    const scheme = () => page.evaluate(() => getComputedStyle(document.body).colorScheme);
    assert.equal(await scheme(), colorScheme);
    await page.click("#theme");
    await page.reload();
    assert.notEqual(await scheme(), colorScheme);
  });
}

test("a compaction ends the history and keeps the value", async (t) => {
  await api("kv/compaction", { revision: 8 });
  const page = await open(t, `${url}/#keys?key=${POD}`);
  await see(page, "nginx:1.27");
  assert.equal(await page.getByLabel("Compare with").count(), 0);
  await go(page, "#keys?revision=3");
  await see(page, "has been compacted");
});

test("an alarm and a dead server are not shown as healthy", async (t) => {
  await api("maintenance/alarm", { action: "ACTIVATE", alarm: "NOSPACE", memberID: 1 });
  const page = await open(t, url);
  await see(page, /Critical.*alarm disarm/);
  await kill();
  await see(page, /No answer.*does not respond/);
});
