/**
 * Tests the reservations on virtual time, without a cluster.
 *
 * Usage: node --test reservations/machine_test.ts (or deno test -A, or bun test)
 */
import assert from "node:assert/strict";
import { it } from "node:test";
import { HandlerError } from "raft";
import { testStateMachine } from "raft/testing";
import reservations from "./machine.ts";

const email = "ann@example.com";

it("frees a held seat after 30 seconds, even across a restart", async () => {
  const test = testStateMachine(reservations);
  const { token } = await test.client.hold({ seat: "A1" });
  await test.restart();
  await test.advance(29_999);
  await assert.rejects(test.client.hold({ seat: "A1" }), HandlerError);
  await test.advance(1);
  await test.client.hold({ seat: "A1" });
  await assert.rejects(test.client.confirm({ seat: "A1", token, email }), HandlerError);
});

it("keeps a confirmed seat, and retries its mail with the same id", async () => {
  const ids: string[] = [];
  const test = testStateMachine(reservations, {
    effects: {
      mail: (_ticket, { id }) => {
        if (ids.push(id) === 1) throw new Error("The mail service is down");
      },
    },
  });
  const { token } = await test.client.hold({ seat: "A1" });
  await test.client.confirm({ seat: "A1", token, email });
  await test.advance(60_000);
  assert.equal((await test.client.seats())["A1"], "mailed");
  assert.deepEqual(ids, [ids[0], ids[0]]);
});
