import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AbortWatch } from "../../src/client/pending/abort_watch.ts";
import { KeyValueClient } from "../../src/client/key_value/key_value_client.ts";
import { Session, type SessionHost } from "../../src/client/session.ts";
import {
  AbortedError,
  InvalidRequestError,
  OverloadedError,
  SessionExpiredError,
  ShutdownError,
  UnknownOutcomeError,
} from "../../src/base/errors.ts";
import { SESSION_RESULTS_MAX } from "../../src/base/limits.ts";
import { readSessionCommandId, SessionControl } from "../../src/wire/messages/command_id.ts";
import { openWatch } from "../../src/client/watch_opener.ts";
import { CountingWorld, disturb, PEERS } from "./counting_world.ts";
import { rejectionOf } from "../kit/rejection_of.ts";
import { drainMicrotasks } from "../kit/microtask_drain.ts";

type Send = SessionHost["propose"];
type Outcome = Awaited<ReturnType<Send>>;

/** A fake client. The test settles its requests and fires its timers manually. */
class FakeClient implements SessionHost {
  readonly sent: {
    readonly sequence: number;
    readonly lowestUnanswered: number;
    readonly command: number;
    readonly resolve: () => void;
    readonly reject: (error: Error) => void;
  }[] = [];
  readonly timers = new Set<() => void>();
  readonly aborts = new AbortWatch();
  readonly timeoutMs = 5_000;
  hasEnded = false;
  nowMs = 0;
  readonly clock = {
    nowMs: () => this.nowMs,
    wallMs: () => 0,
    defer: () => {},
    setTimer: (callback: () => void) => {
      this.timers.add(callback);
      return callback;
    },
    clearTimer: (timer: unknown) => void this.timers.delete(timer as () => void),
  };

  [openWatch](): never {
    assert.fail("nobody watches");
  }

  propose: Send = (command, options = {}) => {
    const { promise, resolve, reject } = promiseWithResolvers<Outcome>();
    const commandId = options.commandId!.slice();
    const { session, sequence, lowestUnanswered } = readSessionCommandId(commandId)!;
    assert.equal(session, 7);
    const outcome = { index: 1, term: 1, duplicate: false, result: new Uint8Array(0), commandId };
    this.sent.push({
      sequence,
      lowestUnanswered,
      command: command[0]!,
      resolve: () => resolve(outcome),
      reject,
    });
    return promise;
  };

  query = (): never => {
    throw new Error("no query is expected");
  };

  ended = (): void => {
    this.hasEnded = true;
  };

  /** Fires the only pending timer. */
  fire(): void {
    const [timer] = this.timers;
    assert.equal(this.timers.size, 1);
    this.timers.delete(timer!);
    timer!();
  }
}

function promiseWithResolvers<T>(): {
  promise: Promise<T>;
  resolve: (value: T) => void;
  reject: (error: Error) => void;
} {
  let resolve: (value: T) => void = () => {};
  let reject: (error: Error) => void = () => {};
  const promise = new Promise<T>((resolved, rejected) => {
    resolve = resolved;
    reject = rejected;
  });
  return { promise, resolve, reject };
}

function open(): { client: FakeClient; session: Session } {
  const client = new FakeClient();
  return { client, session: new Session(client, { number: 7, sessionTimeoutMs: 3_000 }) };
}

