/**
 * Validates the options of a witness, and provides the stub that replaces its state machine. A
 * witness is a voter without a copy of the data; see consensus/witness.ts.
 *
 * @module
 */
import { unreachable } from "../../../base/assert.ts";
import { InvalidRequestError, RefusedError } from "../../../base/errors.ts";
import { findServerSetting, type ServerSetting } from "../../../base/setting_rules.ts";
import type { StateMachine } from "../../../core/state_machine/state_machine.ts";
import type { DataDirectory } from "../../../core/storage/directory/data_directory.ts";
import type { NodeId } from "../../../base/types.ts";
import type { NodeOptions } from "../options/node_options.ts";

const SERVER_OPTION_ERRORS: Record<ServerSetting, { message: string; fix: string[] }> = {
  api: {
    message: "Cannot serve the HTTP API on a witness: a witness stores no state",
    fix: ["point HTTP clients at the servers"],
  },
  etcd: {
    message: "Cannot serve etcd's API on a witness: a witness stores no keys",
    fix: ["point etcd clients at the servers"],
  },
  holdVersion: {
    message: "Cannot use holdVersion on a witness: a witness runs no state machine",
    fix: ["set holdVersion on a server instead"],
  },
  learner: {
    message: "Cannot join a witness as a learner: a witness votes automatically while the number " +
      "of voting servers is even",
    fix: [],
  },
  bootstraps: {
    message: "Cannot bootstrap a cluster with a witness: a witness stores no state",
    fix: ["start the servers first, and have the witness join them"],
  },
};

/**
 * Throws if an option cannot be used on a witness. Call this before the data directory is created.
 */
export function checkWitnessOptions({ formation, ...options }: NodeOptions): void {
  const setting = findServerSetting({
    ...options,
    holdVersion: options.holdVersion === true,
    learner: formation.kind === "join" && formation.learner,
    bootstraps: formation.kind === "bootstrap" || formation.kind === "peers",
  });
  if (setting === undefined) return;
  const { message, fix } = SERVER_OPTION_ERRORS[setting];
  throw new InvalidRequestError(message, { fix });
}

/**
 * Returns the effective options of a node. The data directory, not the `witness` option, determines
 * whether the node is a witness.
 */
export function optionsFor({ path, identity }: DataDirectory, options: NodeOptions): NodeOptions {
  if (identity.isWitness === true) {
    checkWitnessOptions({ ...options, ...(identity.born && { formation: { kind: "existing" } }) });
    return { ...options, witness: true, stateMachine: stubStateMachine() };
  }
  if (options.witness !== true) return options;
  throw new InvalidRequestError(
    `Cannot use "${path}" for a witness: it is a server's data directory`,
    { fix: ["start the witness with its own id and an empty data directory"] },
  );
}

/** Returns the error for a request that needs the state, but was sent to the witness. */
export function witnessHasNoState(id: NodeId): RefusedError {
  return new RefusedError(`Node ${id} is the witness, which stores no state`, [], {
    fix: ["send the request to one of the servers"],
  });
}

function stubStateMachine(): StateMachine {
  const never = (): never => unreachable("the state machine of a witness was called" as never);
  return { apply: never, query: never, takeSnapshot: never, restoreSnapshot: never };
}
