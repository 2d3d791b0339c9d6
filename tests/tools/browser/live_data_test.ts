/** Opens the SQL view and the state view of real clusters. */
import assert from "node:assert/strict";
import type { Browser, Locator, Page } from "playwright-core";
import { z } from "zod";
import { defineStateMachine, KeyValueClient } from "../../../mod.ts";
import { SQL_RULE_PREFIX } from "../../../src/client/key_value/sql_rule.ts";
import type { LiveRows } from "../../../src/wire/pages/live_data.ts";
import { ONLY_QUERIES } from "../../../src/server/pages/page_advice.ts";
import { sqlFetch, sqlStore } from "../../../src/server/sql/mod.ts";
import { eventually, TEST_TIMEOUT_MS } from "../../e2e/kit/eventually.ts";
import { assertAccessible } from "./kit/accessibility.ts";
import { describeInBrowser, type OpenedPage, openLink } from "./kit/browser.ts";
import { PageCluster, TOKEN } from "./kit/page_cluster.ts";
import { screenshot, screenshotThemes } from "./kit/screens.ts";

const MARKUP = "<img src=x onerror=alert(1)>";
const ODD_NAME = `z"'; ${MARKUP}`;
const QUOTED_NAME = `"${ODD_NAME.replace('"', '""')}"`;
const NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)";
/** SQLite describes this query as read-only, so only the rights of the caller stop it. */
const WRITING_QUERY = "SELECT * FROM pragma_optimize(0x10002)";
const SCHEMA = `
  CREATE TABLE orders(id INTEGER PRIMARY KEY, customer TEXT NOT NULL, total REAL DEFAULT 0, note);
  CREATE UNIQUE INDEX by_customer ON orders(customer, total + 1);
  ${NUMBERS} INSERT INTO orders SELECT i, 'customer ' || i, i * 1.5, NULL FROM n LIMIT 150;
  CREATE VIEW stale AS SELECT * FROM missing;
  CREATE VIEW totals AS SELECT count(*) AS n FROM orders;
  CREATE TABLE ${QUOTED_NAME}(k PRIMARY KEY, "${MARKUP}", b, t) WITHOUT ROWID;
  INSERT INTO ${QUOTED_NAME} VALUES (9223372036854775807, '${MARKUP}', x'00ff', char(97, 0, 8238))`;

const WITH_TOKEN = { "raft-token": TOKEN };
const SQL_PATHS = ["sql/tables", "sql/rows?sql=SELECT 1", "sql/restore", "sql/statements"];
const TYPED_PATHS = ["state", "work"];

const shop = defineStateMachine({ notes: new Map<string, string>() })
  .effect("mail", z.string(), () => Promise.reject(new Error("HTTP 502")))
  .command("expire", z.string(), (_, text) => {
    throw new Error(text);
  })
  .command("add", z.string(), ({ notes }, text, { schedule, effects }) => {
    notes.set("first", `${text}\u202e`);
    schedule.expire(text, { afterMs: 0 });
    schedule.expire("later", { key: "hold/7", afterMs: 3_600_000 });
    effects.mail("ann@example.com");
  })
  .command("hold", z.number(), (_, count, { schedule }) => {
    for (let at = 0; at < count; at += 1) {
      schedule.expire("later", { key: `many/${at}`, afterMs: 7_200_000 });
    }
  })
  .command("release", z.number(), (_, count, { cancel }) => {
    for (let at = 0; at < count; at += 1) cancel(`many/${at}`);
  })
  .command("grow", z.number(), ({ notes }, count) => {
    for (let at = 0; at < count; at += 1) notes.set(`note ${at}`, "text");
  });

async function runScript({ nodes }: PageCluster, sql: string): Promise<void> {
  const body = JSON.stringify({ baton: null, requests: [{ type: "sequence", sql }] });
  const response = await sqlFetch(nodes[0]!)("http://raft/v2/pipeline", { method: "POST", body });
  assert.equal((await response.json()).results[0].type, "ok");
}

async function get(
  origin: string,
  path: string,
  headers: Record<string, string> = WITH_TOKEN,
): Promise<LiveRows & { code?: string; message?: string }> {
  return await (await fetch(`${origin}/live/${path}`, { headers })).json();
}

async function codes(origin: string, paths: string[], headers = {}): Promise<string> {
  const documents = await Promise.all(paths.map((path) => get(origin, path, headers)));
  return documents.map(({ code = "ok" }) => code).join(" ");
}

