/**
 * A node as a witness (consensus/witness.ts): what it may be started with, and what stands in the
 * place of its state machine.
 *
 * @module
 */
import { unreachable } from "../../assert.ts";
import { InvalidRequestError, RefusedError } from "../../errors.ts";
import type { StateMachine } from "../../state_machine/state_machine.ts";
import type { DataDirectory } from "../../storage/directory/data_directory.ts";
import type { NodeId } from "../../types.ts";
import type { NodeOptions } from "../raft_options.ts";

/**
 * Refuses to make a witness of what cannot be one, before a data directory is made for it.
 *
 * @throws {InvalidRequestError} If the options do.
 */
export function checkWitnessOptions({ formation, etcd }: NodeOptions): void {
  if (etcd !== undefined) {
    throw new InvalidRequestError("Cannot serve etcd's API at a witness: it has no keys", {
      fix: ["give the clients of etcd the servers"],
    });
  }
  if (formation.kind === "bootstrap" || formation.kind === "peers") {
    throw new InvalidRequestError("Cannot found a cluster with a witness: it has no state", {
      fix: ["start the servers first, and have the witness join them"],
    });
  }
  if (formation.kind === "join" && formation.learner) {
    throw new InvalidRequestError(
      "Cannot keep a witness a learner: it has a vote by itself while the voting servers are even",
    );
  }
}

/**
 * The options of a node on this data directory, which says whether it is a witness.
 *
 * @throws {InvalidRequestError} If they are those of the other kind.
 */
export function optionsFor({ path, identity }: DataDirectory, options: NodeOptions): NodeOptions {
  if (identity.isWitness === true) {
    checkWitnessOptions({ ...options, ...(identity.born && { formation: { kind: "existing" } }) });
    return { ...options, witness: true, stateMachine: noMachine() };
  }
  if (options.witness !== true) return options;
  throw new InvalidRequestError(`Cannot use "${path}" for a witness: it is that of a server`, {
    fix: ["a witness joins under an id of its own, with an empty data directory"],
  });
}

/** The refusal of what only a node with a state can do. */
export function witnessHasNoState(id: NodeId): RefusedError {
  return new RefusedError(`Node ${id} is the witness, which has no state`, [], {
    fix: ["ask one of the servers"],
  });
}

function noMachine(): StateMachine {
  const never = (): never => unreachable("a witness has no state machine" as never);
  return { apply: never, query: never, takeSnapshot: never, restoreSnapshot: never };
}
