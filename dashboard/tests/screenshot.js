// Takes the picture that README.md shows: two revisions of a Deployment, compared.

import { test } from "node:test";
import { open, see } from "./support/browser.js";
import { cleanUp, startMember } from "./support/server.js";

const FOLDER = "/registry/deployments/shop/";

/** A number in protobuf's encoding. @type {(value: number) => number[]} */
const varint = (value) => (value < 128 ? [value] : [(value % 128) + 128, ...varint(value >> 7)]);

/** A protobuf field that holds a number. @type {(number: number, value: number) => Buffer} */
const integer = (number, value) => Buffer.from([number * 8, ...varint(value)]);

/** A protobuf field that holds a text or other fields. @type {(number: number, ...parts: (string | Buffer)[]) => Buffer} */
const field = (number, ...parts) => {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([Buffer.from([number * 8 + 2, ...varint(content.length)]), content]);
};

/**
 * A Deployment as kube-apiserver stores it. The field numbers are those of k8s.io/api.
 * @param {string} name
 * @param {{ replicas: number, version: string }} settings
 */
function deployment(name, { replicas, version }) {
  const container = field(2, field(1, name), field(2, `shop/${name}:${version}`));
  const template = field(3, field(2, container));
  const metadata = field(1, field(1, name), field(3, "shop"));
  const spec = field(2, integer(1, replicas), template);
  const type = field(1, field(1, "apps/v1"), field(2, "Deployment"));
  return Buffer.concat([Buffer.from("k8s\0"), type, field(2, metadata, spec)]);
}

test("the picture of a comparison is taken", async (t) => {
  t.after(cleanUp);
  const { url, put } = await startMember();
  for (const name of ["cart", "catalog", "checkout", "frontend", "payments", "search"]) {
    await put(FOLDER + name, deployment(name, { replicas: 6, version: "2.3.1" }));
  }
  await put(`${FOLDER}checkout`, deployment("checkout", { replicas: 2, version: "2.4.0" }));

  const address = `${url}/#keys?prefix=${FOLDER}&key=${FOLDER}checkout&base=4`;
  const page = await open(t, address, { viewport: { width: 1200, height: 636 }, colorScheme: "light" });
  await see(page, "2.4.0", "ins");
  await see(page, "search");
  await page.screenshot({ path: "../docs/images/compare-revisions.png" });
});
