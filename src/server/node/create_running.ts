/**
 * Creates the consensus core and its driver from the storage of a node.
 *
 * @module
 */
import { TYPED_FORMAT } from "../../base/types.ts";
import type { BlackBox } from "../../core/black_box/black_box.ts";
import { Consensus } from "../../core/consensus/consensus.ts";
import type { ConsensusOptions } from "../../core/consensus/state.ts";
import type { PersistentState } from "../../core/driver/persistent/persistent_state.ts";
import { DriverLoop } from "../../core/driver/driver_loop.ts";
import type { DriverNode } from "../../core/driver/driver_options.ts";
import type { AppliedPosition } from "../../core/driver/inbox.ts";
import type { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import type { Initialization } from "./cluster/initialization.ts";
import { declarationOf, heartbeatsPerAnswerOf } from "./options/derived_options.ts";
import { owedMsOf, promiseMsOf, wasAlwaysAlone } from "./storage/remembered_promises.ts";
import type { Running, ThisNode } from "./this_node.ts";

interface RunningParts {
  readonly init: Initialization;
  readonly gate: CommandGate;
  readonly persistent: PersistentState | undefined;
  readonly blackBox: BlackBox | null;
  readonly appliedPosition: AppliedPosition;
  readonly callbacks: DriverNode;
}

/** The caller starts the driver. */
export function createRunning(
  node: ThisNode,
  { init, gate, persistent, blackBox, appliedPosition, callbacks }: RunningParts,
): Running {
  const { clock, identity, logger, options, runtime, storage, timing, transport } = node;
  const { nodeId, version = "" } = options;
  const { clusterId, instanceId } = identity;
  const { heartbeatMs, electionTimeoutMs } = timing;
  const contents = init.contents();
  const owesNothing = init.hasFormed || wasAlwaysAlone(nodeId, contents);
  const startupPromiseMs = owesNothing ? 0 : owedMsOf(identity, timing);
  const coreOptions: ConsensusOptions = {
    nodeId,
    instanceId,
    isWitness: identity.isWitness,
    hasJoined: identity.born,
    joinIndex: identity.joinIndex,
    ...storage.hardState.state,
    ...contents,
    // A resumed state is ahead of the snapshot, and contains only committed entries.
    commitIndex: Math.max(contents.commitIndex, appliedPosition.index),
    ...(options.tracer === undefined ? {} : { tracer: options.tracer }),
    promiseMs: promiseMsOf(timing),
    mayHavePromised: startupPromiseMs > 0,
    heartbeatsPerAnswer: heartbeatsPerAnswerOf(timing),
    ...declarationOf(options),
    ...(gate.stamping?.needsUpgradeStamp && { versionFormat: TYPED_FORMAT }),
  };
  const owner = { nodeId, clusterId, instanceId, version, heartbeatMs, electionTimeoutMs };
  const consensus = blackBox?.createCore(coreOptions, owner) ?? new Consensus(coreOptions);
  const driver = new DriverLoop({
    // The driver takes the settings and stores that it needs from these three objects.
    ...options,
    ...timing,
    ...storage,
    clock,
    random: runtime.random,
    logger,
    limitReports: node.port.limitReports,
    consensus,
    transport,
    startupPromiseMs,
    gate,
    persistent,
    clusterId,
    usesTls: node.port.certificate !== null,
    lastTimestampMs: contents.lastTimestampMs,
    appliedPosition,
    deviatesSince: identity.deviatesSince,
    node: callbacks,
  });
  return { consensus, driver, gate };
}
