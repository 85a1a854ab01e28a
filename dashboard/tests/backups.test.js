// The restorable periods and the rollbacks of a server and of an account. The commands of the page are carried out.

/** @import { Overview } from "../page/types.js" */
import assert from "node:assert/strict";
import { existsSync, mkdirSync } from "node:fs";
import { after, test } from "node:test";
import { checkAllAppearances, chooseMoment, commandWith, go, open, see } from "./support/browser.js";
import { base64, cleanUp, eventually, passSecond, paste, scratch, startMember } from "./support/server.js";
import { startHost } from "./support/service.js";
import { startTunnel } from "./support/tunnel.js";

after(cleanUp);

/** Calls the server of the page at `url`. The result is null while that cannot answer. @type {(url: string, name: string) => Promise<any>} */
async function callAt(url, name) {
  const { origin, searchParams } = new URL(url);
  const headers = { "x-meridian-dashboard": "1", "x-meridian-secret": searchParams.get("secret") ?? "" };
  const response = await fetch(`${origin}/api/${name}`, { method: "POST", headers, body: "{}" }).catch(() => null);
  return response?.ok ? response.json() : null;
}

/** Returns a check that the member of the page at `url` still has its present start time and first sample. @param {string} url */
async function rememberPast(url) {
  const past = async () => {
    /** @type {Overview | null} */
    const overview = await callAt(url, "overview");
    return { sample: overview?.samples[0]?.at, since: (await callAt(url, "health"))?.summary.since_ms };
  };
  await eventually(async () => (await past()).sample);
  const before = await past();
  return async () => {
    await eventually(async () => Object.values(await past()).every(Boolean));
    assert.deepEqual(await past(), before);
  };
}

test("a server goes back to a chosen moment, and keeps its charts and its uptime", async (t) => {
  const archive = `${scratch()}/it's here`;
  mkdirSync(archive);
  const member = await startMember([`--archive=file://${archive}`]);
  const stored = async () => JSON.stringify(await member.api("kv/range", { key: base64("order") }));
  await member.put("order", "paid");
  const checkPast = await rememberPast(member.url);
  const good = await passSecond();
  await member.put("order", "lost");

  const page = await open(t, `${member.url}/#backups`);
  await chooseMoment(page, good - 86_400_000);
  await see(page, "The archive reaches back only to");
  assert.equal(await page.locator("pre").count(), 0);
  await chooseMoment(page, good + 86_400_000);
  await see(page, "That moment is in the future");

  await chooseMoment(page, good);
  const folder = scratch();
  await paste(await commandWith(page, "meridian drill"), folder);
  assert(existsSync(`${folder}/copy`));
  await paste(`${await commandWith(page, "meridian rollback --to")} --yes`);
  assert.match(await stored(), new RegExp(base64("paid")));
  await checkPast();

  await go(page, "#overview");
  await see(page, /The store went back to the state of [\d :-]+ UTC \(revision 2\) from revision 3/);
  await see(page, /Revision\d{7,}compacted at \d{7,}/, ".tiles");
  await page.getByRole("img", { name: /Requests.*rolled back from/ }).waitFor();
  await checkAllAppearances(page, "server-overview");

  await paste(`${await commandWith(page, "meridian rollback --revision 3")} --yes`);
  assert.match(await stored(), new RegExp(base64("lost")));
  await eventually(async () => (await callAt(member.url, "backups"))?.archive.rollbacks.length === 2);
  await go(page, "#backups");
  await see(page, /went back to the state of .* \(revision 3\) from revision \d{7,}/);
  await see(page, "(revision 2)", "td[data-title='To the state of']");
  await see(page, /^\d{7,} to \d{7,}$/, "td[data-title=Revisions]");

  await page.getByRole("slider").press("Home");
  const earliest = await commandWith(page, "meridian rollback --to");
  assert(Date.parse(earliest.split(" ")[3] ?? "") <= good, earliest);
  await paste(`${earliest} --dry-run`);
  await checkAllAppearances(page, "server-backups");
});

test("an account goes back to a chosen moment, and its page and its own dashboard show that", async (t) => {
  const host = await startHost("h1", [`--archive=file://${scratch()}`]);
  await host.apply([{ name: "shop" }]);
  const put = await host.client("shop");
  await put("<b>orders/anna", "paid");

  const folder = `${scratch()}/shop`;
  const { stdout } = await host.account("show", "shop", "--write-out=json");
  await host.account("credentials", "shop", `--out=${folder}`);
  const files = [`--cacert=${folder}/ca.crt`, `--cert=${folder}/client.crt`, `--key=${folder}/client.key`];
  const own = await startTunnel([JSON.parse(stdout).endpoints[0], ...files]);
  const checkPast = await rememberPast(own.url);
  const good = await passSecond();
  await put("<b>orders/anna", "lost");

  const page = await open(t, `${(await startTunnel([`--admin=${host.admin}`])).url}#account?name=shop`);
  await see(page, "Timeline 1");
  await chooseMoment(page, good);
  await paste(await commandWith(page, "meridian account branch shop shop-copy"));
  await paste(`${await commandWith(page, "meridian account rollback shop --to")} --yes`);
  await checkPast();

  await see(page, /The store went back to the state of [\d :-]+ UTC \(revision 2\) from revision 3/);
  await see(page, "Timeline 2");
  assert.equal(await page.getByLabel("Moment, in UTC").evaluate((it) => Object(it).valueAsNumber), good);
  await checkAllAppearances(page, "account");

  const undo = await commandWith(page, "meridian account rollback shop --revision 3");
  await paste(`${undo} --prefix '<b>orders/' --yes`);
  await page.reload();
  await see(page, /Some keys went back to the state of .* \(revision 3\)/);
  await see(page, "--prefix '<b>orders/'", "pre");

  /** @type {Overview} */
  const { samples } = await callAt(own.url, "overview");
  assert(samples.every((it) => it.memory === null && it.cpu === null));
  const ownPage = await open(t, `${own.url}#backups`);
  await see(ownPage, "meridian account rollback shop --to", "pre");
  assert.doesNotMatch(await ownPage.locator("main").innerText(), /file:|drill/);
});
