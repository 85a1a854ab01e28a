// Opens pages in Chromium. A script error, a violation of the content policy or a request to another origin fails the
// test that opened the page.

/** @import { Browser, BrowserContextOptions, Locator, Page } from "playwright-core" */
import assert from "node:assert/strict";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { defer, TIMEOUT_MS } from "./server.js";

const OFFLINE = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--no-proxy-server",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

/** @type {Browser | undefined} */
let browser;

/**
 * @param {import("node:test").TestContext} t
 * @param {string} url
 * @param {BrowserContextOptions} options
 */
export async function open(t, url, options = {}) {
  if (!browser) {
    browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: OFFLINE });
    defer(() => browser?.close());
  }
  const page = await browser.newPage({ viewport: { width: 1280, height: 800 }, ...options });
  page.setDefaultTimeout(TIMEOUT_MS);
  /** @type {string[]} */
  const problems = [];
  page.on("pageerror", (error) => problems.push(String(error.stack)));
  page.on("console", (it) => /Content Security|Trusted/.test(it.text()) && problems.push(it.text()));
  page.on("request", (it) => new URL(it.url()).origin !== new URL(url).origin && problems.push(it.url()));
  if (process.env.LIVE) {
    await page.route(/\.(js|css|json)$/, (route) =>
      route.fulfill({ path: `page${new URL(route.request().url()).pathname}` }),
    );
  }
  t.after(async () => {
    await page.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(url);
  return page;
}

/** Waits until the text is visible. @type {(page: Page, text: string | RegExp, within?: string) => Promise<void>} */
export const see = (page, text, within = "main") => page.locator(within).filter({ hasText: text }).first().waitFor();

/** Clicks a link. @type {(page: Page, name: string | RegExp) => Promise<void>} */
export const follow = (page, name) => page.getByRole("link", { name }).first().click();

/** Presses a button that saves a file, and returns the file's path. @type {(within: Locator, name: string) => Promise<string>} */
export async function save(within, name) {
  const download = within.page().waitForEvent("download");
  await within.getByRole("button", { name }).click();
  return (await download).path();
}

/** Changes the address. @type {(page: Page, hash: string) => Promise<unknown>} */
export const go = (page, hash) => page.goto(new URL(hash, page.url()).href);

/**
 * Checks that the page fits its window and passes axe's rules, contrast among them.
 * @param {Page} page
 * @param {string} name
 */
export async function checkAppearance(page, name) {
  if (process.env.SCREENSHOTS)
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, fullPage: true, caret: "initial" });
  assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  /** @type {axe.Result[]} */
  const violations = await page.evaluate("axe.run({ preload: false }).then((it) => it.violations)");
  assert.deepEqual(
    violations.map((it) => `${name}: ${it.id}: ${it.nodes[0]?.html}`),
    [],
  );
}

/** As `checkAppearance`: in the light theme, the dark one, and the width of a phone. @type {(page: Page, name: string) => Promise<void>} */
export async function checkAllAppearances(page, name) {
  const wide = page.viewportSize() ?? { width: 1280, height: 800 };
  await checkAppearance(page, `${name}-light`);
  await page.locator("#theme").click();
  await checkAppearance(page, `${name}-dark`);
  await page.locator("#theme").click();

  await page.setViewportSize({ width: 390, height: 800 });
  await page.waitForFunction(() => [...document.querySelectorAll("canvas")].every((it) => it.clientWidth < innerWidth));
  await checkAppearance(page, `${name}-narrow`);
  await page.setViewportSize(wide);
}

/** The command on the page that has `words`. @type {(page: Page, words: string) => Promise<string>} */
export const commandWith = (page, words) => page.locator("pre").filter({ hasText: words }).first().innerText();

/** Enters a whole second into the field of the restorable periods. @type {(page: Page, at: number) => Promise<void>} */
export const chooseMoment = (page, at) =>
  // The browser writes a whole minute without its seconds, and Playwright insists on that form.
  page.getByLabel("Moment, in UTC").fill(new Date(at).toISOString().slice(0, 19).replace(/:00$/, ""));
