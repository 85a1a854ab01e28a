// The list of changes and the export of values, on a store without Kubernetes.

/** @import { Changes } from "../page/types.js" */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { follow, go, open, save, see } from "./support/browser.js";
import { base64, cleanUp, eventually, scratch, startMember } from "./support/server.js";

const { url, api, put } = await startMember(["--max-request-bytes=10000000"]);
after(cleanUp);

/** Makes the page's call. @type {(url: string, body: object, token?: string) => Promise<Changes>} */
async function changes(url, body, token = "") {
  const headers = { "x-meridian-dashboard": "1", ...(token && { token }) };
  const response = await fetch(`${url}/api/changes`, { method: "POST", headers, body: JSON.stringify(body) });
  assert(response.ok, await response.clone().text());
  return response.json();
}

test("changes are grouped, with their time and client, and a group leads to its difference", async (t) => {
  const began = Date.now();
  for (const colour of ["red", "green", "blue"]) await put("/config/colour", colour);
  await put("/config/events/2026/launch", "no Event of Kubernetes");
  const page = await open(t, `${url}/#changes`);
  await see(page, /colour.*createdchanged3 writesfrom 127.0.0.1/, "tr");
  await see(page, "launch", "tr");
  const at = Date.parse((await page.locator("time").first().getAttribute("datetime")) ?? "");
  assert(began - 1000 < at && at <= Date.now());

  await page.getByLabel("Filter").fill("COLOUR");
  await page.keyboard.press("Enter");
  await eventually(async () => (await page.locator("tbody tr").count()) === 1);
  await follow(page, "3 writes");
  await see(page, "red", "del");
  await see(page, "blue", "ins");
});

test("a key that was created and overwritten in the period opens with its first value", async (t) => {
  for (const value of ["good", "bad"]) await put("/overwritten/setting", value);
  const page = await open(t, `${url}/#changes?prefix=/overwritten/`);
  await page.getByRole("link", { name: "setting" }).click();
  await see(page, "good", "del");
  await see(page, "bad", "ins");
});

test("a period leaves out what is older", async () => {
  await put("/period/a", "");
  /** @param {number} period */
  const found = async (period) =>
    (await changes(url, { prefix: "/period/", period, now: Date.now() + 600_000 })).groups;
  assert.deepEqual([(await found(300)).length, (await found(3600)).length], [0, 1]);
});

test("a group is joined across pages", async (t) => {
  await put("/paged/first", "1");
  for (let n = 0; n < 120; n++) await put(`/paged/${n}`, "");
  await put("/paged/first", "2");
  const page = await open(t, `${url}/#changes?prefix=/paged/`);
  await page.getByRole("button", { name: "Show older changes" }).click();
  await see(page, /first.*createdchanged2 writes/, "tr");
  assert.equal(await page.locator("tbody tr").count(), 121);
});

test("a lease that expired is told from one that was revoked", async (t) => {
  await api("lease/grant", { ID: 1, TTL: 3600 });
  await put("/locks/revoked", "", 1);
  await api("lease/revoke", { ID: 1 });
  // On a slow machine the lease can end before the put.
  await eventually(async () => {
    const { ID } = await api("lease/grant", { TTL: 2 });
    return api("kv/put", { key: base64("/locks/expired"), lease: ID }).catch(() => false);
  });
  await eventually(async () => !(await api("kv/range", { key: base64("/locks/expired") })).kvs);

  const page = await open(t, `${url}/#changes?prefix=/locks/&action=deleted`);
  await see(page, /expireddeletedlease expired\d/, "tr");
  await see(page, /revokeddeletedlease revokedfrom 127.0.0.1/, "tr");
});

test("a value that arrives in parts is saved whole, also after its deletion", async (t) => {
  const value = randomBytes(5 << 20);
  await put("/files/large", value);
  await api("kv/deleterange", { key: base64("/files/large") });
  const page = await open(t, `${url}/#changes?prefix=/files/`);
  await follow(page, "/files/large");
  await see(page, /has since been deleted.*only the first 4\.2 MB/);
  assert(value.equals(readFileSync(await save(page.locator("main"), "Save bytes"))));
});

test("a value is copied with and without the clipboard API, and a secret only when revealed", async (t) => {
  await put("/copy/plain", "one\ntwo");
  await put("/copy/password", "hunter2");
  const page = await open(t, `${url}/#keys?key=/copy/plain`, { permissions: ["clipboard-read", "clipboard-write"] });
  const copy = page.getByRole("button", { name: "Copy" });
  await copy.click();
  await see(page, "Copied.");
  assert.equal(await page.evaluate("navigator.clipboard.readText()"), "one\ntwo");

  await page.evaluate("window.real = navigator.clipboard; delete Navigator.prototype.clipboard");
  await go(page, "#keys?key=/copy/password");
  await see(page, "looks like a secret");
  assert.equal(await page.getByRole("button", { name: /Copy|Save/ }).count(), 0);
  await page.getByRole("button", { name: "Reveal" }).click();
  await copy.click();
  await see(page, "Copied.");
  assert.deepEqual(await page.evaluate("Promise.all([real.readText(), !navigator.clipboard])"), ["hunter2", true]);
});

test("a restart keeps times and users, and only root learns the user", async () => {
  const flags = [`--data-dir=${scratch()}/data`];
  const first = await startMember(flags);
  for (const name of ["root", "anna"]) {
    await first.api("auth/user/add", { name, password: name });
    await first.api("auth/role/add", { name });
    await first.api("auth/user/grant", { user: name, role: name });
  }
  const perm = { permType: "READWRITE", key: base64("/a"), range_end: base64("/b") };
  await first.api("auth/role/grant", { name: "anna", perm });
  await first.api("auth/enable");

  /** @type {(member: typeof first, name: string) => Promise<string | undefined>} */
  const login = async ({ api }, name) => (await api("auth/authenticate", { name, password: name })).token;
  /** @type {(member: typeof first, name: string) => Promise<import("../page/types.js").Change | undefined>} */
  const seenBy = async (member, name) =>
    (await changes(member.url, { prefix: "/a" }, await login(member, name))).groups[0]?.newest;

  await first.api("kv/put", { key: base64("/a") }, await login(first, "anna"));
  const before = await seenBy(first, "root");
  assert.deepEqual(before?.author, { managers: [], user: "anna", address: "127.0.0.1", certificate: null });
  assert.deepEqual((await seenBy(first, "anna"))?.author, { managers: [] });

  await first.kill();
  const replayed = await seenBy(await startMember(flags), "root");
  assert(before?.at);
  assert.deepEqual(replayed, { ...before, author: { managers: [], user: "anna" } });
});
