/**
 * A state machine for `raft start`: account balances that never go below zero, even if clients
 * transfer money concurrently through different nodes. It needs `npm install zod`.
 *
 * Usage: raft start --id 1 --bootstrap --state-machine accounts.ts
 *
 * Then, in another terminal:
 *
 *   raft propose '{"deposit": {"to": "ann", "amount": 10}}'
 *   raft propose '{"transfer": {"from": "ann", "to": "bob", "amount": 3}}'
 *   raft query '{"balance": "bob"}'    # prints {"result":3}
 */
import { defineStateMachine } from "raft";
import { z } from "zod";

const deposit = z.object({ to: z.string(), amount: z.int().min(0) });
const transfer = deposit.extend({ from: z.string() });

/** Returns the new balance. An exception discards all changes of the current command. */
function add(balances: Map<string, number>, name: string, amount: number): number {
  const balance = (balances.get(name) ?? 0) + amount;
  if (balance < 0) throw new Error(`${name} has insufficient funds`);
  balances.set(name, balance);
  return balance;
}

export default defineStateMachine(new Map<string, number>())
  .command("deposit", deposit, (balances, { to, amount }) => add(balances, to, amount))
  .command("transfer", transfer, (balances, { from, to, amount }) => {
    add(balances, from, -amount);
    add(balances, to, amount);
  })
  .query("balance", z.string(), (balances, name) => balances.get(name) ?? 0);