describe("session", () => {
  it("numbers commands and sends the lowest pending sequence number", async () => {
    const { client, session } = open();
    const one = session.propose(Uint8Array.of(1));
    const two = session.propose(Uint8Array.of(2));
    client.sent[1]!.resolve();
    await two;
    void session.propose(Uint8Array.of(3));
    client.sent[0]!.resolve();
    await one;
    const four = session.propose(Uint8Array.of(4));
    const numbers = client.sent.map((sent) => [sent.sequence, sent.lowestUnanswered]);
    assert.deepEqual(numbers, [[1, 1], [2, 1], [3, 1], [4, 3]]);
    client.sent[3]!.reject(new UnknownOutcomeError("given up"));
    await assert.rejects(four, UnknownOutcomeError);
    client.sent[2]!.resolve();
    await drainMicrotasks();
    void session.propose(Uint8Array.of(5));
    assert.equal(client.sent[4]!.lowestUnanswered, 5, "an abandoned command no longer counts");
  });

  it("rejects a caller-supplied command id", async () => {
    const { session } = open();
    const options = { commandId: new Uint8Array(16) };
    await assert.rejects(session.propose(Uint8Array.of(1), options), InvalidRequestError);
  });

  it("queues commands beyond the number of results that the cluster caches per session, and sends them in order as earlier ones complete", async () => {
    const { client, session } = open();
    const propose = (byte: number, options = {}) => session.propose(Uint8Array.of(byte), options);
    for (let i = 0; i < SESSION_RESULTS_MAX; i += 1) void propose(0);
    const abort = new AbortController();
    const unwanted = propose(1, { signal: abort.signal });
    const [, , late] = [propose(2), propose(3), propose(4)];
    abort.abort();
    await assert.rejects(unwanted, AbortedError);
    assert.equal(client.sent.length, SESSION_RESULTS_MAX);
    client.sent[0]!.resolve();
    client.sent[1]!.resolve();
    await drainMicrotasks();
    void propose(5).catch(() => {});
    const waited = client.sent.slice(SESSION_RESULTS_MAX);
    assert.deepEqual(waited.map(({ command, sequence }) => [command, sequence]), [
      [2, SESSION_RESULTS_MAX + 1],
      [3, SESSION_RESULTS_MAX + 2],
    ]);
    client.nowMs = 5_000;
    client.sent[2]!.resolve();
    await assert.rejects(late!, OverloadedError);
    void propose(6);
    const last = propose(7);
    session.stop();
    await assert.rejects(last, ShutdownError);
  });

  it("times out a command that is still queued", async () => {
    const { client, session } = open();
    for (let i = 0; i < SESSION_RESULTS_MAX; i += 1) {
      void session.propose(Uint8Array.of(0), { timeoutMs: 60_000 });
    }
    const late = session.propose(Uint8Array.of(1), { timeoutMs: 100 });
    client.nowMs = 100;
    [...client.timers].at(-1)!();
    await assert.rejects(late, OverloadedError);
    assert.equal(client.sent.length, SESSION_RESULTS_MAX);
  });

  it("sends keep-alives while idle and detects that it has expired", async () => {
    const { client, session } = open();
    client.fire();
    assert.equal(client.sent.length, 0, "no keep-alive right after opening");
    client.fire();
    const [keepAlive] = client.sent;
    assert.deepEqual([keepAlive!.sequence, keepAlive!.command], [0, SessionControl.keepAlive]);
    keepAlive!.reject(new SessionExpiredError("gone", "no"));
    await drainMicrotasks();
    assert.ok(session.isExpired && client.hasEnded);
    assert.equal(client.timers.size, 0);
    await assert.rejects(session.propose(Uint8Array.of(1)), SessionExpiredError);
    assert.equal(client.sent.length, 1);
  });

  it("close notifies the cluster and rejects later commands", async () => {
    const { client, session } = open();
    const closed = session.close();
    assert.deepEqual([client.sent[0]!.sequence, client.sent[0]!.command], [
      0,
      SessionControl.close,
    ]);
    client.sent[0]!.reject(new UnknownOutcomeError("nobody there"));
    await closed;
    await session.close();
    assert.equal(client.sent.length, 1);
    await assert.rejects(session.propose(Uint8Array.of(1)), ShutdownError);
  });
});

describe("a session with a cluster whose leaders fail", () => {
  it("applies each command once despite faults", async () => {
    const run = new CountingWorld(3);
    await run.settle(Promise.all(PEERS.map(({ id }) => run.boot(id))));
    await run.run(3_000);
    const session = await run.settle(run.client.openSession({ sessionTimeoutMs: 60_000 }));
    const inSession = new KeyValueClient(session);
    run.keyValue = Object.assign(Object.create(inSession), {
      increment: (key: string) => inSession.increment(key, { timeoutMs: 60_000 }),
    });
    const workers = Array.from({ length: 4 }, () => run.count());
    await run.run(500);
    await disturb(run);
    await run.run(3_000);
    run.isOver = true;
    await run.settle(Promise.all(workers));
    // Every command received a response, so the sum must be exact.
    assert.deepEqual([run.tally.unknown, run.tally.refused], [0, 0]);
    const { value } = await run.settle(inSession.get("n"));
    assert.equal(Number(new TextDecoder().decode(value)), run.tally.applied);
    assert.ok(run.tally.applied > 150, `${run.tally.applied} were applied`);
    await run.settle(session.close());
    run.client.close();
  });

  it("rejects an impossible command id as invalid, not as expired", async () => {
    const run = new CountingWorld(5);
    await run.settle(Promise.all(PEERS.map(({ id }) => run.boot(id))));
    const commandId = new Uint8Array(16).fill(0xff);
    const proposed = run.client.propose(new Uint8Array(0), { commandId, timeoutMs: 20_000 });
    await assert.rejects(run.settle(proposed), InvalidRequestError);
    run.client.close();
  });

  it("is kept alive past its timeout, but expires if the client is cut off", async () => {
    const run = new CountingWorld(4);
    await run.settle(Promise.all(PEERS.map(({ id }) => run.boot(id))));
    await run.run(3_000);
    const session = await run.settle(run.client.openSession({ sessionTimeoutMs: 2_000 }));
    await run.run(20_000);
    await run.settle(session.propose(new Uint8Array(0)));
    // The partition blocks the client's keep-alives while log time advances.
    const names = PEERS.map(({ id }) => `n${id}`);
    run.world.network.cut({ from: ["client"], to: names });
    await run.run(5_000);
    run.world.network.mendAll();
    const late = session.propose(new Uint8Array(0), { timeoutMs: 20_000 });
    const error = await rejectionOf(run.settle(late), SessionExpiredError);
    assert.equal(error.applied, "no");
    assert.ok(session.isExpired);
    run.client.close();
  });
});
