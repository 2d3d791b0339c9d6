/**
 * The warnings of a node whose state machine says no versions, and whose code is another than that
 * which wrote its log, or than a peer runs. Nobody knows then whether the rules are the same; if
 * they are not, the node comes to another state.
 *
 * They are no more than warnings: most releases leave the rules alone, and must go on as they did.
 *
 * @module
 */
import { OTHER_CODE_FIX } from "../../../base/advice.ts";
import { namedNodes } from "../../../base/counted.ts";
import { CODE_NAME_LENGTH_MAX, CODE_RUNS_KEPT } from "../../../base/limits.ts";
import { crc32 } from "../../../base/runtime/checksum.ts";
import { KeyValueStore } from "../../../core/state_machine/key_value/key_value_store.ts";
import { versionsOf } from "../../../core/state_machine/versioned_state_machine.ts";
import { firstForMachine } from "../../../core/storage/needed_versions.ts";
import { NoRoomError } from "../../../core/storage/storage_errors.ts";
import type { Code, Index, NodeId } from "../../../base/types.ts";
import {
  type HelloReply,
  type MachineWord,
  STUCK_PROTOCOL,
} from "../../../core/wire/messages/hello.ts";
import type { NodeOptions } from "../options/node_options.ts";
import type { ThisNode } from "../this_node.ts";

/** The code of a node with these options; undefined for the key-value store, or where unknown. */
export function codeOf({ stateMachine, code, version, witness }: NodeOptions): Code | undefined {
  if (witness === true) return undefined;
  if (stateMachine === undefined || stateMachine.constructor === KeyValueStore) return undefined;
  return code ?? codeOfVersion(version);
}

function codeOfVersion(version = ""): Code | undefined {
  if (version === "") return undefined;
  const sum = crc32(new TextEncoder().encode(version)).toString(16);
  return `version ${sum} ${version.slice(0, CODE_NAME_LENGTH_MAX)}`;
}

/** Whether two codes are known to differ. */
export function isOther(one: Code, other: Code): boolean {
  const [way, sum] = one.split(" ");
  const [otherWay, otherSum] = other.split(" ");
  return way === otherWay && sum !== otherSum;
}

/** What people call it, in quotes. */
export function nameOf(code: Code): string {
  return `"${code.split(" ").slice(2).join(" ")}"`;
}

export class CodeWarnings {
  readonly #node: ThisNode;
  /** Undefined where there is nothing to warn of. */
  readonly #own: Code | undefined;
  /** The stretches of the log with commands that other code has applied. */
  readonly #earlier: { readonly code: Code; readonly lastIndex: Index }[] = [];
  /** The peers that have said another code. */
  readonly #peers = new Map<NodeId, Code>();

  /** Knows of nothing yet. */
  constructor(node: ThisNode) {
    this.#node = node;
    this.#own = versionsOf(node.options.stateMachine) === null ? codeOf(node.options) : undefined;
  }

  /** What holds now, for people. */
  get notes(): string[] {
    const peers = [...this.#peers].filter(([id]) => this.#node.transport.isConnected(id));
    const codes = [...new Set(peers.map(([, code]) => code))];
    const idsOf = (code: Code): NodeId[] => peers.flatMap(([id, one]) => one === code ? id : []);
    const warnings = [
      ...this.#ofLog(),
      ...codes.map((code) => this.#ofPeers(idsOf(code).sort((a, b) => a - b), code)),
    ];
    return warnings.length === 0 ? [] : [`${warnings.join("; ")}; ${OTHER_CODE_FIX}`];
  }

  /** Before anything is applied: looks at who wrote the log, and notes who writes from now on. */
  async begin(): Promise<void> {
    const own = this.#own;
    if (own === undefined) return;
    const { directory, log } = this.#node.storage;
    const { identity } = directory;
    const runs = identity.codes ?? [];
    const kept = [];
    for (const [at, run] of runs.entries()) {
      const firstIndex = Math.max(run.firstIndex, this.#snapshotIndex + 1, log.firstIndex);
      const lastIndex = Math.min(log.lastIndex, (runs[at + 1]?.firstIndex ?? Infinity) - 1);
      // Code that was given nothing has done nothing, as where a release was taken back at once.
      if (await firstForMachine(log, { firstIndex, lastIndex }) === null) continue;
      kept.push(run);
      if (isOther(run.code, own)) this.#earlier.push({ code: run.code, lastIndex });
    }
    for (const reason of this.#ofLog()) this.#warn(reason);
    const last = runs.at(-1);
    if (last?.code === own && last.firstIndex <= log.lastIndex + 1) return;
    const codes = [...kept, { firstIndex: log.lastIndex + 1, code: own }].slice(-CODE_RUNS_KEPT);
    await directory.saveIdentity({ ...identity, codes }).catch((error) => {
      if (!(error instanceof NoRoomError)) throw error;
    });
  }

  /** A peer has greeted or answered, and is accepted. */
  heard(peer: NodeId, word: MachineWord & Partial<Pick<HelloReply, "protocol" | "version">>): void {
    if (this.#own === undefined) return;
    // An older library says its `version` alone; that of an older binary is of the file's text.
    const isOlder = (word.protocol ?? Infinity) < STUCK_PROTOCOL;
    const code = isOlder ? codeOfVersion(word.version) : word.code;
    // One that says its versions is admitted only with the rules of this one.
    if (code === undefined || word.machineVersions !== undefined || !isOther(code, this.#own)) {
      // The hello of an older node tells nothing, and its answer may have come before.
      if (word.protocol !== undefined) this.#peers.delete(peer);
      return;
    }
    const isTold = [...this.#peers.values()].includes(code);
    this.#peers.set(peer, code);
    if (!isTold) this.#warn(this.#ofPeers([peer], code));
  }

  get #snapshotIndex(): Index {
    return this.#node.storage.snapshots.latest?.meta.lastIncludedIndex ?? 0;
  }

  #ofLog(): string[] {
    const runs = this.#earlier.filter(({ lastIndex }) => lastIndex > this.#snapshotIndex);
    if (runs.length === 0) return [];
    const names = [...new Set(runs.map(({ code }) => nameOf(code)))].join(" and ");
    return [
      `state machine code ${names} wrote this node's log up to entry ${runs.at(-1)!.lastIndex}, ` +
      `and code ${nameOf(this.#own!)} replays it: if their logic differs, the state will not ` +
      "match the results that clients received",
    ];
  }

  #ofPeers(ids: readonly NodeId[], code: Code): string {
    return `state machine code ${nameOf(code)} runs on ${namedNodes(ids)}, and code ` +
      `${nameOf(this.#own!)} on this node: if their logic differs, the replicas will diverge`;
  }

  #warn(reason: string): void {
    const fields = { event: "other_code", reason, fix: OTHER_CODE_FIX };
    this.#node.logger.warn("State machine code changed, but it declares no versions", fields);
  }
}
