// What the overview of a service tells an operator, a limited administrator, and a reader of older hosts.

import assert from "node:assert/strict";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { checkAllAppearances, commandWith, follow, open, see } from "./support/browser.js";
import { authority } from "./support/certificates.js";
import { startPostgres } from "./support/postgres.js";
import { cleanUp, eventually, freeUrl, paste, scratch } from "./support/server.js";
import { startHost } from "./support/service.js";
import { startTunnel } from "./support/tunnel.js";

after(cleanUp);

test("the overview shows availability, latency, memory, backends and backups, and their failures", async (t) => {
  const [main, vault] = [await startPostgres(), await startPostgres()];
  const folder = scratch();
  const backends = { vault: { journal: vault.url, capacity: "1GB" } };
  mkdirSync(`${folder}/archive`);
  writeFileSync(`${folder}/backends.yaml`, JSON.stringify(backends));
  const flags = [`--journal=${main.url}`, `--backends=${folder}/backends.yaml`, `--archive=file://${folder}/archive`];
  const host = await startHost("h1", [...flags, "--memory-limit=1GB"]);
  const other = await startHost("h2", [...flags, "--memory-limit=2GB", "--initial-cluster-state=existing"]);
  await host.apply([
    { name: "bank", backend: "vault" },
    { name: "shop", backend: "default", memory: "200MB" },
  ]);
  const put = await host.client("shop");
  await put("order", "paid");
  const putInBank = await host.client("bank");
  await putInBank("balance", "1");
  await eventually(async () => (await (await fetch(`${host.admin}/v1/record`)).json()).days[0]?.writes >= 1);

  // Only the host that has done a rollback knows where it went, so the other has to ask it.
  const listing = async (admin = host.admin) => (await fetch(`${admin}/v1/accounts/bank/backups`)).json();
  await eventually(async () => (await listing()).timelines.length > 0);
  await putInBank("balance", "0");
  await host.account("rollback", "bank", "--revision=2", "--yes");
  for (const { admin } of [host, other]) {
    await eventually(async () => (await listing(admin)).rollbacks[0]?.to?.revision === 2);
  }

  const page = await open(t, (await startTunnel([`--admin=${host.admin}`])).url);
  await see(page, /Available\d+\.\d{3} %this month/, ".tiles");
  await see(page, /● available \d+\.\d{3} %/, ".legend");
  await see(page, /● writes \d+ m?s/, ".legend");
  await see(page, "BackupsUp to datefor 2 loaded accounts", ".tiles");
  await see(page, /^2\d\d MB of /, "td[data-title='Memory for accounts']");
  await see(page, /vaultanswers.*17 MB of 1.0 GB1/, "tr");
  await checkAllAppearances(page, "service-healthy");

  vault.stop();
  await see(page, /vaultunavailable for 2 hosts/, "tr");
  await see(page, "vault, from h1", ".notice");
  renameSync(`${folder}/archive`, `${folder}/aside`);
  writeFileSync(`${folder}/archive`, "");
  await put("order", "sent");
  await see(page, /\d+ s behind/, "td[data-title=Backup]");
  await see(page, /Backups(\d+ s|\d at risk)/, ".tiles");
  await checkAllAppearances(page, "service-troubled");
});

test("a month of records is drawn, and a short outage is not rounded away", async (t) => {
  const host = await startHost("h1");
  await host.apply([{ name: "shop" }]);
  const page = await open(t, (await startTunnel([`--admin=${host.admin}`])).url);

  const days = Array.from({ length: 35 }, (_, age) => ({
    period: new Date(Date.UTC(2027, 1, 10 - age)).toISOString().slice(0, 10),
    availability: { 0: 0.9999999, 9: 0.9962 }[age] ?? 1,
    read_p99_seconds: age % 7 < 2 ? 0.002 : 0.004,
    write_p99_seconds: age === 9 ? 0.128 : 0.016,
    backup_age_seconds: age === 20 ? 310 : 1,
  }));
  await page.route(/api\/record$/, (route) => route.fulfill({ json: { days, months: [days[0]], outages: [] } }));
  await page.reload();
  await see(page, "● available 99.999 %", ".legend");
  await see(page, "BackupsNone", ".tiles");
  await checkAllAppearances(page, "service-month");
});

