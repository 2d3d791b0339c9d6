/**
 * The typed state machine of the cells. The nodes load this file.
 *
 * @module
 */
import { defineStateMachine } from "raft";
import { z } from "zod";

interface Item {
  id: number;
  name: string;
  count: number;
}

const batch = z.object({ first: z.int(), count: z.int() });

export default defineStateMachine({ items: new Map<number, Item>(), firedCount: 0 })
  .command("load", batch, ({ items }, { first, count }) => {
    for (let id = first; id < first + count; id += 1) {
      items.set(id, { id, name: `the item with the number ${id}`, count: 0 });
    }
  })
  .command("increment", z.int(), ({ items }, id) => items.get(id)!.count += 1)
  .command("fire", z.int(), (state) => void (state.firedCount += 1))
  .command("plan", batch.extend({ afterMs: z.int() }), (_, input, { schedule }) => {
    const { first, count, afterMs } = input;
    for (let id = first; id < first + count; id += 1) schedule.fire(id, { afterMs });
  })
  .query("item", z.int(), ({ items }, id) => items.get(id))
  .query("total", ({ items }) => [...items.values()].reduce((sum, { count }) => sum + count, 0))
  .query("firedCount", ({ firedCount }) => firedCount);
