// A store of a million keys. COST=SECONDS also measures the server's processor time while a view is open.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { checkAppearance, follow, go, open, see } from "./support/browser.js";
import { cleanUp, field, grpc, startMember } from "./support/server.js";

const BATCH = 5000;

/** Half of the keys are in one folder, the others in 5,000. @param {number} n */
function key(n) {
  const id = String(n).padStart(6, "0");
  return n < 500_000 ? `/events/${id}` : `/pods/team-${id.slice(0, 4)}/pod-${id}`;
}

const { url, clients, pid } = await startMember([`--max-txn-ops=${BATCH}`]);
for (let first = 0; first < 1_000_000; first += BATCH) {
  const puts = Array.from({ length: BATCH }, (_, n) =>
    field(2, field(2, field(1, key(first + n)), field(2, `value ${first + n}`))),
  );
  await once(grpc(clients, "KV/Txn", Buffer.from(puts.join(""))).resume(), "close");
}
after(cleanUp);

test("folders are counted and paged", async (t) => {
  const page = await open(t, `${url}/#keys`);
  for (const name of [/^events\/.* 500,000 keys/, "Next page", "000199"]) await follow(page, name);
  await see(page, "value 199", "pre");
  assert.equal(await page.locator(".entries li").count(), 100);
  await go(page, "#keys?prefix=/pods/&revision=102");
  await see(page, /5,000 keys at revision 102.*team-5049/);
  await follow(page, "Space");
  await see(page, /\/pods\/.*MB500,000/, "tr");
  await checkAppearance(page, "million");
  await follow(page, "Changes");
  await see(page, "pod-999999");
});

test("a search reaches the last key", async (t) => {
  const page = await open(t, `${url}/#keys?find=999999`);
  await see(page, "Searched 1,000,000 of 1,000,000 keys");
  await follow(page, "pod-999999");
  await see(page, "value 999999");
});

test("the cost of watching", { skip: !process.env.COST }, async (t) => {
  const seconds = Number(process.env.COST);
  // A tick is a hundredth of a second.
  const ticks = () =>
    readFileSync(`/proc/${pid}/stat`, "utf8")
      .split(" ")
      .slice(13, 15)
      .reduce((sum, it) => sum + Number(it), 0);
  const page = await open(t, url);
  for (const address of [`${url}/#overview`, `${url}/#clients`, "about:blank"]) {
    await page.goto(address);
    const before = ticks();
    await setTimeout(seconds * 1000);
    t.diagnostic(`${address}: ${((ticks() - before) / seconds).toFixed(2)} % of a core`);
  }
});
