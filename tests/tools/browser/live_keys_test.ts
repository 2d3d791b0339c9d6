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
import { eventually } from "../../e2e/kit/eventually.ts";
import { sliceOf } from "../../kit/slice.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, type OpenedPage, openLink } from "./kit/browser.ts";
import { SCREENS, screenshot } from "./kit/screens.ts";

const TOKEN = "a-token-of-many-characters";
const MARKUP = `<img src=x onerror="document.title='run'"><script>document.title='run'<\\script>`;

const DATE_AND_TIME = /\d\d\/\d\d\/\d{4}, \d\d:\d\d:\d\d/;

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
  readonly store: KeyValueClient;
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
    store,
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
      await page.getByText(DATE_AND_TIME).waitFor();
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

  test("rejects a token that does not fit into a header, and stays live", async (browser) => {
    const { page, close } = await open(browser, "");
    const rejection = page.getByText("This token was rejected");
    for (const token of ["пароль", `“${TOKEN}”`, "x".repeat(100_000)]) {
      await page.getByLabel("Token").fill(token);
      await page.keyboard.press("Enter");
      await rejection.waitFor();
      await page.reload();
      await rejection.waitFor();
      await page.getByRole("heading", { name: "Healthy" }).waitFor();
    }
    await page.getByRole("link", { name: "Keys", exact: true }).click();
    await page.getByText("Keys, locks and jobs").waitFor();
    await rejection.waitFor();
    await page.getByLabel("Token").fill(TOKEN);
    await page.getByRole("button", { name: "Unlock" }).press("Enter");
    await page.getByRole("link", { name: "orders/" }).waitFor();
    assert.equal(await page.locator("main:focus").count(), 1);
    await close(/status of 403/);
  });

  test("accepts a token with any characters, from the form and from a link", async (browser) => {
    const token = "a+b/c= пароль é 100% sure";
    // Without a node, an authorized request fails only because no keys can be read.
    await using monitor = await RaftMonitor.open({ listen: "127.0.0.1:0", token });
    const link = `http://${monitor.address}/#view=keys`;
    const { page, close } = await openLink(browser, link);
    const authorized = page.getByText("Cannot read the keys");
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
    await authorized.waitFor();
    await page.goto(`${link}&token=wrong`);
    await page.getByText("This token was rejected").waitFor();
    await page.goto(`${link}&token=${token}`);
    await authorized.waitFor();
    await close(/status of (403|503)/);
  });

  test("returns to the same position in a list after Back", async (browser) => {
    const { page, close } = await open(browser, `token=${TOKEN}&view=keys&prefix=orders/`);
    const link = page.getByRole("link", { name: "000080" });
    await link.scrollIntoViewIfNeeded();
    const position = await page.evaluate<number>("scrollY");
    assert.ok(position > 0);
    await link.click();
    await page.getByRole("heading", { name: "orders/000080" }).waitFor();
    await page.goBack();
    await link.waitFor();
    assert.equal(await page.evaluate("scrollY"), position);
    await page.getByRole("link", { name: "Next page" }).click();
    await page.getByRole("link", { name: "000100" }).waitFor();
    assert.equal(await page.evaluate("scrollY"), 0);
    await close();
  });

  test("leads from the expired link of a long key to the key's list", async (browser) => {
    const { page, close } = await open(browser, `token=${TOKEN}&view=keys&prefix=hostile/`);
    const long = page.getByRole("link", { name: "xxxx" }).first();
    // A restarted node knows no digest.
    const expired = (await long.getAttribute("href"))!.replace(/[0-9a-f]{64}$/, "0".repeat(64));
    await page.goto(new URL(expired, page.url()).href);
    await page.getByRole("alert").getByText("has expired").waitFor();
    await page.getByRole("link", { name: "Open the list" }).click();
    await long.waitFor();
    await close(/status of 400/);
  });

  test("shows expiry as a clock time, which stays true while the view is open", async (browser) => {
    const { store } = await (served ??= serve());
    const lock = await acquireLock(store, "zone/leased", { ttlMs: 600_000 });
    const { page, close } = await open(browser, `token=${TOKEN}&view=locks&prefix=zone/leased`);
    assert.match(await page.locator(".queue").innerText(), DATE_AND_TIME);
    await page.getByRole("link", { name: "zone/leased" }).click();
    await page.locator(".level a").click();
    const facts = await page.locator(".facts").innerText();
    assert.match(facts, DATE_AND_TIME);
    assert.doesNotMatch(facts, /\d min/);
    await close();
    await lock.release();
  });

  test("shows the limit of a semaphore", async (browser) => {
    const { store } = await (served ??= serve());
    const lock = await acquireLock(store, "zone/pool", { limit: 3, ttlMs: 600_000 });
    const { page, close } = await open(browser, `token=${TOKEN}&view=locks&prefix=zone/`);
    await page.getByRole("row", { name: "zone/pool" }).getByText("semaphore, limit 3").waitFor();
    assert.equal(await page.getByText("semaphore").count(), 1);
    await close();
    await lock.release();
  });

  test("marks escaped bytes, and keeps the joiners of a word", async (browser) => {
    const { store } = await (served ??= serve());
    const word = "می\u200cخواهم";
    for (const value of ["\\x00", "\0"]) await store.put(`zone/${word}`, value);
    const { page, close } = await open(browser, `token=${TOKEN}&view=keys&key=zone/${word}`);
    assert.equal(await page.locator("h2.name").textContent(), `zone/${word}`);
    const [byte, text] = await page.locator(".history td").allInnerTexts();
    assert.match(byte!, /^\\x00\s+Bytes that are not text/);
    assert.doesNotMatch(text!, /Bytes/);
    await page.getByRole("link", { name: "Overview" }).click();
    await page.getByRole("region", { name: "Changed keys" }).getByText("\\x00 (escaped)").waitFor();
    await close();
  });

  test("reads again on Find, and keeps the focus, the input and the position", async (browser) => {
    const { store } = await (served ??= serve());
    const { page, close } = await open(browser, `token=${TOKEN}&view=keys`);
    const link = (name: string) => page.getByRole("link", { name, exact: true });
    const search = page.getByRole("searchbox");
    await search.fill("zone/new/");
    await page.keyboard.press("Enter");
    await page.getByText("No key matches").waitFor();
    await store.put("zone/new/a", "1");
    await page.keyboard.press("Enter");
    await link("a").waitFor();

    await search.fill("orders/");
    await page.keyboard.press("Enter");
    await link("Next page").press("Enter");
    await link("000100").waitFor();
    await page.keyboard.press("Enter");
    await link("000200").waitFor();
    await search.fill("unfinished");
    await link("Overview").click();
    await page.getByRole("region", { name: "Members" }).waitFor();
    await link("Keys").click();
    await link("000200").waitFor();
    assert.equal(await search.inputValue(), "unfinished");

    // The request must still be running at the second click.
    const { promise: clicked, resolve } = Promise.withResolvers<void>();
    await page.route("**/live/keys?*", (route) => clicked.then(() => route.continue()));
    await page.getByRole("button", { name: "Refresh" }).dblclick({ delay: 50 });
    await page.getByText("Loading…").waitFor();
    resolve();
    await page.getByText("Read at").waitFor();
    await close();
  });

  test("shows a key in the same way in every view", async (browser) => {
    const { store } = await (served ??= serve());
    const prefix = new TextEncoder().encode("zone/same/");
    for (const name of ["inv\u202egnp.exe", "❤️ 👩‍💻"]) {
      await store.put(`zone/same/${name}`, "a\u202eb");
    }
    await store.put(Uint8Array.of(...prefix, 0xff), Uint8Array.of(0xff));
    const expected = ["inv\\xe2\\x80\\xaegnp.exe", "❤️ 👩‍💻", "\\xff"];
    const { page, close } = await open(browser, `token=${TOKEN}`);
    const changes = page.getByRole("region", { name: "Changed keys" });
    for (const name of expected) {
      await changes.getByText(`zone/same/${name}`, { exact: true }).waitFor();
    }
    assert.doesNotMatch(await changes.innerText(), /\u202e|base64/);
    await changes.scrollIntoViewIfNeeded();
    await check(page, "changes");
    await page.goto(`${page.url().split("#")[0]}#view=keys&prefix=zone/same/`);
    await page.locator(".level a").first().waitFor();
    assert.deepEqual(await page.locator(".level a").allInnerTexts(), expected);
    await close();
  });

  test("lists the holder and the waiters of a lock in order", async (browser) => {
    const { store } = await (served ??= serve());
    const since = "2020-02-03T12:00:00Z";
    const acquire = (pid: number) =>
      acquireLock(store, "zone/queue", {
        value: JSON.stringify({ host: MARKUP, pid, since }),
        ttlMs: 600_000,
      });
    const locks = [];
    for (const pid of [30, 10, 20]) {
      locks.push(acquire(pid));
      await eventually({
        what: "a place in the queue",
        look: async () => (await store.list("zone/queue/")).items.length === locks.length || null,
      });
    }
    const { page, close } = await open(browser, `token=${TOKEN}&view=locks&prefix=zone/`);
    const clients = page.getByRole("row", { name: "zone/queue" }).getByRole("listitem");
    await clients.first().waitFor();
    const texts = await clients.allInnerTexts();
    assert.deepEqual(texts.map((text) => text.split("\n")[0]), [
      `Held by process 30 on ${MARKUP}`,
      `Waiting: process 10 on ${MARKUP}`,
      `Waiting: process 20 on ${MARKUP}`,
    ]);
    for (const text of texts) assert.match(text, /requested \d Feb \d\d:\d\d:00, token \d+/);
    await check(page, "lock_queue");
    await close();
    for (const lock of locks) await (await lock).release();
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
