// Progress on the page of a member and of a subcommand.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { after, test } from "node:test";
import { checkAppearance, open, see } from "./support/browser.js";
import { cleanUp, freeUrl, grpc, meridian, scratch, startMember } from "./support/server.js";

const KEYS = {
  apiVersion: "apiserver.config.k8s.io/v1",
  kind: "EncryptionConfiguration",
  resources: [{ resources: ["*.*"], providers: [{ identity: {} }] }],
};
after(cleanUp);

test("a snapshot shows its time left, and how it ended", async (t) => {
  const { url, clients, put } = await startMember();
  for (let n = 0; n < 6; n++) await put(`key${n}`, Buffer.alloc(1 << 20));
  const page = await open(t, url);
  const [slow, canceled] = [grpc(clients, "Maintenance/Snapshot"), grpc(clients, "Maintenance/Snapshot")];
  await see(page, /(sending a snapshot\d+ % of [67]\.\d MB, .* left){2}/);
  await checkAppearance(page, "snapshot");
  slow.resume();
  await see(page, "finished after");
  canceled.session?.destroy();
  await see(page, "stopped after");
});

test("a restore serves its steps until it ends", async (t) => {
  const [dir, url] = [scratch(), await freeUrl()];
  // The command waits for its keys in this pipe, so the page opens in time on any machine.
  execFileSync("mkfifo", [`${dir}/keys`]);
  const flags = [`--data-dir=${dir}/data`, `--encryption-config=${dir}/keys`, `--listen-dashboard-urls=${url}`];
  const { exited } = await meridian(["restore", "../crates/meridian/tests/data/restore/snapshot.db", ...flags], url);
  const page = await open(t, url);
  await see(page, "meridian restore");
  await writeFile(`${dir}/keys`, JSON.stringify(KEYS));
  await see(page, /restoring the snapshotfinished.*The command has ended/);
  await checkAppearance(page, "restore");
  assert.deepEqual(await exited, [0, null]);
});
