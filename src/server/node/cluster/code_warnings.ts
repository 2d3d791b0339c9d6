/**
 * Warns if a state machine that declares no versions runs different code than a peer, or than the
 * code that wrote this node's log. Without versions, the node cannot check that the logic is the
 * same. If the logic differs, the node's state diverges.
 *
 * These are only warnings, because most releases of an application do not change the logic and must
 * still be able to start.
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

/**
 * Returns the fingerprint of the state machine code. Returns undefined for a witness, for the
 * key-value store, or if the options give no fingerprint.
 */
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

/**
 * Returns true if two fingerprints were computed by the same method and have different checksums.
 */
export function isOther(one: Code, other: Code): boolean {
  const [way, sum] = one.split(" ");
  const [otherWay, otherSum] = other.split(" ");
  return way === otherWay && sum !== otherSum;
}

/** Returns the display name in a code fingerprint, in quotes. */
export function nameOf(code: Code): string {
  return `"${code.split(" ").slice(2).join(" ")}"`;
}

export class CodeWarnings {
  readonly #node: ThisNode;
  /**
   * The fingerprint of this node's code. Undefined if the state machine declares versions or has no
   * fingerprint, which disables the warnings.
   */
  readonly #own: Code | undefined;
  /** The log ranges whose commands were first applied by different state machine code. */
  readonly #earlier: { readonly code: Code; readonly lastIndex: Index }[] = [];
  /** The code fingerprints of the peers that run different code than this node. */
  readonly #peers = new Map<NodeId, Code>();

  constructor(node: ThisNode) {
    this.#node = node;
    this.#own = versionsOf(node.options.stateMachine) === null ? codeOf(node.options) : undefined;
  }

  /** The current warnings, joined into one status note. Empty if there is no warning. */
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

  /**
   * Warns if different code wrote part of the log, and records in the identity file that the
   * current code writes the next entries. Call this before any entry is applied.
   */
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
      // Skip code that has no commands in the log, such as a release that was rolled back
      // immediately.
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

  /**
   * Compares a peer's code with this node's code. Called with the peer's hello or hello reply after
   * the handshake is accepted.
   */
  heard(peer: NodeId, word: MachineWord & Partial<Pick<HelloReply, "protocol" | "version">>): void {
    if (this.#own === undefined) return;
    // A peer with an older protocol sends no fingerprint. An older library sends only its
    // `version`, and an older binary derives that `version` from the text of the state machine
    // file.
    const isOlder = (word.protocol ?? Infinity) < STUCK_PROTOCOL;
    const code = isOlder ? codeOfVersion(word.version) : word.code;
    // A peer that declares versions needs no warning, because it is admitted only if it supports
    // this node's version.
    if (code === undefined || word.machineVersions !== undefined || !isOther(code, this.#own)) {
      // The hello of an older peer has no code information. It must not erase the code from that
      // peer's hello reply, which may have arrived first.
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