test("a limited administrator sees their accounts and nothing of the hosts", async (t) => {
  const issue = authority();
  const [server, anna] = [issue("/CN=api"), issue("/CN=anna")];
  const [secure, archive] = [await freeUrl("https"), `${scratch()}/archive`];
  mkdirSync(archive);
  const flags = [
    `--archive=file://${archive}`,
    `--admin-cert-file=${server.cert}`,
    `--admin-key-file=${server.key}`,
    `--admin-trusted-ca-file=${server.ca}`,
    "--admin-grants=anna=manage:shop",
  ];
  const host = await startHost("hidden-host", flags, [secure]);
  await host.apply([{ name: "shop" }, { name: "hidden-bank" }]);
  await (await host.client("shop"))("order", "paid");
  const own = [`--admin-cacert=${anna.ca}`, `--admin-cert=${anna.cert}`, `--admin-key=${anna.key}`];
  const { url, origin, secret } = await startTunnel([`--admin=${secure}`, ...own]);

  /** @type {(name: string, account?: string) => Promise<Response>} */
  const call = (name, account) => {
    const headers = { "x-meridian-dashboard": "1", "x-meridian-secret": secret };
    return fetch(`${origin}/api/${name}`, { method: "POST", headers, body: JSON.stringify({ account }) });
  };
  for (const name of ["service", "account", "record", "restorable"])
    assert.equal((await call(name, "hidden-bank")).status, 403, name);
  for (const name of ["record", "backends"]) assert.equal((await call(name)).status, 403, name);

  const page = await open(t, url);
  await see(page, "1 account");
  assert.doesNotMatch(await page.locator("main").innerText(), /hidden|host(s|\n)|backend|journal|may not/i);
  await checkAllAppearances(page, "limited");

  await follow(page, "shop");
  await eventually(async () => (await (await call("restorable", "shop")).json()).timelines.length > 0);
  await page.reload();
  const rollback = await commandWith(page, "meridian account rollback shop --to");
  await paste(`${rollback} --dry-run`);
  await paste(await commandWith(page, "meridian account snapshot shop"));
  await checkAllAppearances(page, "limited-account");

  // The errors of an archive that fails have its path.
  renameSync(archive, `${archive}-aside`);
  writeFileSync(archive, "");
  const answers = [call("service"), ...["service", "account", "restorable"].map((name) => call(name, "shop"))];
  for (const answer of answers) assert.doesNotMatch(await (await answer).text(), /hidden|dashboard-/);
});

test("the page does without what a host of an earlier release lacks", async (t) => {
  const host = await startHost("h1", [`--archive=file://${scratch()}`]);
  await host.apply([{ name: "shop" }]);
  const { url, origin, secret } = await startTunnel([`--admin=${host.admin}`]);
  const page = await open(t, url);
  await see(page, "no limit", "td[data-title='Memory for accounts']");

  const unknown = await fetch(`${origin}/api/restorable`, {
    method: "POST",
    headers: { "x-meridian-dashboard": "1", "x-meridian-secret": secret },
    body: JSON.stringify({ account: "nobody" }),
  });
  assert.equal(unknown.status, 404);

  await page.route(/api\/(record|backends|restorable)$/, (route) => {
    const isOld = route.request().url().endsWith("record") && route.request().postDataJSON().account;
    return isOld ? route.continue() : route.fulfill({ status: 404, body: "no such path" });
  });
  await page.route(/api\/service$/, async (route) => {
    const added = ["memory", "is_limited"];
    const text = await (await route.fetch()).text();
    await route.fulfill({ json: JSON.parse(text, (key, value) => (added.includes(key) ? undefined : value)) });
  });
  await page.reload();
  await see(page, "h1", "td[data-title=Name]");
  await page.getByRole("heading", { name: "Availability by day" }).waitFor({ state: "hidden" });
  assert.doesNotMatch(await page.locator("main").innerText(), /Memory|Backends|no such path|undefined|NaN/);

  await follow(page, "shop");
  await see(page, "Service by month");
  await see(page, "Keys and changes");
  assert.doesNotMatch(await page.locator("main").innerText(), /Restorable|no such path|undefined|NaN/);
  await page.unrouteAll({ behavior: "wait" });
});
