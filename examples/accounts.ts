/**
 * A state machine for `raft start`: account balances that never go below zero, even if clients
 * transfer money concurrently through different nodes.
 *
 * Usage: raft start --id 1 --bootstrap --state-machine accounts.ts
 *
 * Then, in another terminal:
 *
 *   raft propose "0 ann 10"    # deposits 10; the account "0" has unlimited funds
 *   raft propose "ann bob 3"   # transfers 3 from ann to bob
 *   raft query bob             # prints 3
 */
import { joinChunks, type StateMachine } from "raft";

const encode = (text: string) => new TextEncoder().encode(text);
const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

/** The account with unlimited funds. A deposit is a transfer from this account. */
const NOTHING = "0";

/** A command has the form `FROM TO AMOUNT`. A query is an account name, and returns the balance. */
export default class Accounts implements StateMachine {
  #balances = new Map<string, number>([[NOTHING, Infinity]]);

  /** Rejects a malformed command before it is appended to the log. */
  refusal(command: Uint8Array): string | null {
    return /^\S+ \S+ \d+$/.test(decode(command)) ? null : "want: FROM TO AMOUNT";
  }

  apply(command: Uint8Array): Uint8Array {
    const [from = "", to = "", amount = ""] = decode(command).split(" ");
    if (this.#balanceOf(from) < Number(amount)) return encode("not enough");
    this.#balances.set(from, this.#balanceOf(from) - Number(amount));
    this.#balances.set(to, this.#balanceOf(to) + Number(amount));
    return encode("moved");
  }

  query(name: Uint8Array): Uint8Array {
    return encode(String(this.#balanceOf(decode(name))));
  }

  *takeSnapshot(): Generator<Uint8Array, void> {
    yield encode(JSON.stringify([...this.#balances].filter(([name]) => name !== NOTHING)));
  }

  async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const balances = JSON.parse(decode(await joinChunks(chunks)));
    this.#balances = new Map([[NOTHING, Infinity], ...balances]);
  }

  #balanceOf(name: string) {
    return this.#balances.get(name) ?? 0;
  }
}
