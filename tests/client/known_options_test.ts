/** A wrong option from plain JavaScript causes one warning, but the request is still sent. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { campaign } from "../../src/client/recipes/election.ts";
import { acquireLock, lockPlaces, tryLock } from "../../src/client/recipes/lock.ts";
import { runOnce } from "../../src/client/recipes/once.ts";
import { warningsOf } from "./warnings.ts";

const SENT = /was sent/;
let sent: Uint8Array = new Uint8Array(0);
function send(bytes: Uint8Array): Promise<never> {
  sent = bytes;
  return Promise.reject(new Error("It was sent"));
}
const store = new KeyValueClient({ propose: send, query: send });

/** Bypasses the type checker, like a caller in plain JavaScript. */
const js = (value: unknown): never => value as never;

/** Makes each call twice. Asserts that both are sent and that there is only one warning. */
async function assertWarnedOnce(cases: readonly [() => Promise<unknown>, RegExp][]): Promise<void> {
  for (const [call, message] of cases) {
    const warnings = await warningsOf(async () => {
      await assert.rejects(call, SENT);
      await assert.rejects(call, SENT);
    });
    assert.equal(warnings.length, 1, `${message}: ${warnings}`);
    assert.match(warnings[0]!, message);
  }
}

describe("knownOptions", () => {
  it("warns about an unknown option and explains the consequence of ignoring it", async () => {
    const step = { put: "a", value: "b" };
    await assertWarnedOnce([
      [() => store.getItem("a", js({ ttl: 5 })), /"ttl" of a key read/],
      [() => store.put("a", "b", js({ ttl: 5 })), /"ttl" of put.*never expires: expected lifetime/],
      [() => store.put("a", "b", js({ lifetme: {} })), /never expires/],
      [() => store.put("a", "b", js({ ifUnchaged: null })), /expected ifUnchanged or condition/],
      [() => store.delete("a", js({ dryRun: true })), /this is not a dry run/],
      [() => store.increment("a", js({ by: 5 })), /expected amount/],
      [() => store.transaction(js({ when: [], then: [step] })), /expected compare/],
      [() => store.transaction(js({ then: [{ ...step, ttlMs: 5 }] })), /never expires/],
      [
        () => store.transaction(js({ compare: [{ key: "a", version: 1, op: ">" }] })),
        /expected is/,
      ],
    ]);
  });

  it("rejects a step that would run without its limit, condition or second operation", async () => {
    const steps = [
      { put: "a", value: "b", ifAbsent: true },
      { if: [{ key: "a", exists: true }], then: [{ delete: "a" }] },
      { deletePrefix: "p/", limit: 1 },
      { put: "a", value: "b", revision: 9 },
      { put: "a", value: "b", revision: 0 },
      { put: "a", value: "b", exists: false },
      { put: "a", value: "b", ifUnchanged: null },
      { put: "a", value: "b", compare: [{ key: "a", exists: false }] },
      { delete: "a", value: "b" },
      { delete: "a", deletePrefix: "p/" },
      { get: "a", delete: "a" },
      { revision: 9, then: [{ delete: "a" }] },
    ];
    for (const step of steps) {
      const call = store.transaction(js({ else: [{ then: [step] }] }));
      await assert.rejects(call, { code: "invalid_request" }, JSON.stringify(step));
    }
    await assert.rejects(store.transaction(js({ delete: "a" })), { code: "invalid_request" });
    await warningsOf(async () => {
      const then = [{ deletePrefix: "p/", limit: 0, revision: undefined }, { get: "a", limit: 1 }];
      await assert.rejects(store.transaction(js({ then })), SENT);
    });
  });

  it("treats the option `ifUnchanged: undefined` as an unconditional write, and warns about it once", async () => {
    await assertWarnedOnce([
      [() => store.put("a", "b", js({ ifUnchanged: undefined })), /ifUnchanged is undefined/],
    ]);
    await assert.rejects(store.delete("a", js({ ifUnchanged: undefined })), SENT);
    const withUndefined = sent;
    await assert.rejects(store.delete("a"), SENT);
    assert.deepEqual(withUndefined, sent);
  });

  it("rejects a misspelled dryRun, which would delete keys", async () => {
    await warningsOf(() => assert.rejects(store.deletePrefix("a", js({ dryrun: false })), SENT));
    await assert.rejects(store.deletePrefix("a", js({ dryrun: true })), /use dryRun/);
    await assert.rejects(store.deletePrefix("a", js({ dry_run: true })), /use dryRun/);
  });

  it("warns once about any other unknown option and continues", async () => {
    const warnings = await warningsOf(async () => {
      await assert.rejects(store.getItem("a", js({ consistancy: "stale" })), SENT);
      await assert.rejects(store.list("a", js({ consistancy: "stale" })), SENT);
      const lifetime = { type: "ttl", ttlMs: 5_000 };
      await assert.rejects(store.put("a", "b", js({ ttlSeconds: 5, lifetime })), SENT);
      await assert.rejects(store.put("a", "b", js({ expires: undefined })), SENT);
    });
    assert.equal(warnings.length, 2);
    assert.match(warnings[0]!, /"consistancy" .* did you mean consistency\?/);
    assert.match(warnings[1]!, /"ttlSeconds" of put is unknown and ignored: expected one of/);
  });
});

describe("checkLockName", () => {
  it("warns about an invalid lock name, but accepts a number", async () => {
    await assertWarnedOnce([
      [
        () => acquireLock(store, js(undefined)),
        /has no valid name, so it shares the name "undefined"/,
      ],
      [() => tryLock(store, js(null)), /shares the name "null"/],
      [() => lockPlaces(store, js({ ttlMs: 5 })), /shares the name "\[object Object\]"/],
      [() => campaign(store, js(NaN), "me"), /shares the name "NaN"/],
      [() => runOnce(store, "", { withinMs: 1 }, () => {}), /shares the name ""/],
    ]);
    assert.deepEqual(await warningsOf(() => assert.rejects(lockPlaces(store, js(42)), SENT)), []);
  });
});
