import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BrowserPages } from "../../../src/server/pages/browser_pages.ts";
import { cachedReader, PageGuard } from "../../../src/server/pages/page_guard.ts";
import type { LiveView } from "../../../src/wire/pages/live_view.ts";

const TOKEN = "a-token-of-many-characters";
const readToken = () => Promise.resolve(new TextEncoder().encode(TOKEN));

describe("BrowserPages", () => {
  it("includes error texts in /live only for a viewer who may read data", async () => {
    const view = { look: 1, errorTexts: ["secret"], changes: null } as unknown as LiveView;
    for (const [data, token] of [[true, TOKEN], [false, TOKEN], [true, ""]] as const) {
      const page = await new BrowserPages({
        guard: new PageGuard(readToken, { data }),
        clock: { wallMs: () => 0 } as never,
        loadHistory: () => ({ intervalMs: 1, samples: [] }),
        client: () => null,
        view: () => Promise.resolve(view),
      }).respond("/live", { authorization: `Bearer ${token}` });
      assert.equal(page!.body.includes("secret"), data && token === TOKEN);
    }
  });

  it("serializes each /live response only once per access level", async () => {
    let written = 0;
    const notes = { toJSON: () => [`written ${written += 1} times`] };
    let view = { look: 1, notes, events: [], changes: null } as unknown as LiveView;
    const pages = new BrowserPages({
      guard: new PageGuard(readToken),
      clock: { wallMs: () => 0 } as never,
      loadHistory: () => ({ intervalMs: 1, samples: [] }),
      client: () => null,
      view: () => Promise.resolve(view),
    });
    const look = async (authorization: string): Promise<LiveView> => {
      const answer = await pages.respond("/live", { authorization, query: "" });
      return JSON.parse(answer!.body);
    };
    const trusted = await look(`Bearer ${TOKEN}`);
    const stranger = await look("");
    assert.deepEqual([trusted.events, stranger.events, stranger.takesToken], [[], null, true]);
    assert.deepEqual(await look(`Bearer ${TOKEN}`), trusted);
    assert.deepEqual(await look("Bearer wrong"), stranger);
    assert.equal(written, 2);
    view = { ...view, look: 2 };
    assert.equal((await look("")).look, 2);
  });
});

describe("cachedReader", () => {
  it("returns the cached value until it expires, and then reads the value again", async () => {
    const clock = { atMs: 5, nowMs: () => clock.atMs };
    let reads = 0;
    const read = cachedReader(1_000, {
      clock,
      read: () => Promise.resolve(Uint8Array.of(++reads)),
    });
    assert.deepEqual([await read(), await read()], [Uint8Array.of(1), Uint8Array.of(1)]);
    clock.atMs += 1_000;
    assert.deepEqual(await read(), Uint8Array.of(2));
  });
});