function rowsPath(sql: string): string {
  return `sql/rows?${new URLSearchParams({ sql })}`;
}

function open(browser: Browser, origin: string, fragment: string): Promise<OpenedPage> {
  return openLink(browser, `${origin}/#${fragment}`, { reducedMotion: "reduce" });
}

function panel(page: Page, name: string): Locator {
  return page.getByRole("region", { name, exact: true });
}

async function refreshUntil(region: Locator, text: string | RegExp): Promise<void> {
  // A view has only one such button. With more, the click would fail.
  const refresh = region.page().getByRole("button", { name: "Refresh" });
  await eventually({
    what: `the text ${text}`,
    look: async () => {
      await refresh.click();
      await region.getByText("Loading…").waitFor({ state: "detached" });
      return await region.getByText(text).count() > 0 || null;
    },
  });
}

/** Opens the second page of the table `orders`, and delays its response. */
async function assertKeepsGridWhileLoading(page: Page): Promise<void> {
  const { promise: checked, resolve } = Promise.withResolvers<void>();
  await page.route(/skip=100/, (route) => checked.then(() => route.continue()), { times: 1 });
  const rows = panel(page, "Rows of orders");
  const next = rows.getByRole("button", { name: "Next page" });
  await next.scrollIntoViewIfNeeded();
  const box = await next.boundingBox();
  await next.click();
  await rows.getByText("Loading…").waitFor();
  assert.match(await rows.innerText(), /customer 100[^]*Rows 1 to 100/);
  assert.deepEqual(await next.boundingBox(), box);
  resolve();
}

async function assertNeedsTokenAndOption({ origins }: PageCluster, paths: string[]): Promise<void> {
  const refused = paths.map(() => "unauthorized").join(" ");
  assert.equal(await codes(origins[0]!, paths), refused);
  assert.equal(await codes(origins[2]!, paths, WITH_TOKEN), refused);
  assert.equal(
    await codes(origins[0]!, paths, { ...WITH_TOKEN, "sec-fetch-site": "cross-site" }),
    refused,
  );
}

