// Starts Meridian on loopback and writes to it as a client would.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createWriteStream, mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:http2";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

export const TIMEOUT_MS = 120_000;

/** @type {(() => unknown)[]} */
const cleanups = [];

/** Adds a step to `cleanUp`. @param {() => unknown} step */
export const defer = (step) => cleanups.unshift(step);

export async function cleanUp() {
  for (const step of cleanups.splice(0)) await step();
}

// A file that fails before its first test never calls `cleanUp`, and would leave its servers running.
process.on("exit", () => {
  for (const step of cleanups.splice(0)) step();
});

export function scratch() {
  const dir = mkdtempSync(`${tmpdir()}/dashboard-`);
  if (!process.env.KEEP_FILES) defer(() => rmSync(dir, { recursive: true }));
  return dir;
}

/** Ports lie below those that the kernel hands out, so no connection takes one before its server has bound it. */
let nextPort = randomInt(20_000, 30_000);

/** @returns {Promise<string>} */
export async function freeUrl(scheme = "http") {
  const port = nextPort++;
  const listener = createServer().listen(port, "127.0.0.1");
  try {
    await once(listener, "listening");
  } catch {
    return freeUrl(scheme);
  }
  await once(listener.close(), "close");
  return `${scheme}://127.0.0.1:${port}`;
}

/** @param {() => unknown} condition */
export async function eventually(condition) {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await condition())) {
    assert(Date.now() < deadline, `timed out: ${condition}`);
    await setTimeout(100);
  }
}

/**
 * Runs the binary and waits until it prints `ready`.
 * @param {string[]} args
 * @param {string} ready
 */
export async function meridian(args, ready) {
  const child = spawn(process.env.MERIDIAN ?? "meridian", args, { stdio: ["ignore", "ignore", "pipe"] });
  const exited = once(child, "close");
  const kill = () => child.kill("SIGKILL") && exited;
  defer(kill);
  if (process.env.KEEP_FILES) child.stderr.pipe(createWriteStream(`${tmpdir()}/meridian-${child.pid}.log`));
  let log = "";
  child.stderr.on("data", (text) => {
    log += text;
  });
  await eventually(() => log.includes(ready) || assert.equal(child.exitCode, null, log));
  return { pid: child.pid, kill, exited };
}

/** Runs a command of the page in a shell, as a user who has pasted it would. Returns its output. @param {string} command */
export async function paste(command, cwd = scratch()) {
  const line = command.replace(/^meridian /, '"$0" ');
  return (await promisify(execFile)("sh", ["-c", line, process.env.MERIDIAN ?? "meridian"], { cwd })).stdout;
}

/** Returns a whole second that lies after all that has happened, and before all that will. */
export async function passSecond() {
  const second = Math.floor(Date.now() / 1000) * 1000 + 1000;
  await eventually(() => Date.now() > second);
  return second;
}

/** @param {string | Buffer} data */
export const base64 = (data) => Buffer.from(data).toString("base64");

/** A client of the JSON gateway. @param {string} url */
function gateway(url) {
  /** @type {(path: string, body?: object, token?: string) => Promise<Record<string, string>>} */
  const api = async (path, body = {}, token = "") => {
    const headers = { connection: "close", ...(token && { authorization: token }) };
    const response = await fetch(`${url}/v3/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
    assert(response.ok, await response.clone().text());
    return response.json();
  };
  /** @type {(key: string | Buffer, value: string | Buffer, lease?: number) => Promise<unknown>} */
  const put = (key, value, lease = 0) => api("kv/put", { key: base64(key), value: base64(value), lease });
  return { api, put };
}

/** @param {string[]} flags */
export async function startMember(flags = [], scheme = "http") {
  const [clients, url] = [await freeUrl(), await freeUrl(scheme)];
  const urls = [
    `--listen-client-urls=${clients}`,
    `--advertise-client-urls=${clients}`,
    `--listen-dashboard-urls=${url}`,
  ];
  const running = await meridian([`--data-dir=${scratch()}/data`, ...urls, ...flags], "ready to serve client requests");
  return { ...running, ...gateway(clients), clients, url };
}

/**
 * Starts a gRPC call on a connection of its own. The response waits until the caller reads it.
 * @param {string} url
 * @param {string} method
 */
export function grpc(url, method, message = Buffer.alloc(0)) {
  const session = connect(url);
  defer(() => session.destroy());
  const stream = session.request({
    ":method": "POST",
    ":path": `/etcdserverpb.${method}`,
    "content-type": "application/grpc",
    te: "trailers",
  });
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  stream.on("close", () => session.close()).end(Buffer.concat([prefix, message]));
  return stream;
}

/** A protobuf field of less than 128 ASCII characters. @type {(number: number, ...parts: string[]) => string} */
export const field = (number, ...parts) => String.fromCharCode(number * 8 + 2, parts.join("").length) + parts.join("");
