/**
 * Opens the pages of src/tools/browser in headless Chromium. The test mocks all responses. A page
 * error, a console warning or a request to another origin fails the test.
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
import { bundlePage, type PageName } from "../../../../scripts/build/bundle_page.ts";
import { WAIT_MAX_MS } from "../../../e2e/kit/eventually.ts";
import { findChromium } from "../../../kit/tools.ts";

export async function launchBrowser(): Promise<Browser> {
  const executablePath = findChromium();
  assert(executablePath !== null, "chromium is not installed: apt-get install chromium");
  // Chromium's sandbox needs privileges that root in a container does not have.
  return await chromium.launch({
    executablePath,
    // An emulated GPU is slower than drawing without one.
    args: ["--no-sandbox", "--disable-gpu", "--disable-software-rasterizer"],
    timeout: WAIT_MAX_MS,
  });
}

/** Opens a context that uses the standard timeout of the test suite. */
async function openContext(
  browser: Browser,
  options: BrowserContextOptions = {},
): Promise<BrowserContext> {
  const context = await browser.newContext(options);
  context.setDefaultTimeout(WAIT_MAX_MS);
  return context;
}

export interface OpenOptions extends Pick<BrowserContextOptions, "viewport"> {
  /** Enables animations. They are off by default because they use most of the browser's time. */
  readonly isMoving?: boolean;
  /** The URL fragment, without the #. */
  readonly fragment?: string;
  /** Inserts data into the page's HTML. */
  readonly fill?: (text: string) => string;
  /** The URL of the page. */
  readonly address?: string;
  readonly contentType?: string;
  /** Returns the JSON response for a path, or undefined for 404. A promise delays the response. */
  readonly answers?: (path: string, headers: Readonly<Record<string, string>>) => unknown;
  /** Set this if the test changes tab state, such as the clock. The tab is then not reused. */
  readonly discardTab?: boolean;
}

export interface OpenedPage {
  readonly page: Page;
  /** Closes the page. Fails if the page reported a problem that does not match `expected`. */
  close(expected?: RegExp): Promise<void>;
}

const ORIGIN = "http://raft.test";

/** The default viewport. */
const DESKTOP = { width: 1280, height: 720 };

/** A page is bundled once for all tests. */
const bundles = new Map<PageName, Promise<string>>();

/** Returns the bundled HTML of the page. */
export function textOfPage(name: PageName): Promise<string> {
  const text = bundles.get(name) ?? bundlePage(name);
  bundles.set(name, text);
  return text;
}

/** Opens a URL on a real server. */
export async function openLink(
  browser: Browser,
  link: string,
  options: BrowserContextOptions = {},
): Promise<OpenedPage> {
  const context = await openContext(browser, options);
  const { origin } = new URL(link);
  const problems: string[] = [];
  context.on("request", (request) => {
    if (new URL(request.url()).origin !== origin) problems.push(`asked ${request.url()}`);
  });
  return await openIn(context, link, problems);
}

/** A tab that tests reuse, because opening a new one takes longer than most tests. */
interface Tab {
  readonly context: BrowserContext;
  readonly page: Page;
  /** Collects the problems of the current page. */
  problems: string[];
}

const tabs = new WeakMap<Browser, Tab>();

/** Opens a page with empty browser storage. */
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
  // Take the tab out of the pool, so that a concurrently opened page gets its own.
  tabs.delete(browser);
  const { context, page } = tab;
  const problems: string[] = [];
  tab.problems = problems;
  await context.route("**", async (route) => {
    const { origin, pathname } = new URL(route.request().url());
    if (origin !== own.origin) {
      problems.push(`asked ${route.request().url()}`);
      return await route.abort();
    }
    if (pathname === own.pathname) return await route.fulfill({ contentType, body: text });
    const answer = await answers(pathname, route.request().headers());
    if (answer === undefined) return await route.fulfill({ status: 404, body: "" });
    await route.fulfill({ json: answer });
  });
  await page.setViewportSize(viewport ?? DESKTOP);
  const reducedMotion = isMoving ? "no-preference" : "reduce";
  await page.emulateMedia({ reducedMotion, colorScheme: null });
  await page.goto(`${address}${fragment === "" ? "" : `#${fragment}`}`);
  return {
    page,
    async close(expected) {
      await page.evaluate("localStorage.clear(), sessionStorage.clear()");
      // Copy the list first: navigating away fails pending requests, and those errors are expected.
      const reported = problems.filter((problem) => !expected?.test(problem));
      await page.goto("about:blank");
      await context.unrouteAll({ behavior: "ignoreErrors" });
      assert.deepEqual(reported, []);
      if (options.discardTab === true) await context.close();
      else tabs.set(browser, tab);
    },
  };
}

async function openTab(browser: Browser): Promise<Tab> {
  const context = await openContext(browser);
  const tab: Tab = { context, page: await context.newPage(), problems: [] };
  listen(tab.page, (problem) => tab.problems.push(problem));
  return tab;
}

function listen(page: Page, report: (problem: string) => void): void {
  page.on("pageerror", (error) => report(String(error)));
  page.on("console", (message) => {
    if (["error", "warning"].includes(message.type())) report(message.text());
  });
}

async function openIn(
  context: BrowserContext,
  address: string,
  problems: string[],
): Promise<OpenedPage> {
  const page = await context.newPage();
  listen(page, (problem) => problems.push(problem));
  await page.goto(address);
  return {
    page,
    async close(expected) {
      await context.close();
      assert.deepEqual(problems.filter((problem) => !expected?.test(problem)), []);
    },
  };
}

/** Defines tests that share one browser. They are skipped if Chromium is not installed. */
export function describeInBrowser(
  name: string,
  define: (test: (title: string, run: (browser: Browser) => Promise<void>) => void) => void,
): void {
  const skip = findChromium() === null && "needs chromium";
  // Skip each test separately, because Bun does not report a skipped group.
  describe(name, () => {
    let browser: Browser | undefined;
    before(async () => {
      if (!skip) browser = await launchBrowser();
    });
    after(() => browser?.close());
    define((title, run) => it(title, { skip }, () => run(browser!)));
  });
}
