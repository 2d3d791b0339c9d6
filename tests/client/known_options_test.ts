/** What plain JavaScript gets wrong is told: refused where it does harm, else by one warning. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { campaign } from "../../src/client/recipes/election.ts";
import { acquireLock, lockPlaces, tryLock } from "../../src/client/recipes/lock.ts";
import { runOnce } from "../../src/client/recipes/once.ts";

const SENT = /was sent/;
const send = (): Promise<never> => Promise.reject(new Error("It was sent"));
const store = new KeyValueClient({ propose: send, query: send });

/** What the compiler would refuse. */
const js = (value: unknown): never => value as never;

describe("knownOptions", () => {
  it("refuses what a write would pass over to its harm", async () => {
    const step = { put: "a", value: "b" };
    const cases: [() => Promise<unknown>, RegExp][] = [
      [() => store.put("a", "b", js({ ttl: 5 })), /"ttl" in put.*never expire; want lifetime/],
      [() => store.put("a", "b", js({ lifetme: {} })), /never expire/],
      [() => store.put("a", "b", js({ ifUnchaged: null })), /want ifUnchanged or condition/],
      [() => store.put("a", "b", js({ ifUnchanged: undefined })), /ifUnchanged undefined/],
      [() => store.delete("a", js({ ifUnchanged: undefined })), /ifUnchanged undefined/],
      [() => store.delete("a", js({ dryRun: true })), /would really write/],
      [() => store.deletePrefix("a", js({ dryrun: true })), /want dryRun/],
      [() => store.increment("a", js({ by: 5 })), /want amount/],
      [() => store.transaction(js({ if: [], then: [step] })), /want compare/],
      [() => store.transaction(js({ then: [{ ...step, ttlMs: 5 }] })), /never expire/],
      [() => store.transaction(js({ compare: [{ key: "a", version: 1, op: ">" }] })), /want is/],
    ];
    for (const [call, message] of cases) await assert.rejects(call, message);
  });

  it("warns once of any other, and goes on", async () => {
    const { warn } = console;
    const warnings: string[] = [];
    console.warn = (text: string) => void warnings.push(text);
    try {
      await assert.rejects(store.getItem("a", js({ consistancy: "stale" })), SENT);
      await assert.rejects(store.list("a", js({ consistancy: "stale" })), SENT);
      const lifetime = { type: "ttl", ttlMs: 5_000 };
      await assert.rejects(store.put("a", "b", js({ ttlSeconds: 5, lifetime })), SENT);
      await assert.rejects(store.put("a", "b", js({ ttl: undefined })), SENT);
    } finally {
      console.warn = warn;
    }
    assert.equal(warnings.length, 2);
    assert.match(warnings[0]!, /"consistancy" .* did you mean consistency\?/);
    assert.match(warnings[1]!, /"ttlSeconds" of put is unknown and ignored/);
  });
});

describe("checkLockName", () => {
  it("refuses a lock without a name, and takes a number for one", async () => {
    for (const name of [js(undefined), js(null), js({ ttlMs: 5 })]) {
      const calls = [
        () => acquireLock(store, name),
        () => tryLock(store, name),
        () => lockPlaces(store, name),
        () => campaign(store, name, "me"),
        () => runOnce(store, name, { withinMs: 1 }, () => {}),
      ];
      for (const call of calls) await assert.rejects(call, /Cannot use the name/);
    }
    await assert.rejects(lockPlaces(store, js(42)), SENT);
  });
});
