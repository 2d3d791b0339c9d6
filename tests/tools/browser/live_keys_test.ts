/** Opens the key browser of a real node that has 100,000 keys, some with hostile names. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, get } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";
import type { Browser, Page } from "playwright-core";
import { acquireLock, KeyValueClient, Raft, RaftMonitor, runOnce } from "../../../mod.ts";
import { sliceOf } from "../../kit/slice.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, type OpenedPage, openLink } from "./kit/browser.ts";
import { SCREENS, screenshot } from "./kit/screens.ts";

const TOKEN = "a-token-of-many-characters";
const MARKUP = `<img src=x onerror="document.title='run'"><script>document.title='run'<\\script>`;

const JSON_VALUE = '{"id":9007199254740993,"2":[],"1":["a, \\"b\\": {c}"]}';

/** Each key's value is "value" followed by its position in this list. */
const HOSTILE: readonly (string | Uint8Array)[] = [
  MARKUP,
  "javascript:alert(1)",
  "..",
  "%2e%2e%2f%00",
  "a&key=b#token=c+d",
  "__proto__",
  "invoice\u202efdp.exe",
  "line\nbreak\0",
  "trailing ",
  "trailing",
  "\\xff",
  Uint8Array.of(0xff),
  `z${"\u0301".repeat(100)}`,
  "x".repeat(65_000),
  `${"x".repeat(65_000)}y`,
];

interface Served {
  readonly origin: string;
  close(): Promise<void>;
}

async function serve(): Promise<Served> {
  const dataPath = mkdtempSync(join(tmpdir(), "raft-keys-"));
  const monitor = await RaftMonitor.open({ listen: "127.0.0.1:0", token: TOKEN });
  const formation = { kind: "bootstrap" } as const;
  const raft = await Raft.start({ nodeId: 1, dataPath, listen: "127.0.0.1:0", formation, monitor });
  await raft.ready();
  const store = new KeyValueClient(raft);
  const patient = { timeoutMs: 120_000 };
  await Promise.all(Array.from({ length: 1_000 }, (_, batch) => {
    const then = Array.from({ length: 100 }, (_, at) => {
      return { put: `orders/${String(100 * batch + at).padStart(6, "0")}`, value: "paid" };
    });
    return store.transaction({ then }, patient);
  }));
  const encoder = new TextEncoder();
  for (const [at, name] of HOSTILE.entries()) {
    const bytes = typeof name === "string" ? encoder.encode(name) : name;
    await store.put(Uint8Array.from([...encoder.encode("hostile/"), ...bytes]), `value ${at}`);
  }
  await store.put("settings/banner", '{\n  "text": "Closed on Monday"\n}');
  await store.delete("settings/banner");
  await store.put("settings/banner", MARKUP, { lifetime: { type: "ttl", ttlMs: 9_000_000 } });
  await store.put("settings/json", JSON_VALUE);
  await store.put("settings/escaped", "a\r\n");
  const lock = await acquireLock(store, "zone/deploy", { value: MARKUP, ttlMs: 600_000 });
  await runOnce(store, "zone/report", { withinMs: 3_600_000, value: "worker-1" }, () => {});
  return {
    origin: `http://${monitor.address}`,
    async close() {
      await lock.release();
      await raft.stop();
      await monitor.close();
      rmSync(dataPath, { recursive: true });
    },
  };
}

let served: Promise<Served> | null = null;

async function open(
  browser: Browser,
  fragment: string,
  viewport: typeof SCREENS[number] = SCREENS[0],
): Promise<OpenedPage> {
  const { origin } = await (served ??= serve());
  return await openLink(browser, `${origin}/#${fragment}`, { viewport, reducedMotion: "reduce" });
}

/** Also checks that the page fits the screen, and that no stored markup became an element. */
async function check(page: Page, name: string): Promise<void> {
  await screenshot(page, name);
  const { width } = page.viewportSize()!;
  assert.equal(await page.evaluate("document.documentElement.scrollWidth"), width, name);
  assert.equal(await page.locator("main img, main script").count(), 0, name);
}

