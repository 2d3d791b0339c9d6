/**
 * Checks what the clients observe. They append unique numbers to one list, so all results must be
 * prefixes of a list that only grows.
 */
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import type { Content } from "./stand_in.ts";

export class ListChecker {
  #longest: readonly number[] = [];
  /** The numbers that the clients know not to be committed. */
  readonly #rolledBack = new Set<number>();
  /** The numbers of each transaction whose outcome is unknown. */
  readonly #inDoubt: (readonly number[])[] = [];

  /** The length of the longest list that any client has seen. */
  get length(): number {
    return this.#longest.length;
  }

  /** `lengthMin` is the value of `length` before the transaction began. */
  read({ list, isTorn }: Content, lengthMin: number): void {
    if (isTorn) violate("a read saw a part of a transaction");
    if (list.length < lengthMin) violate("a read missed a commit that was already seen");
    if (list.some((number, at) => number !== (this.#longest[at] ?? number))) {
      violate("two results disagree on the committed transactions");
    }
    if (list.length > this.#longest.length) this.#longest = list;
  }

  ended(numbers: readonly number[], outcome: "committed" | "rolled back" | "unknown"): void {
    if (outcome === "unknown") this.#inDoubt.push(numbers);
    else if (outcome === "rolled back") numbers.forEach((number) => this.#rolledBack.add(number));
    else if (numbers.some((number) => !this.#longest.includes(number))) violate("a commit is lost");
  }

  checkAtEnd(): void {
    const stored = new Set(this.#longest);
    const ghost = this.#longest.find((number) => this.#rolledBack.has(number));
    if (ghost !== undefined) violate(`${ghost} is committed, but was reported as rolled back`);
    if (stored.size < this.#longest.length) violate("a request ran twice");
    for (const numbers of this.#inDoubt) {
      const isPartial = new Set(numbers.map((number) => stored.has(number))).size > 1;
      if (isPartial) violate(`the transaction of ${numbers.join(" and ")} is partly committed`);
    }
  }
}

function violate(message: string): never {
  throw new PropertyViolation("Linearizability", message);
}
