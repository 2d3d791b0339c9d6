/**
 * Adds the date and a random seed to the leader's entries, if the state machine takes them from the
 * log (machine_stamping.ts).
 *
 * Commands are stamped as they leave the queue, immediately before they are appended. No upgrade
 * entry can then come between the validation of a command and its position in the log.
 *
 * @module
 */
import { type Random, randomHexId } from "../../../base/runtime/runtime.ts";
import {
  type ClockReading,
  type Configuration,
  MACHINE_VERSION_MIN,
  machineVersionOf,
  type Stamp,
  TYPED_FORMAT,
} from "../../../base/types.ts";
import { isSameBytes } from "../../../base/bytes.ts";
import { isSessionControl } from "../../../wire/messages/command_id.ts";
import type { StampRefusal } from "../../state_machine/machine_stamping.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { DriverView } from "../inbox.ts";
import type { Proposal, Proposals } from "../requests/proposals.ts";
import { OverloadedError, RaftError } from "../../../base/errors.ts";

type StamperOptions = Pick<DriverOptions, "consensus" | "gate" | "random">;

interface StamperParts {
  readonly proposals: Proposals;
  readonly readClock: () => ClockReading;
}

interface StampedBatch {
  readonly accepted: Proposal[];
  readonly refused: (readonly [Proposal, StampRefusal | RaftError])[];
}

/** True if the configuration can cause a call of `upgrade` that takes a stamp. */
export function needsStamp(configuration: Configuration): boolean {
  const mayUpgrade = machineVersionOf(configuration) > MACHINE_VERSION_MIN;
  return mayUpgrade && configuration.format >= TYPED_FORMAT;
}

/** Creates a stamp from the clock reading and a new random seed. */
export function newStamp(random: Random, { wallMs, isAgreed }: ClockReading): Stamp {
  const seed = randomHexId(random) + randomHexId(random);
  return { wallMs: Math.max(0, wallMs), isAgreed, seed };
}

export class CommandStamper {
  readonly #options: StamperOptions;
  readonly #driver: DriverView;
  readonly #parts: StamperParts;

  /** The state machine must have the stamping hooks. */
  constructor(options: StamperOptions, driver: DriverView, parts: StamperParts) {
    this.#options = options;
    this.#driver = driver;
    this.#parts = parts;
    options.gate.store.stamping!.attach(parts.readClock);
  }

  /** False until the leader has applied the last date, format and version in its log. */
  get isReady(): boolean {
    const { gate, consensus: { configuration } } = this.#options;
    if (this.#driver.isRestoring) return false;
    return this.#driver.appliedTerm === this.#driver.term && gate.format === configuration.format &&
      gate.activeVersion.version === machineVersionOf(configuration);
  }

  stampCommands(proposals: readonly Proposal[]): StampedBatch {
    const { gate } = this.#options;
    const { wallMs, isAgreed, seed } = this.#newStamp();
    const { logTimeMs } = this.#driver;
    const { version } = gate.activeVersion;
    const batch: StampedBatch = { accepted: [], refused: [] };
    const stamp = (position: number): Uint8Array | StampRefusal => {
      const { commandId, command, sink } = proposals[position]!;
      if (isSessionControl(commandId)) return command;
      const context = {
        wallMs,
        isAgreed,
        seed: `${seed}.${position}`,
        logTimeMs,
        version,
        isFromClient: sink.isInternal !== true,
      };
      return gate.store.stamping!.stamp(command, context);
    };
    const entries: (Uint8Array | StampRefusal | RaftError)[] = [];
    while (entries.length < proposals.length) {
      const from = entries.length;
      const stamped = gate.handlerLimit?.runRequests({
        requests: proposals.slice(from).map(({ command }) => command),
        version,
        run: (at) => stamp(from + at),
      });
      entries.push(...stamped ?? [stamp(from)]);
    }
    proposals.forEach((proposal, position) => {
      const { commandId, sink, correlationId } = proposal;
      let entry = entries[position]!;
      if (entry instanceof RaftError) {
        // A definite rejection would be wrong if an earlier attempt was accepted.
        const error = this.#isRetry(commandId, batch) ? new OverloadedError(entry.message) : entry;
        return void batch.refused.push([proposal, error]);
      }
      if ("reason" in entry) {
        // A rule such as "must be in the future" can reject the retry of an accepted command.
        if (entry.retryEntry === null || !this.#isRetry(commandId, batch)) {
          return void batch.refused.push([proposal, entry]);
        }
        entry = entry.retryEntry;
      }
      batch.accepted.push({ commandId, command: entry, sink, correlationId });
    });
    return batch;
  }

  upgradeStampFor(configuration: Configuration): Stamp | null {
    return needsStamp(configuration) ? this.#newStamp() : null;
  }

  #newStamp(): Stamp {
    return newStamp(this.#options.random, this.#parts.readClock());
  }

  #isRetry(id: Uint8Array, { accepted }: StampedBatch): boolean {
    const hasId = ({ commandId }: Proposal): boolean => isSameBytes(commandId, id);
    return this.#options.gate.hasResult(id) || accepted.some(hasId) ||
      this.#parts.proposals.someLogged(hasId);
  }
}
