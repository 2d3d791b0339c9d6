import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DISTRUSTED_GRACE_MS, TLS_RELOAD_MS } from "../../../src/base/limits.ts";
import type {
  ByteStream,
  ByteStreamHandler,
  Clock,
  PeerCertificate,
} from "../../../src/base/runtime/runtime.ts";
import { onDistrust, TrustedConnections } from "../../../src/wire/security/trusted_connections.ts";

/** Records what happens to the connections of the peers in `distrusted`. */
function setUp() {
  const events: string[] = [];
  const distrusted = new Set<string>();
  const timers = new Set<{ callback: () => void; delayMs: number }>();
  const clock = {
    setTimer: (callback: () => void, delayMs: number) => {
      const timer = { callback, delayMs };
      timers.add(timer);
      return timer;
    },
    clearTimer: (timer: never) => void timers.delete(timer),
  } as unknown as Clock;
  const connections = new TrustedConnections({
    clock,
    distrustReason: ({ commonName }) => distrusted.has(commonName) ? "has been revoked" : null,
    reload: () => Promise.resolve(events.push("reload")),
  });
  const open = (commonName: string) => {
    let handler!: ByteStreamHandler;
    const stream = connections.track({
      certificate: { commonName } as PeerCertificate,
      start: (given) => void (handler = given),
      destroy: () => void events.push(`destroy ${commonName}`),
    } as ByteStream);
    stream.start({ data: () => events.push(`data ${commonName}`), closed: () => {} });
    return { stream, handler };
  };
  const fire = (delayMs: number): void => {
    for (const timer of [...timers]) {
      if (timer.delayMs === delayMs && timers.delete(timer)) timer.callback();
    }
  };
  return { events, distrusted, timers, connections, open, fire };
}

describe("TrustedConnections", () => {
  it("closes a dismissed connection that is still open after the grace period", () => {
    const { events, distrusted, connections, open, fire } = setUp();
    open("kept");
    onDistrust(open("slow").stream, () => events.push("dismiss slow"));
    distrusted.add("slow");
    connections.recheckAll();
    connections.recheckAll();
    assert.deepEqual(events, ["dismiss slow"]);
    fire(DISTRUSTED_GRACE_MS);
    assert.deepEqual(events, ["dismiss slow", "destroy slow"]);
    assert.ok(TLS_RELOAD_MS + DISTRUSTED_GRACE_MS < 10_000);
  });

  it("closes a new connection without delivering data if its peer is no longer trusted", () => {
    const { events, distrusted, connections, open } = setUp();
    distrusted.add("late");
    connections.recheckAll();
    for (const name of ["late", "kept"]) open(name).handler.data(Uint8Array.of(1));
    assert.deepEqual(events, ["destroy late", "data kept"]);
  });

  it("reloads the files only while a connection is open", () => {
    const { events, timers, open, fire } = setUp();
    const [first, second] = [open("a"), open("b")];
    fire(TLS_RELOAD_MS);
    first.handler.closed(null);
    fire(TLS_RELOAD_MS);
    second.handler.closed(null);
    assert.deepEqual([events, timers.size], [["reload", "reload"], 0]);
  });
});
