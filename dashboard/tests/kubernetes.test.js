// A real kube-apiserver on a member with mutual TLS, seen through `meridian dashboard`.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { checkAppearance, follow, go, open, see } from "./support/browser.js";
import { startControlPlane } from "./support/control-plane.js";
import { cleanUp, eventually, scratch } from "./support/server.js";
import { startTunnel } from "./support/tunnel.js";
import { apply, createShop, deployment, recordEvents, renewLeases } from "./support/workloads.js";

const plane = await startControlPlane([`--archive=file://${scratch()}`]);
await createShop(plane);
await apply(plane, "argocd", deployment("checkout", { replicas: 2, version: "2.4.0" }));
await recordEvents(plane);
await renewLeases(plane, 10);
const { url } = await startTunnel(plane.connection);
after(cleanUp);

test("the overview tells the version, the journal's latency and the last restore test", async (t) => {
  const page = await open(t, url);
  await see(page, /Meridian \d\S+ · file journal/, ".health");
  await see(page, /Uptime\d+ (s|min)since \d/, ".tiles");
  await see(page, /Last restore test\d+ (s|min) agoat revision \d/, ".tiles");
  await see(page, /Recent appends took [\d.]+ m?s on average; the limit is 50 ms/);

  await eventually(async () => {
    await renewLeases(plane);
    await plane.request("GET", "/api/v1/namespaces/shop/configmaps/settings");
    const text = await page.innerText("main");
    return /median [\d.]+ m?s/.test(text) && /reads (?!0\/s)[\d.]+\/s\s*● writes (?!0\/s)/.test(text);
  });
  assert(await page.getByText("Leader changes").isHidden());
});

test("space, clients and leases lead to what Kubernetes stores", async (t) => {
  const page = await open(t, `${url}#space`);
  await follow(page, "/registry/deployments/");
  await see(page, /\/registry\/deployments\/shop\/.*kB6/, "tr");

  await follow(page, "Clients");
  await see(page, "kube-apiserver-etcd-client@127.0.0.1", "tr");

  await go(page, "#leases");
  await see(page, /\/registry\/events\/\S+ and \d+ more/, "tr");
  await follow(page, "/registry/events/");
  await see(page, /kind: Event/);
});

const VIEWS = {
  overview: ["overview", "Members"],
  deployment: ["keys?prefix=/registry/deployments/shop/&key=/registry/deployments/shop/checkout", "checkout:2.4.0"],
  changes: ["changes", "checkout"],
  space: ["space", "/registry/deployments/"],
  clients: ["clients", "kube-apiserver"],
  leases: ["leases", "/registry/events/"],
  backups: ["backups", "Restorable periods"],
};
for (const [width, colorScheme] of /** @type {const} */ ([
  [1280, "light"],
  [360, "dark"],
])) {
  test(`every view of a control plane fits ${width} pixels and is legible in ${colorScheme}`, async (t) => {
    const page = await open(t, url, { viewport: { width, height: 740 }, colorScheme });
    for (const [name, [address, text = ""]] of Object.entries(VIEWS)) {
      await go(page, `#${address}`);
      await see(page, text);
      await checkAppearance(page, `kubernetes-${name}-${colorScheme}`);
    }
  });
}
