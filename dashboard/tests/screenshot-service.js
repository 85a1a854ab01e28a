// Takes the manual's picture of a service: three hosts on PostgreSQL, with a thousand accounts.

import { test } from "node:test";
import { open, see } from "./support/browser.js";
import { startPostgres } from "./support/postgres.js";
import { cleanUp, scratch } from "./support/server.js";
import { startHost } from "./support/service.js";
import { startTunnel } from "./support/tunnel.js";

const IN_USE = ["billing", "checkout", "ci-runners", "search", "shop"];

test("the picture of a service is taken", async (t) => {
  t.after(cleanUp);
  const database = await startPostgres();
  const flags = [`--journal=${database.url}`, `--archive=file://${scratch()}`, "--memory-limit=512MiB"];
  const host = await startHost("h1", [...flags, "--region=west"]);
  await startHost("h2", [...flags, "--region=west", "--initial-cluster-state=existing"]);
  await startHost("h3", [...flags, "--region=east", "--initial-cluster-state=existing"]);

  const teams = Array.from({ length: 1000 - IN_USE.length }, (_, number) => ({ name: `team-${number}` }));
  await host.apply([...teams, ...IN_USE.map((name) => ({ name, quota: name === "shop" ? "8MiB" : "2GiB" }))]);
  for (const [index, name] of IN_USE.entries()) {
    const put = await host.client(name);
    for (let key = 0; key < 14 * (index + 1); key++) await put(`/registry/${key}`, "x".repeat(100_000));
  }

  const { url } = await startTunnel([`--admin=${host.admin}`]);
  const page = await open(t, url, { viewport: { width: 1280, height: 1330 }, colorScheme: "light" });
  await see(page, "Show all 1,000");
  await see(page, "Backends");
  await see(page, "this month", ".tiles");
  await page.screenshot({ path: "../docs/images/service.png" });
});
