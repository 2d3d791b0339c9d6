/**
 * A bank workload: clients transfer amounts between accounts whose total must stay constant. This
 * checks that transactions are atomic, and that their conditions are evaluated against a consistent
 * state.
 *
 * The balances seen at each revision are saved, and are compared with later reads at the same
 * revision.
 *
 * @module
 */
import { prefixRange, singleKeyRange } from "../../../client/key_value/key_range.ts";
import type { Index } from "../../../base/types.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
} from "../../../wire/key_value/kv_codec.ts";
import {
  type KvCompare,
  type KvEntry,
  type KvOperation,
  type KvRange,
  type KvResult,
  PLAIN_RANGE,
} from "../../../wire/key_value/kv_messages.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { proposeUntilKnown, type Worker, type WorkloadOptions } from "./workload.ts";

const ACCOUNTS = 4;
const SUM = 1_000;
const RETRIES = 2;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

const ALL: KvRange = { ...PLAIN_RANGE, keys: prefixRange(encoder.encode("account-")) };

export class SimulatedTransfers {
  readonly #observations: WorkloadOptions["observations"];
  /** The balances of all accounts as text, by store revision. */
  readonly #balancesByRevision = new Map<Index, string>();

  constructor({ observations }: Pick<WorkloadOptions, "observations">) {
    this.#observations = observations;
  }

  /**
   * Reads the accounts, sometimes at an older revision. After a current read, creates the accounts
   * or transfers a random amount.
   */
  async transfer(worker: Worker): Promise<void> {
    const { prng } = worker;
    const past = prng.chance(0.3) ? prng.pick([0, ...this.#balancesByRevision.keys()]) : 0;
    const { result } = await worker.client.query(encodeKvQuery({ ...ALL, revision: past }));
    const found = this.#checkAccounts(decodeKvResult(result), past);
    if (found === null || past !== 0) return;
    const steps = found.length === 0 ? openAccounts() : moveAmount(worker, found);
    const command = encodeKvCommand({ type: "transaction", ...steps });
    const options = { retries: RETRIES, label: "transfer", observations: this.#observations };
    const outcome = await proposeUntilKnown(worker, command, options);
    if (typeof outcome === "string") return;
    const answer = decodeKvResult(outcome.result);
    if (answer.type !== "transaction") return;
    const last = answer.results.at(-1);
    if (last?.type === "range") this.#checkAccounts(last, 0);
  }

  /**
   * Checks and returns the accounts in a response. `past` is the requested revision, or 0 for the
   * current state.
   */
  #checkAccounts(result: KvResult, past: Index): readonly KvEntry[] | null {
    if (result.type === "futureRevision") {
      throw new PropertyViolation(
        "Past revisions",
        `revision ${past} was read earlier but is now missing`,
      );
    }
    // The cluster's format may not support transactions yet, or the revision may be compacted.
    if (result.type !== "range") return null;
    const { entries } = result;
    const revision = past === 0 ? result.revision : past;
    const content = entries.map(({ key, value }) =>
      `${decoder.decode(key)}: ${decodeBalance(value)}`
    )
      .join(", ");
    const sum = entries.reduce((total, { value }) => total + decodeBalance(value), 0);
    if (entries.length > 0 && sum !== SUM) {
      throw new PropertyViolation(
        "Transactions",
        `the accounts hold ${sum}, expected ${SUM}: ${content}`,
      );
    }
    const known = this.#balancesByRevision.get(revision);
    if (known !== undefined && known !== content) {
      throw new PropertyViolation(
        "Past revisions",
        `at revision ${revision} the accounts held ${known}, but another client read ${content}`,
      );
    }
    this.#balancesByRevision.set(revision, content);
    return entries;
  }
}

interface TransactionClauses {
  readonly compares: readonly KvCompare[];
  readonly then: readonly KvOperation[];
  readonly else: readonly KvOperation[];
}

function openAccounts(): TransactionClauses {
  const names = Array.from({ length: ACCOUNTS }, (_, i) => encoder.encode(`account-${i}`));
  const puts = names.map((name) => putBalance(name, SUM / ACCOUNTS));
  const compare = { keys: ALL.keys, target: "createRevision", relation: "=", operand: 0 } as const;
  return { compares: [compare], then: [...puts, ALL], else: [ALL] };
}

/** Moves an amount between two accounts, unless one of them has changed since it was read. */
function moveAmount({ prng }: Worker, accounts: readonly KvEntry[]): TransactionClauses {
  const from = prng.pick(accounts);
  const to = prng.pick(accounts.filter((account) => account !== from));
  const amount = prng.range(1, 50);
  const compares = [from, to].map(({ key, revision }) => {
    return {
      keys: singleKeyRange(key),
      target: "revision",
      relation: "=",
      operand: revision,
    } as const;
  });
  const [first, second] = [
    putBalance(from.key, decodeBalance(from.value) - amount),
    putBalance(to.key, decodeBalance(to.value) + amount),
  ];
  // The nested condition must still hold, because it is evaluated against the state before the
  // first put.
  const inner = { type: "transaction", compares: compares.slice(0, 1), then: [second], else: [] };
  const isImpossible = prng.chance(0.1);
  const missing = {
    ...putBalance(encoder.encode("account"), 0),
    value: new Uint8Array(),
    keepValue: true,
  };
  const then = [first, inner as KvOperation, ...(isImpossible ? [missing] : []), ALL];
  return { compares, then, else: [ALL] };
}

function putBalance(key: Uint8Array, amount: number) {
  const value = encoder.encode(String(amount));
  const flags = { returnPrevious: false, keepValue: false, keepLease: false };
  return { type: "put", key, value, ...flags } as const;
}

function decodeBalance(value: Uint8Array): number {
  return Number(decoder.decode(value));
}
