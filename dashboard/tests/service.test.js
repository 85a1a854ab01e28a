// The page of a service, and the way from it to an account's own dashboard.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, renameSync } from "node:fs";
import { after, test } from "node:test";
import { checkAppearance, follow, open, see } from "./support/browser.js";
import { cleanUp, eventually, scratch } from "./support/server.js";
import { startHost } from "./support/service.js";
import { startTunnel } from "./support/tunnel.js";

after(cleanUp);

test("an account with a problem is found among many, and its commands open its own dashboard", async (t) => {
  const host = await startHost("h1");
  const teams = Array.from({ length: 120 }, (_, number) => ({ name: `team-${number}` }));
  await host.apply([...teams, { name: "web-shop", quota: "2MB" }]);
  const put = await host.client("web-shop");
  for (const key of ["first", "second"]) await put(key, "x".repeat(900_000));
  const { url, origin } = await startTunnel([`--admin=${host.admin}`]);

  const request = { method: "POST", headers: { "x-meridian-dashboard": "1" }, body: "{}" };
  assert.equal((await fetch(`${origin}/api/service`, request)).status, 401);

  const page = await open(t, url);
  const names = page.locator("[data-item]");
  // The quota is the tenant's matter, so only the account has a warning.
  await see(page, "Healthy", "#verdict");
  await see(page, "Show all 121");
  assert.equal(await names.count(), 100);
  assert.equal(await names.first().textContent(), "web-shop");
  await page.getByLabel("Find accounts").fill("team-11 new");
  await see(page, "11 of 121 accounts");
  await checkAppearance(page, "service");

  await page.getByLabel("Find accounts").fill("warning");
  await follow(page, "web-shop");
  await see(page, "Raise quota in the account's document");
  await see(page, 'quota: "2MB"', "pre");
  await see(page, "Service by month");
  await see(page, "● received 1.8 MB", ".legend");
  await checkAppearance(page, "account");

  const commands = await page.locator("pre").last().innerText();
  const [credentials = [], dashboard = []] = commands
    .replaceAll("\\\n", "")
    .split("\n")
    .map((line) => line.split(/ +/));
  const folder = scratch();
  execFileSync(process.env.MERIDIAN ?? "meridian", credentials.slice(1), { cwd: folder });
  const own = await startTunnel(dashboard.slice(2).map((word) => word.replace(/^web-shop\//, `${folder}/$&`)));
  await see(await open(t, `${own.url}#keys`), "second");
});

test("an erasure that waits for the archive is listed as an overdue job", async (t) => {
  const archive = scratch();
  const host = await startHost("h1", [`--archive=file://${archive}`]);
  await host.apply([{ name: "shop" }]);
  const backups = `${archive}/meridian.catalogue.backup`;
  await eventually(async () => existsSync(backups));
  renameSync(backups, `${archive}/aside`);
  await fetch(`${host.admin}/v1/accounts/shop?erase=true`, { method: "DELETE" });

  const page = await open(t, (await startTunnel([`--admin=${host.admin}`])).url);
  await see(page, "erasure", "td[data-title=Job]");
  await see(page, "overdue", "td[data-title=State]");
  await see(page, "mount the backup volume", "td[data-title=Progress]");
  await checkAppearance(page, "jobs");
});
