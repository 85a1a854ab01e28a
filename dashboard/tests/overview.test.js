// What the charts count, the verdict of a server that hangs, and the card of a rollback.

/** @import { Sample } from "../page/types.js" */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { open, see } from "./support/browser.js";
import { base64, cleanUp, eventually, field, grpc, scratch, startMember } from "./support/server.js";

const { url, clients, api, put, pid } = await startMember();
after(cleanUp);

/** @returns {Promise<Sample[]>} */
async function samples() {
  const request = { method: "POST", headers: { "x-meridian-dashboard": "1" }, body: "{}" };
  return (await (await fetch(`${url}/api/overview`, request)).json()).samples;
}

/** The requests behind the rates of all samples but the first. @type {(all: Sample[], kind: "reads" | "writes" | "failed") => number} */
function requests(all, kind) {
  const counts = all.slice(1).map((it, index) => (it[kind] * (it.at - (all[index]?.at ?? 0))) / 1000);
  return counts.reduce((sum, count) => sum + Math.round(count), 0);
}

test("a transaction counts as a write only if it can write, and a streamed range as a read", async () => {
  await eventually(async () => (await samples()).length > 0);
  const key = base64("key");
  await put("key", "value");
  await api("kv/txn", { success: [{ request_put: { key } }] });
  await api("kv/range", { key });
  for (let n = 0; n < 3; n++) await api("kv/txn", { success: [{ request_range: { key } }] });
  await once(grpc(clients, "KV/RangeStream", Buffer.from(field(1, "key"))).resume(), "close");
  await assert.rejects(api("kv/range", { key, revision: 1000 }));

  await eventually(async () => requests(await samples(), "failed") > 0);
  const all = await samples();
  assert.equal(requests(all, "reads"), 5);
  assert.equal(requests(all, "writes"), 2);
  assert.equal(requests(all, "failed"), 1);
});

test("a server that hangs is not shown as healthy, on any view", async (t) => {
  const page = await open(t, `${url}/#leases`);
  await see(page, "Healthy", "#verdict");
  process.kill(Number(pid), "SIGSTOP");
  await see(page, "No answer", "#verdict");
  await see(page, "does not respond", "#banner");

  process.kill(Number(pid), "SIGCONT");
  await see(page, "Healthy", "#verdict");
  assert(await page.locator("#banner").isHidden());
});

test("a rollback is shown with the command that undoes it", async (t) => {
  const member = await startMember([`--archive=file://${scratch()}`]);
  await member.put("orders/anna", "paid");
  await member.put("orders/anna", "lost");
  const flags = [`--endpoints=${member.clients}`, "--revision=2", "--prefix=orders/", "--yes"];
  await promisify(execFile)(process.env.MERIDIAN ?? "meridian", ["rollback", ...flags]);

  const page = await open(t, member.url);
  await see(page, "Some keys went back");
  await see(page, `meridian rollback --revision 3 --prefix orders/ --endpoints ${member.clients}`);
});
