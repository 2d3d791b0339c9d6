/**
 * A state machine for `raft start --state-machine` that stores a text for each row number.
 *
 * @module
 */
import { defineStateMachine } from "raft";
import { z } from "zod";

export default defineStateMachine({ rows: new Map<number, string>() })
  .command("put", z.object({ id: z.int(), text: z.string() }), ({ rows }, { id, text }) => {
    rows.set(id, text);
  })
  .command("deleteBelow", z.int(), ({ rows }, limit) => {
    for (const id of [...rows.keys()]) if (id < limit) rows.delete(id);
  })
  .query("get", z.int(), ({ rows }, id) => rows.get(id) ?? null);
