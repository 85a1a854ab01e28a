// Three members on PostgreSQL: a slow database, a killed leader, a stopped database and a second region.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { checkAppearance, follow, open, see } from "./support/browser.js";
import { clusterFlags, startCluster, startPostgres } from "./support/postgres.js";
import { cleanUp, eventually, startMember } from "./support/server.js";

const database = await startPostgres();
let members = await startCluster(database.url);
after(cleanUp);

/** The leader and another member. On a slow machine, the first to start need not be the one that leads. */
async function roles() {
  /** @type {(typeof members)[number] | undefined} */
  let leader;
  await eventually(async () => {
    for (const member of members) {
      /** @type {{ leader?: string, header?: { member_id: string } }} */
      const status = await member.api("maintenance/status");
      if (status.leader === status.header?.member_id) leader = member;
    }
    return leader;
  });
  const follower = members.find((it) => it !== leader);
  assert(leader && follower);
  return { leader, follower };
}

test("a follower's page shows every member's position, and who appends", async (t) => {
  const { leader, follower } = await roles();
  await leader.put("key", "value");
  const page = await open(t, follower.url);
  await see(page, /Meridian \S+ · PostgreSQL journal · m\d leads in epoch \d/);
  await page.locator("[data-title=Revision]:text-is('2') + td:text-is('0')").nth(2).waitFor();
  await see(page, /Only the leader appends; the page of m\d.*reads, mean [\d.]+ m?s/, ".card");
  await checkAppearance(page, "follower");
});

test("every member knows the time of a change, and only the one that received it knows the client", async (t) => {
  const { leader, follower } = await roles();
  await leader.put("/who/direct", "");
  await follower.put("/who/forwarded", "");

  const here = await open(t, `${follower.url}/#changes?prefix=/who/`);
  await see(here, /forwarded.*from 127.0.0.1\d\d:\d\d:\d\d/, "tr");
  await see(here, /direct.*not known\d\d:\d\d:\d\d/, "tr");
  const there = await open(t, `${leader.url}/#changes?prefix=/who/`);
  await see(there, /forwarded.*through member m\d/, "tr");
});

test("a slow database shows in the leader's chart and verdict", async (t) => {
  const { leader } = await roles();
  const page = await open(t, leader.url);
  database.delay.ms = 150;
  t.after(() => {
    database.delay.ms = 0;
  });

  const card = page.locator(".card", { hasText: "Journal latency" });
  await eventually(async () => {
    await leader.put("key", "value");
    const text = await card.innerText();
    const [, figure, unit] = /median ([\d.]+) (m?s)/.exec(text) ?? [];
    return Number(figure) * (unit === "s" ? 1000 : 1) >= 150 && /^slow .* the limit is 100 ms/m.test(text);
  });
  await see(page, "Warning", "h1");
  await checkAppearance(page, "slow-journal");
});

test("a change of leader is listed and marked, although no page was open", async (t) => {
  const { leader: old } = await roles();
  await old.kill();
  members = members.filter((it) => it !== old);
  const { leader, follower } = await roles();

  const page = await open(t, follower.url);
  await see(page, new RegExp(`^\\d\\d:\\d\\d:\\d\\d${old.name}${leader.name}\\d+$`), ".leader-changes tr");
  await page.getByRole("img", { name: new RegExp(`Requests.*${leader.name} leads from`) }).waitFor();
  await see(page, new RegExp(`Critical.*${old.name}`), ".health");
  await see(page, new RegExp(`${old.name}unreachable`), "tr");
  await checkAppearance(page, "new-leader");
});

test("a stopped database is shown above every view, until it is back", async (t) => {
  const { follower } = await roles();
  const page = await open(t, `${follower.url}/#keys`);
  await see(page, /Critical.*does not answer at/, "#banner");
  database.stop();
  await see(page, /Critical.*database/, "#banner");
  await checkAppearance(page, "database-down-keys");
  await follow(page, "See the overview");
  await see(page, "stalled", ".card");
  await checkAppearance(page, "database-down");

  database.start();
  await page.locator(".card", { hasText: "stalled" }).waitFor({ state: "detached" });
});

test("a member with a region brings the distances of all", async (t) => {
  const observer = await startMember([...(await clusterFlags("m4", database.url)), "--region=east", "--observer"]);
  const page = await open(t, observer.url);
  await see(page, /^eastm4observerthe leader([\d.]+ m?s){3}$/, "tr");
  await see(page, /^no regionm\dleader–[\d.]+ m?s––$/, "tr");
  await checkAppearance(page, "regions");
});