describeInBrowser("the SQL view", (test) => {
  test("shows tables as text, cancels a query, and survives a failover", async (browser) => {
    // Neither the endless query nor the open transaction may expire on a slow machine.
    const limits = { statementTimeoutMs: TEST_TIMEOUT_MS, idleTimeoutMs: TEST_TIMEOUT_MS };
    await using cluster = await PageCluster.start(() => sqlStore(limits), { hasBackups: true });
    await runScript(cluster, SCHEMA);
    const { page, close } = await open(browser, cluster.origins[0]!, `token=${TOKEN}`);
    const follow = (name: string) => page.getByRole("link", { name, exact: true }).click();
    await follow("SQL");
    await panel(page, "Columns").getByText("DEFAULT 0").waitFor();
    await panel(page, "Indexes").getByText("customer, (expression)").waitFor();
    await assertKeepsGridWhileLoading(page);
    await page.getByText("customer 150").waitFor();
    assert.equal(await panel(page, "Rows of orders").locator("tbody tr").count(), 50);
    assert.equal(await page.locator(":focus").innerText(), "Next page");
    await page.reload();
    await page.getByText("Rows 101 to 150").waitFor();
    await page.getByRole("button", { name: "Previous page" }).click();
    await page.getByText("Rows 1 to 100").waitFor();
    await page.goBack();
    await runScript(cluster, "UPDATE orders SET note = 'edited' WHERE id = 150");
    await refreshUntil(panel(page, "Rows of orders"), "edited");
    await page.getByLabel("Read-only query").fill("SELECT 'unfinished'");
    await follow("Overview");
    await panel(page, "Members").waitFor();
    await follow("SQL");
    await page.getByText("Rows 101 to 150").waitFor();
    assert.equal(await page.getByLabel("Read-only query").inputValue(), "SELECT 'unfinished'");

    const statements = panel(page, "Running statements");
    await page.getByLabel("Read-only query").fill(`${NUMBERS} SELECT count(*) FROM n`);
    await page.keyboard.press("Control+Enter");
    await refreshUntil(statements, /_raft_page/);
    await panel(page, "Result").getByRole("button", { name: "Cancel" }).click();
    await refreshUntil(statements, "No statement is running");
    await refreshUntil(panel(page, "Periods that a restore can reach"), /^\d{4}-.*Z$/);
    await runScript(cluster, "BEGIN IMMEDIATE");
    await refreshUntil(statements, /holds the write lock/);
    await statements.scrollIntoViewIfNeeded();
    await screenshot(page, "sql_scrolled");
    await screenshotThemes(page, "sql");

    await page.goto(`${cluster.origins[0]}/#view=sql&table=missing`);
    await page.getByText("The table in this link does not exist").waitFor();
    assert.equal(await page.getByRole("region", { name: "Rows of" }).count(), 0);
    await screenshot(page, "missing_table");
    await follow("stale");
    await panel(page, "Rows of stale").getByText(/no such table/).waitFor();
    await follow(ODD_NAME);
    const cells = panel(page, `Rows of ${ODD_NAME}`).locator("td");
    await cells.first().waitFor();
    assert.deepEqual(await cells.allInnerTexts(), [
      "9223372036854775807",
      MARKUP,
      "x'00FF'",
      "a\\x00\\xe2\\x80\\xae\nescaped",
    ]);
    assert.equal(await page.locator("main img").count(), 0);
    await assertAccessible(page);

    await cluster.nodes[1]!.stop({ handOver: false });
    await follow("totals");
    await refreshUntil(panel(page, "Rows of totals"), /^150$/);
    await close(/status of (400|503)/);
  });

  test("limits results and changes nothing, also without TLS", async () => {
    await using cluster = await PageCluster.start(sqlStore);
    await runScript(cluster, SCHEMA);
    await assertNeedsTokenAndOption(cluster, SQL_PATHS);
    const query = (sql: string) => get(cluster.origins[0]!, rowsPath(sql));
    for (
      const sql of [
        "DELETE FROM orders RETURNING id",
        "PRAGMA query_only = 0; DELETE FROM orders",
        "SELECT 1) DELETE FROM orders RETURNING (1",
        "PRAGMA optimize(0x10002)",
        "PRAGMA incremental_vacuum",
        "VACUUM",
        "PRAGMA user_version = 7",
        "BEGIN IMMEDIATE",
        "",
      ]
    ) assert.equal((await query(sql)).code, "invalid", sql);
    assert.equal((await query(WRITING_QUERY)).message, ONLY_QUERIES);
    assert.equal((await query("SELECT * FROM totals; -- all")).rows[0]![0]!.text, "150");
    assert.equal((await query(`${NUMBERS} SELECT i, i FROM n`)).rows.length, 100);
    assert.equal((await query("SELECT id FROM orders ORDER BY -id")).rows[0]![0]!.text, "150");
    assert.equal((await query("SELECT zeroblob(20000000)")).rows[0]![0]!.bytes, 20_000_000);
    assert.equal((await query("EXPLAIN QUERY PLAN SELECT * FROM orders")).rows.length, 1);
    assert.equal((await query("PRAGMA table_info(orders)")).rows.length, 4);
    assert.equal(await codes(cluster.origins[0]!, TYPED_PATHS, WITH_TOKEN), "no_store no_store");
  });

  test("applies TLS roles and access rules on every node", async (browser) => {
    await using cluster = await PageCluster.start(sqlStore, { usesTls: true });
    await runScript(cluster, SCHEMA);
    const expect = async (name: string | null, units: string[], expected: string) => {
      for (const at of [0, 1]) {
        const origin = await cluster.originAs(name, units, at);
        assert.equal(await codes(origin, SQL_PATHS, name ? {} : WITH_TOKEN), expected, `${name}`);
      }
    };
    // This cluster has no backups, so a permitted request for the periods gets `no_store`.
    const [all, reads, nothing] = [
      "ok ok no_store ok",
      "ok ok no_store denied",
      "denied denied denied denied",
    ];
    await expect(null, [], reads);
    await expect("ann", ["writer"], reads);
    await expect("bob", [], reads);
    const store = new KeyValueClient(cluster.nodes[0]!);
    await store.setAccess({
      revision: (await store.access()).revision,
      rules: [{ name: "ann", may: "write", prefix: "locks/" }, {
        name: "bob",
        may: "write",
        prefix: SQL_RULE_PREFIX,
      }],
    });
    await expect(null, [], nothing);
    await expect("ann", ["writer"], nothing);
    await expect("bob", [], reads);
    await expect("eve", ["operator"], all);
    const operator = await cluster.originAs("eve", ["operator"]);
    assert.equal((await get(operator, rowsPath(WRITING_QUERY), {})).message, ONLY_QUERIES);
    const { page, close } = await open(
      browser,
      await cluster.originAs("bob", ["reader"], 2),
      "view=sql",
    );
    await page.getByText("customer 100").waitFor();
    await panel(page, "Running statements").getByText(/operator certificate/).waitFor();
    await close(/status of (403|404)/);
  });
});

