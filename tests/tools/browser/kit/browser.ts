/**
 * Opens pages of src/tools/browser in Chromium, without a window and without a network: what a
 * page asks for is answered by its test. Whatever the page complains of, or asks elsewhere, is a
 * failure of the test.
 *
 * @module
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import {
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  chromium,
  type Page,
} from "playwright-core";
import { bundlePage, type PageName } from "../../../../scripts/pages/bundle_page.ts";
import { PATIENCE_MS } from "../../../e2e/kit/eventually.ts";
import { findChromium } from "../../../kit/tools.ts";

/** Starts the browser. */
export async function launchBrowser(): Promise<Browser> {
  const executablePath = findChromium();
  assert(executablePath !== null, "chromium is not installed: apt-get install chromium");
  // Its own sandbox needs rights that root in a container does not have.
  return await chromium.launch({
    executablePath,
    args: ["--no-sandbox"],
    timeout: PATIENCE_MS,
  });
}

/** A context in which the browser has as much time as anything else that a test waits for. */
async function openContext(
  browser: Browser,
  options: BrowserContextOptions = {},
): Promise<BrowserContext> {
  const context = await browser.newContext(options);
  context.setDefaultTimeout(PATIENCE_MS);
  return context;
}

/** How a page is opened. */
export interface OpenOptions extends Pick<BrowserContextOptions, "viewport"> {
  /** Whether things may move; to draw them again and again takes most of a browser's time. */
  readonly isMoving?: boolean;
  /** The text behind the # of its address. */
  readonly fragment?: string;
  /** Puts into its text what it is to show. */
  readonly fill?: (text: string) => string;
  /** Where it is, and what its server says that it is. */
  readonly address?: string;
  readonly contentType?: string;
  /** What its server answers, by path; 404 unless given. A promise holds the answer up. */
  readonly answers?: (path: string, headers: Readonly<Record<string, string>>) => unknown;
  /** Whether the test changes more than the page, such as its clock: nobody else gets its tab. */
  readonly spoilsTab?: boolean;
}

/** A page of this project, opened for one test. */
export interface OpenedPage {
  readonly page: Page;
  /** Closes it, and fails where the page complained of anything. */
  close(): Promise<void>;
}

const ORIGIN = "http://raft.test";

/** How large a page is unless given. */
const DESK = { width: 1280, height: 720 };

/** A page is bundled once for all tests. */
const bundles = new Map<PageName, Promise<string>>();

/** The page as one text. */
export function textOfPage(name: PageName): Promise<string> {
  const text = bundles.get(name) ?? bundlePage(name);
  bundles.set(name, text);
  return text;
}

/** Opens a page that a real server serves, at its whole address. */
export async function openLink(
  browser: Browser,
  link: string,
  options: BrowserContextOptions = {},
): Promise<OpenedPage> {
  const context = await openContext(browser, options);
  const { origin } = new URL(link);
  const complaints: string[] = [];
  context.on("request", (request) => {
    if (new URL(request.url()).origin !== origin) complaints.push(`asked ${request.url()}`);
  });
  return await openIn(context, link, complaints);
}

/** A tab that the tests of a browser use in turn: to begin another one takes longer than most. */
interface Tab {
  readonly context: BrowserContext;
  readonly page: Page;
  /** Where complaints of the page go now. */
  complaints: string[];
}

const tabs = new WeakMap<Browser, Tab>();

/** Opens a page. It knows nothing of those before. */
export async function openPage(
  browser: Browser,
  name: PageName,
  options: OpenOptions = {},
): Promise<OpenedPage> {
  const { fragment = "", answers = () => undefined, viewport, isMoving = false } = options;
  const { address = `${ORIGIN}/`, contentType = "text/html" } = options;
  const own = new URL(address);
  const text = (options.fill ?? String)(await textOfPage(name));
  const tab = tabs.get(browser) ?? await openTab(browser);
  // Whoever opens a second page meanwhile gets another tab.
  tabs.delete(browser);
  const { context, page } = tab;
  const complaints: string[] = [];
  tab.complaints = complaints;
  await context.route("**", async (route) => {
    const { origin, pathname } = new URL(route.request().url());
    if (origin !== own.origin) {
      complaints.push(`asked ${route.request().url()}`);
      return await route.abort();
    }
    if (pathname === own.pathname) return await route.fulfill({ contentType, body: text });
    const answer = await answers(pathname, route.request().headers());
    if (answer === undefined) return await route.fulfill({ status: 404, body: "" });
    await route.fulfill({ json: answer });
  });
  await page.setViewportSize(viewport ?? DESK);
  const reducedMotion = isMoving ? "no-preference" : "reduce";
  await page.emulateMedia({ reducedMotion, colorScheme: null });
  await page.goto(`${address}${fragment === "" ? "" : `#${fragment}`}`);
  return {
    page,
    async close() {
      await page.evaluate("localStorage.clear(), sessionStorage.clear()");
      // A question that is under way fails where the page is left: that is no fault of the page.
      const heard = [...complaints];
      await page.goto("about:blank");
      await context.unrouteAll({ behavior: "ignoreErrors" });
      assert.deepEqual(heard, []);
      if (options.spoilsTab === true) await context.close();
      else tabs.set(browser, tab);
    },
  };
}

async function openTab(browser: Browser): Promise<Tab> {
  const context = await openContext(browser);
  const tab: Tab = { context, page: await context.newPage(), complaints: [] };
  listen(tab.page, (complaint) => tab.complaints.push(complaint));
  return tab;
}

/** Hears whatever a page complains of. */
function listen(page: Page, hear: (complaint: string) => void): void {
  page.on("pageerror", (error) => hear(String(error)));
  page.on("console", (message) => {
    if (["error", "warning"].includes(message.type())) hear(message.text());
  });
}

async function openIn(
  context: BrowserContext,
  address: string,
  complaints: string[],
): Promise<OpenedPage> {
  const page = await context.newPage();
  listen(page, (complaint) => complaints.push(complaint));
  await page.goto(address);
  return {
    page,
    async close() {
      await context.close();
      assert.deepEqual(complaints, []);
    },
  };
}

/** Tests that share one browser; skipped by name where there is none. */
export function describeInBrowser(
  name: string,
  define: (test: (title: string, run: (browser: Browser) => Promise<void>) => void) => void,
): void {
  const skip = findChromium() === null && "needs chromium";
  // The tests are skipped one by one: of a group that is skipped as a whole Bun reports nothing.
  describe(name, () => {
    let browser: Browser | undefined;
    before(async () => {
      if (!skip) browser = await launchBrowser();
    });
    after(() => browser?.close());
    define((title, run) => it(title, { skip }, () => run(browser!)));
  });
}
