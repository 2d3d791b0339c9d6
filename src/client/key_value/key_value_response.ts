/**
 * Decodes responses of the key-value store, and converts failure results into errors.
 *
 * @module
 */
import { OTHER_MACHINE_FIX } from "../../base/advice/state_machine_advice.ts";
import {
  InternalError,
  InvalidRequestError,
  NotFoundError,
  ProtocolError,
  RaftError,
  RefusedError,
  RevisionCompactedError,
} from "../../base/errors.ts";
import type { Index } from "../../base/types.ts";
import type { QueryOutcome } from "../../wire/messages/client_messages.ts";
import { decodeKvResult } from "../../wire/key_value/kv_codec.ts";
import type { KvItem, KvResult } from "../../wire/key_value/kv_messages.ts";
import { isUnknownQuery } from "../../base/message_text.ts";
import type { ProposeOutcome } from "../proposer.ts";

/** Thrown if the condition of a write is not met. Nothing was changed. */
export class ConditionFailedError extends RaftError {
  /** The class name, which is unaffected by minification. */
  override readonly name = "ConditionFailedError";
  /** The machine-readable error code. */
  override readonly code = "condition_failed";
  /** Always "no": the write was not applied. */
  override readonly applied = "no";
  /** The current revision of the key, or 0 if the key does not exist. */
  readonly revision: Index;
  /** The current item, or null if the key does not exist. */
  readonly current: KvItem | null;

  /** Creates the error from the state of the key when the condition was checked. */
  constructor(revision: Index, current: KvItem | null) {
    const state = current === null ? "the key does not exist" : `the revision is ${revision}`;
    super(`The condition does not hold: ${state}`);
    this.revision = revision;
    this.current = current;
  }
}

/** Thrown if a lease does not exist or has expired. Nothing was changed. */
export class LeaseNotFoundError extends RaftError {
  /** The class name, which is unaffected by minification. */
  override readonly name = "LeaseNotFoundError";
  /** The machine-readable error code. */
  override readonly code = "lease_not_found";
  /** Always "no": the request was not applied. */
  override readonly applied = "no";
  /** The id of the missing lease. */
  readonly leaseId: Index;

  /** Creates the error for the given lease id. */
  constructor(leaseId: Index) {
    super(`Lease ${leaseId} does not exist or has expired`);
    this.leaseId = leaseId;
  }
}

/** Decodes a result of the expected type. Throws the matching error for a failure result. */
export function expectResult<Type extends KvResult["type"]>(
  outcome: ProposeOutcome<Uint8Array> | QueryOutcome<Uint8Array>,
  type: Type,
): Extract<KvResult, { readonly type: Type }> {
  const applied = "commandId" in outcome ? "yes" : "no";
  const result = readResult(outcome.result, applied);
  if (hasType(result, type)) return result;
  if (result.type === "conditionFailed") {
    throw new ConditionFailedError(result.revision, result.current);
  }
  if (result.type === "leaseIdTaken") {
    throw new RefusedError("Cannot grant the lease because its id is already in use", [
      `an etcd client has chosen the lease id ${result.etcdId}`,
    ], { fix: ["request the lease again as a new command"] });
  }
  if (result.type === "leaseNotFound") throw new LeaseNotFoundError(result.leaseId);
  if (result.type === "compacted") throw new RevisionCompactedError(result.keptFrom);
  if (result.type === "futureRevision") {
    const { revision } = result;
    throw new NotFoundError(
      `That revision does not exist yet: the latest revision is ${revision}`,
      {
        fix: [
          type === "history"
            ? `specify a revision up to ${revision}`
            : `specify a revision up to ${revision}, or omit it to read the current data`,
        ],
      },
    );
  }
  if (result.type === "keyNotFound") {
    throw new NotFoundError(`The key "${new TextDecoder().decode(result.key)}" does not exist`, {
      fix: ["specify a value: the key has no current value to keep"],
    });
  }
  if (result.type === "invalid") {
    if (!isUnknownQuery(result) || !("servedBy" in outcome)) {
      throw new InvalidRequestError(result.message);
    }
    throw olderNodeError(`node ${outcome.servedBy} runs an older raft: upgrade it`);
  }
  throw new InternalError(`Unexpected response of type "${result.type}"`, applied);
}

/** Creates the refusal of a request that needs every node to be upgraded first. */
export function olderNodeError(why: string): RefusedError {
  return new RefusedError(`Cannot accept the request until every node is upgraded: ${why}`, [why], {
    fix: ["upgrade the older nodes one at a time, then try again"],
  });
}

function hasType<Type extends KvResult["type"]>(
  result: KvResult,
  type: Type,
): result is Extract<KvResult, { readonly type: Type }> {
  return result.type === type;
}

/**
 * Decodes a result of the key-value store. Throws an InternalError if the bytes are not a result of
 * the key-value store.
 */
export function readResult(bytes: Uint8Array, applied: "no" | "yes"): KvResult {
  try {
    return decodeKvResult(bytes);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    const message = "The cluster does not run the key-value store: its response has another format";
    throw new InternalError(message, applied, { cause: error, fix: [OTHER_MACHINE_FIX] });
  }
}