describeInBrowser("the state view", (test) => {
  test("shows the exceptions of a stuck cluster only to a viewer of data", async () => {
    const fail = (what: string) => (): never => {
      throw new Error(`secret ${what} ${"é".repeat(what === "apply" ? 5000 : 5)}`);
    };
    await using cluster = await PageCluster.start(() => ({
      apply: fail("apply"),
      query: fail("query"),
      takeSnapshot: fail("snapshot"),
      restoreSnapshot: fail("restore"),
    }));
    const read = async (at: number, path: string, token = TOKEN) => {
      const headers = { authorization: `Bearer ${token}` };
      return await (await fetch(`${cluster.origins[at]}/${path}`, { headers })).text();
    };
    const until = (at: number, path: string, text: RegExp) =>
      eventually({ what: `${text}`, look: async () => text.exec(await read(at, path)) });
    for (const node of cluster.nodes) await assert.rejects(node.triggerSnapshot(), /secret/);
    await assert.rejects(cluster.nodes[0]!.client.propose(Uint8Array.of(1)));
    for (const path of ["live", "events"]) {
      for (const text of [/secret snapshot/, /secret apply/]) await until(0, path, text);
      for (const event of [/"snapshot_failed"/, /"alarm"/]) await until(2, path, event);
    }
    for (const path of ["live", "events", "status", "health", "metrics", "readyz", "live/keys"]) {
      assert.doesNotMatch(await read(2, path) + await read(0, path, ""), /secret/, path);
    }
    assert.equal(JSON.parse(await read(2, "status")).alarms[0].stuck, true);
  });

  test("shows work and a small state as text, and survives a failover", async (browser) => {
    await using cluster = await PageCluster.start(() => shop.create());
    const client = shop.client(cluster.nodes[0]!);
    await client.add(MARKUP);
    await assertNeedsTokenAndOption(cluster, TYPED_PATHS);
    const { page, close } = await open(browser, cluster.origins[0]!, `token=${TOKEN}`);
    await page.getByRole("link", { name: "State" }).click();
    const [work, state] = [panel(page, "Timers and effects"), panel(page, "State")];
    await state.getByText(`${MARKUP}\\u202e`).waitFor();
    await refreshUntil(work, /^failed$/);
    await work.getByRole("row", { name: /mail effect/ }).waitFor();
    assert.equal(await page.locator("main img").count(), 0);
    for (const path of ["live", "status", "health", "metrics"]) {
      assert.doesNotMatch(
        await (await fetch(`${cluster.origins[1]}/${path}`)).text(),
        /onerror|HTTP 502/,
      );
    }
    await screenshotThemes(page, "state");
    await assertAccessible(page);

    await client.hold(250);
    await refreshUntil(work, "Rows 1 to 100");
    for (const rows of ["Rows 101 to 200", "Rows 201 to 253"]) {
      await work.getByRole("button", { name: "Next page" }).click();
      await work.getByText(rows).waitFor();
    }
    await client.release(250);
    await page.getByRole("button", { name: "Refresh" }).click();
    await work.getByText("hold/7").waitFor();
    assert.equal(await work.locator("tbody tr").count(), 3);

    await client.grow(20_000);
    await cluster.nodes[1]!.stop({ handOver: false });
    await refreshUntil(state, /too large/);
    await state.getByText("raft export").waitFor();
    await refreshUntil(work, "hold/7");
    await close(/status of 503/);
  });

  test("shows work only to operators if the cluster has TLS", async (browser) => {
    await using cluster = await PageCluster.start(() => shop.create(), { usesTls: true });
    const anonymous = await cluster.originAs(null);
    assert.equal(await codes(anonymous, TYPED_PATHS), "unauthorized unauthorized");
    assert.equal(await codes(anonymous, TYPED_PATHS, WITH_TOKEN), "ok denied");
    assert.equal(await codes(await cluster.originAs("eve", ["operator"]), TYPED_PATHS), "ok ok");
    const { page, close } = await open(
      browser,
      await cluster.originAs("ann", ["reader"]),
      "view=state",
    );
    await panel(page, "State").getByText("notes").waitFor();
    await panel(page, "Timers and effects").getByText(/operator certificate/).waitFor();
    await close(/status of 403/);
  });
});
