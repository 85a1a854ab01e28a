// Starts the hosts of a service, declares its accounts, and writes to them as their clients would.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { promisify } from "node:util";
import { base64, eventually, freeUrl, meridian, scratch, TIMEOUT_MS } from "./server.js";

/**
 * @param {string} name
 * @param {string[]} flags
 * @param {string[]} moreAdminUrls
 */
export async function startHost(name, flags = [], moreAdminUrls = []) {
  const [clients, peers, admin] = [await freeUrl("https"), await freeUrl("https"), await freeUrl()];
  const urls = [
    `--listen-client-urls=${clients}`,
    `--advertise-client-urls=${clients}`,
    `--listen-peer-urls=${peers}`,
    `--initial-advertise-peer-urls=${peers}`,
    `--listen-admin-urls=${[admin, ...moreAdminUrls].join(",")}`,
  ];
  const args = ["host", `--name=${name}`, `--data-dir=${scratch()}/data`, ...urls, ...flags];
  const { kill } = await meridian(args, "ready to serve");
  await eventually(async () => (await fetch(`${admin}/readyz`)).ok);

  /** Runs `meridian account`. @param {string[]} args */
  const account = (...args) =>
    promisify(execFile)(process.env.MERIDIAN ?? "meridian", ["account", ...args, `--admin=${admin}`]);

  /** @param {object[]} documents */
  async function apply(documents) {
    const file = `${scratch()}/accounts.yaml`;
    writeFileSync(file, documents.map((it) => JSON.stringify(it)).join("\n---\n"));
    await account("apply", "-f", file, `--admin-timeout=${TIMEOUT_MS}ms`);
  }

  /** Returns a function that puts a key into the account. @param {string} name */
  async function client(name) {
    const folder = `${scratch()}/credentials`;
    await account("credentials", name, `--out=${folder}`);
    const [ca, cert, key] = ["ca.crt", "client.crt", "client.key"].map((file) => readFileSync(`${folder}/${file}`));
    /** @type {(name: string, value: string) => Promise<void>} */
    return async (name, value) => {
      const sent = request(`${clients}/v3/kv/put`, { method: "POST", agent: false, ca, cert, key });
      const [response] = await once(sent.end(JSON.stringify({ key: base64(name), value: base64(value) })), "response");
      assert.equal(response.resume().statusCode, 200);
    };
  }

  return { admin, kill, account, apply, client };
}