describeInBrowser("the key browser", (test) => {
  after(async () => await (await served)?.close());

  test("works behind a proxy with a password", async (browser) => {
    const { origin } = await (served ??= serve());
    const proxy = createServer(({ url, headers }, response) => {
      if (headers.authorization !== `Basic ${btoa("alice:secret")}`) {
        return void response.writeHead(401, { "www-authenticate": 'Basic realm="proxy"' }).end();
      }
      get(`${origin}${url}`, { headers }, (from) => {
        from.pipe(response.writeHead(from.statusCode!, from.headers));
      }).on("error", () => response.destroy());
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    try {
      const host = `alice:secret@127.0.0.1:${(proxy.address() as AddressInfo).port}`;
      const { page, close } = await openLink(browser, `http://${host}/#token=${TOKEN}&view=keys`);
      await page.getByRole("link", { name: "orders/", exact: true }).waitFor();
      await close();
    } finally {
      proxy.closeAllConnections();
      proxy.close();
    }
  });

  for (const viewport of sliceOf(SCREENS, { oneIn: 2 })) {
    test(`navigates 100,000 keys at ${viewport.width} px`, async (browser) => {
      const { page, close } = await open(browser, `token=${TOKEN}`, viewport);
      const link = (name: string) => page.getByRole("link", { name, exact: true });
      await page.getByText(/100,0\d\d keys/).waitFor();
      await link("Keys").click();
      await link("orders/").waitFor();
      const names = page.locator(".level a");
      assert.deepEqual(await names.allInnerTexts(), ["hostile/", "orders/", "settings/", "zone/"]);
      await link("orders/").click();
      await link("Next page").click();
      await link("000100").waitFor();
      assert.equal(await names.count(), 100);
      await check(page, "keys");
      await page.getByRole("searchbox").fill("orders/09999");
      await page.keyboard.press("Enter");
      await link("099999").click();
      await page.getByRole("heading", { name: "orders/099999" }).waitFor();
      await page.goBack();
      await link("099990").waitFor();

      await link("Locks and jobs").click();
      await page.getByRole("row", { name: /zone\/report worker-1.* done/ }).waitFor();
      await page.getByRole("row", { name: "zone/deploy" }).getByText(MARKUP).waitFor();
      await check(page, "locks");
      await close();
    });

    test(`shows hostile keys and values as text at ${viewport.width} px`, async (browser) => {
      const list = `token=${TOKEN}&view=keys&prefix=hostile/`;
      const { page, close } = await open(browser, list, viewport);
      const names = page.locator(".level a");
      await names.first().waitFor();
      await check(page, "hostile");
      assert.ok((await names.allInnerTexts()).includes("invoice\\xe2\\x80\\xaefdp.exe"));
      const value = page.getByRole("region", { name: "Key", exact: true }).locator("pre");
      const values = new Set<string>();
      for (let at = 0; at < HOSTILE.length; at += 1) {
        await names.nth(at).click();
        values.add(await value.innerText());
        if (await value.innerText() === "value 13") await check(page, "long_key");
        await page.goBack();
      }
      assert.deepEqual(values, new Set(HOSTILE.map((_, at) => `value ${at}`)));

      await page.goto(page.url().replace("prefix=hostile%2F", "key=settings/banner"));
      assert.equal(await value.innerText(), MARKUP);
      await page.getByText("2 h", { exact: true }).waitFor();
      const history = await page.locator(".history td :is(pre, i)").allInnerTexts();
      assert.deepEqual(history, [MARKUP, "deleted", '{\n  "text": "Closed on Monday"\n}']);
      await check(page, "key");
      assert.doesNotMatch(await page.title(), /run/);
      await close();
    });
  }

  test("removes the token from the URL, and keeps it across a reload", async (browser) => {
    const { page, close } = await open(browser, `token=${TOKEN}&view=keys`);
    await page.getByRole("link", { name: "orders/" }).waitFor();
    assert.equal(new URL(page.url()).hash, "#view=keys");
    assert.ok(!(await page.content()).includes(TOKEN));
    await page.reload();
    await page.getByRole("link", { name: "orders/" }).waitFor();
    await close();
  });

  test("indents JSON without changing its data, and copies only exact values", async (browser) => {
    const { page, close } = await open(browser, `token=${TOKEN}&view=keys&key=settings/json`);
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    const key = page.getByRole("region", { name: "Key", exact: true });
    assert.equal(
      await key.locator("pre").innerText(),
      '{\n  "id": 9007199254740993,\n  "2": [],\n  "1": [\n    "a, \\"b\\": {c}"\n  ]\n}',
    );
    await key.getByRole("button").click();
    await key.getByText("Copied").waitFor();
    assert.equal(await page.evaluate("navigator.clipboard.readText()"), JSON_VALUE);
    await check(page, "json");
    await page.goto(page.url().replace("json", "escaped"));
    await key.getByText("a\\x0d").waitFor();
    assert.equal(await key.getByRole("button").count(), 0);
    await close();
  });

  test("shows the long revision of a restored cluster on one line", async (browser) => {
    const fragment = `token=${TOKEN}&view=keys&key=settings/banner`;
    const { page, close } = await open(browser, fragment, SCREENS[1]);
    await page.getByRole("heading", { name: "History" }).waitFor();
    const layout = await page.evaluate(`(() => {
      const cell = document.querySelector(".history tbody th");
      cell.innerHTML = "<span>1000000000042</span>";
      const lines = cell.firstChild.getClientRects();
      return { lines: lines.length, isClipped: lines[0].width > cell.clientWidth };
    })()`);
    assert.deepEqual(layout, { lines: 1, isClipped: false });
    await check(page, "revision");
    await close();
  });

  test("asks for the token first, and passes the accessibility checks", async (browser) => {
    const { page, close } = await open(browser, "view=keys&key=settings/banner");
    await page.getByLabel("Token").fill(TOKEN);
    assert.equal(await page.getByText("onerror").count(), 0);
    await page.keyboard.press("Enter");
    await page.getByRole("heading", { name: "History" }).waitFor();
    await assertAccessible(page);
    await close(/status of 403/);
  });

  test("is unreadable for a page on another origin, even with the token", async (browser) => {
    const { origin } = await (served ??= serve());
    await using other = await RaftMonitor.open({ listen: "127.0.0.1:0" });
    const { page, close } = await openLink(browser, `http://${other.address}/livez`);
    const outcomes = await page.evaluate(`Promise.allSettled([
      { headers: { authorization: "Bearer ${TOKEN}" } },
      { mode: "no-cors", credentials: "include" },
    ].map((options) => fetch("${origin}/live/key?key=settings/banner", options)))
      .then((all) => all.map(({ status }) => status))`);
    assert.deepEqual(outcomes, ["rejected", "rejected"]);
    await close(/live\/key|Failed to load/);
  });
});
