/**
 * The basic key-value clients of a simulated cluster. They record their requests and responses in a
 * shared history. For a retried command, the history records the outcome of the last attempt.
 *
 * Key names change over time, so that the history of each key stays short enough for the
 * linearizability check.
 *
 * @module
 */
import { crc32 } from "../../../base/crypto/checksum.ts";
import {
  decodeKvResult,
  encodeKvCommand,
  encodeKvQuery,
} from "../../../wire/key_value/kv_codec.ts";
import {
  type KvCommand,
  type KvCondition,
  type KvResult,
  NO_CONDITION,
} from "../../../wire/key_value/kv_messages.ts";
import {
  type KeyValueCondition,
  type KeyValueInput,
  keyValueModel,
  type KeyValueOutput,
} from "../checkers/key_value_model.ts";
import {
  checkLinearizability,
  History,
  type PendingOperation,
} from "../checkers/linearizability.ts";
import { RevisionAgreement, type SeenRevision } from "../checkers/read_rules.ts";
import { machineName } from "../cluster/simulated_cluster.ts";
import { isExpectedError } from "../expected_error.ts";
import type { Prng } from "../prng.ts";
import type { WorkloadFeature } from "../simulation_plan.ts";
import { SimulatedTransfers } from "./simulated_transfers.ts";
import {
  pauseRandomly,
  proposeUntilKnown,
  spawnWorker,
  type Worker,
  type Workload,
  type WorkloadOptions,
} from "./workload.ts";

/** The interval at which clients switch to new key names. */
const ROTATION_MS = 3_000;
const HOT_CHANCE = 0.6;
const TRANSFER_CHANCE = 0.2;
const BURST_CHANCE = 0.1;
const BURST_MAX = 12;
const RETRIES_MAX = 3;
const OPERATIONS_SHOWN = 20;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

interface KeyValueWorker extends Worker {
  readonly lastSeen: Map<string, LastSeenRevision>;
}

interface Call {
  readonly key: string;
  readonly input: KeyValueInput;
  readonly pending: PendingOperation<KeyValueOutput>;
}

export class SimulatedClients implements Workload {
  readonly history: History<KeyValueInput, KeyValueOutput>;
  /** Includes stale reads. */
  calledCount = 0;
  answeredCount = 0;
  stopping = false;
  readonly #options: WorkloadOptions;
  readonly #features: ReadonlySet<WorkloadFeature>;
  readonly #revisionAgreement = new RevisionAgreement();
  readonly #accountTransfers: SimulatedTransfers;
  #activeWorkerCount = 0;
  #probeCount = 0;

  constructor(options: WorkloadOptions) {
    const { world } = options;
    this.#options = options;
    this.#features = new Set(options.features);
    this.#accountTransfers = new SimulatedTransfers(options);
    this.history = new History(() => world.scheduler.nowMs);
    for (let i = 1; i <= options.clientCount; i += 1) {
      const worker = this.#addWorker(`client-${i}`);
      this.#activeWorkerCount += 1;
      this.#runWorker(worker).catch(options.found);
    }
  }

  get idle(): boolean {
    return this.#activeWorkerCount === 0;
  }

  probe(served: () => void): void {
    this.#probeCount += 1;
    const worker = this.#addWorker(
      `client-probe${this.#probeCount > 1 ? `-${this.#probeCount}` : ""}`,
    );
    const write = async (): Promise<void> => {
      // Use a delete, because the store accepts it even if the quota is exceeded.
      const input: KeyValueInput = { kind: "delete" };
      while (!await this.#write(worker, this.#beginCall(worker, "probe", input)));
      served();
      worker.client.close();
    };
    write().catch(this.#options.found);
  }

  /**
   * Reads every key in the history once more, so that the linearizability check detects lost
   * writes. `idle` is false until the reads finish.
   */
  readAll(): void {
    const worker = this.#addWorker("client-reader");
    const keys = new Set(this.history.operations.map(({ key }) => key));
    const read = async (): Promise<void> => {
      for (const key of keys) {
        while (!await this.#read(worker, this.#beginCall(worker, key, { kind: "get" })));
      }
      worker.client.close();
      this.#activeWorkerCount -= 1;
    };
    this.#activeWorkerCount += 1;
    read().catch(this.#options.found);
  }

  check(): number {
    const { operations } = this.history;
    return checkLinearizability({ model: keyValueModel, operations }).undecidedKeys.length;
  }

  /**
   * Formats the last operations on the key named in `violation`, or on all keys if it names none.
   */
  lastOperations(violation: string): string[] {
    const key = /key-\d+-\d+/.exec(violation)?.[0];
    const { operations } = this.history;
    const concerned = operations.filter((operation) => key === undefined || operation.key === key);
    return concerned.slice(-OPERATIONS_SHOWN).map((operation) => {
      const returned = operation.output === null ? "?" : operation.returnMs.toFixed(1);
      return `${operation.callMs.toFixed(1)} – ${returned} ms  ${operation.client} ` +
        `${operation.key}  ${keyValueModel.describe(operation)}`;
    });
  }

  #addWorker(name: string): KeyValueWorker {
    return { ...spawnWorker(name, this.#options), lastSeen: new Map() };
  }

  async #runWorker(worker: KeyValueWorker): Promise<void> {
    const { prng } = worker;
    while (!this.stopping) {
      const isBurst = this.#features.has("bursts") && prng.chance(BURST_CHANCE);
      const count = isBurst ? prng.range(2, BURST_MAX) : 1;
      await Promise.all(Array.from({ length: count }, () => this.#runRandomOperation(worker)));
      await pauseRandomly(worker, this.#options.pauseMs);
    }
    worker.client.close();
    this.#activeWorkerCount -= 1;
  }

  async #runRandomOperation(worker: KeyValueWorker): Promise<void> {
    const { prng, lastSeen } = worker;
    if (this.#features.has("transfers") && prng.chance(TRANSFER_CHANCE)) {
      return await this.#runAccountTransfer(worker);
    }
    const key = this.#drawKey(prng);
    const input = drawInput(prng, this.#features, lastSeen.get(key));
    if (input.kind !== "get") await this.#write(worker, this.#beginCall(worker, key, input));
    else if (this.#features.has("stale_reads") && prng.chance(0.2)) {
      await this.#readStale(worker, key);
    } else await this.#read(worker, this.#beginCall(worker, key, input));
  }

  async #runAccountTransfer(worker: KeyValueWorker): Promise<void> {
    this.calledCount += 1;
    try {
      await this.#accountTransfers.transfer(worker);
      this.answeredCount += 1;
    } catch (error) {
      if (!isExpectedError(error)) throw error;
    }
  }

  #drawKey(prng: Prng): string {
    const { world, keyCount } = this.#options;
    const isHot = this.#features.has("hot_keys") && prng.chance(HOT_CHANCE);
    const number = isHot ? 1 : prng.range(1, keyCount);
    return `key-${Math.floor(world.scheduler.nowMs / ROTATION_MS)}-${number}`;
  }

  #beginCall(worker: KeyValueWorker, key: string, input: KeyValueInput): Call {
    this.calledCount += 1;
    return { key, input, pending: this.history.call({ client: worker.name, key, input }) };
  }

  /** Returns true if the linearizable read succeeded. */
  async #read(worker: KeyValueWorker, { key, pending, input }: Call): Promise<boolean> {
    const { prng, client } = worker;
    const query = encodeKvQuery({ type: "get", key: encoder.encode(key) });
    // Pick any node, because followers also serve linearizable reads.
    const endpoint = prng.pick(this.#options.endpoints);
    const isPinned = this.#features.has("follower_reads") && prng.chance(0.7);
    try {
      const isLease = this.#options.leaseReads === true && prng.chance(0.6);
      const { committedIndex } = this.#options.observations.quorumRule;
      const { result, index, servedBy } = await client.query(query, {
        ...(isPinned ? { endpoint } : {}),
        ...(isLease ? { consistency: "lease" } : {}),
      });
      const label = `${isLease ? "lease read" : "read"} of ${key}`;
      this.#options.observations.onRead({ committedIndex, index, servedBy, label });
      this.#completeCall(worker, { key, input, pending }, toModelOutput(decodeKvResult(result)));
      return true;
    } catch (error) {
      if (!isExpectedError(error)) throw error;
      pending.notApplied();
      return false;
    }
  }

  /**
   * The result must be no older than its reported age, and must agree with other responses for the
   * same revision.
   */
  async #readStale(worker: KeyValueWorker, key: string): Promise<void> {
    const { prng, client } = worker;
    this.calledCount += 1;
    const query = encodeKvQuery({ type: "get", key: encoder.encode(key) });
    const endpoint = prng.pick(this.#options.endpoints);
    const { world, observations } = this.#options;
    const askedAtMs = world.scheduler.nowMs;
    try {
      const answer = await client.query(query, { endpoint, consistency: "stale" });
      const { result, index, ageMs, servedBy } = answer;
      const name = machineName(servedBy);
      const rate = world.machines.find((machine) => machine.name === name)!.clock.slowestRate;
      observations.staleAge.onStaleRead({ askedAtMs, ageMs, rate, index, servedBy });
      const output = toModelOutput(decodeKvResult(result));
      const seen = observedKeyState({ kind: "get" }, output);
      if (seen !== undefined) this.#revisionAgreement.onSeen({ key, ...seen });
      this.answeredCount += 1;
    } catch (error) {
      if (!isExpectedError(error)) throw error;
    }
  }

  /** Returns true if the client received the result. */
  async #write(worker: KeyValueWorker, call: Call): Promise<boolean> {
    const command = encodeKvCommand(toKvCommand(call.key, call.input));
    const retries = this.#features.has("retries") ? worker.prng.range(0, RETRIES_MAX) : 0;
    const { observations } = this.#options;
    const label = `${call.input.kind} ${call.key}`;
    const outcome = await proposeUntilKnown(worker, command, { retries, label, observations });
    if (outcome === "notApplied") call.pending.notApplied();
    // An operation with an unknown outcome stays pending, because it may still take effect.
    if (typeof outcome === "string") return false;
    this.#completeCall(worker, call, toModelOutput(decodeKvResult(outcome.result)));
    return true;
  }

  #completeCall(worker: KeyValueWorker, call: Call, output: KeyValueOutput): void {
    call.pending.returned(output);
    this.answeredCount += 1;
    const seen = observedKeyState(call.input, output);
    if (seen === undefined) return;
    worker.lastSeen.set(call.key, seen);
    this.#revisionAgreement.onSeen({ key: call.key, ...seen });
  }
}

const LARGE_NAME = /^B\d+:(\d+)$/;
const LARGE_BYTES_MIN = 8_000;
const LARGE_BYTES_MAX = 60_000;
const LARGE_CHANCE = 0.02;

/** A key as shown in a client's last response. */
export type LastSeenRevision = Omit<SeenRevision, "key">;

/**
 * The history stores a large value as a short name, such as `B7:40000`. The bytes are derived from
 * the name, and are verified when a read returns them.
 */
function drawInput(
  prng: Prng,
  features: ReadonlySet<WorkloadFeature>,
  lastSeen: LastSeenRevision | undefined,
): KeyValueInput {
  const roll = prng.range(1, 100);
  const value = drawValue(prng, features);
  const condition = drawCondition(prng, lastSeen);
  if (roll <= 35) return { kind: "get" };
  if (roll <= 55 && features.has("increments")) {
    return { kind: "increment", by: prng.range(1, 9) };
  }
  if (roll <= 70 && features.has("conditional_puts")) return { kind: "put", value, condition };
  if (roll <= 80 && features.has("deletes")) {
    return prng.chance(0.3) ? { kind: "delete", condition } : { kind: "delete" };
  }
  return { kind: "put", value };
}

function drawValue(prng: Prng, features: ReadonlySet<WorkloadFeature>): string {
  const number = prng.range(1, 999_999);
  const isLarge = prng.chance(LARGE_CHANCE);
  const bytes = prng.range(LARGE_BYTES_MIN, LARGE_BYTES_MAX);
  return isLarge && features.has("big_values") ? `B${number}:${bytes}` : String(number);
}

function drawCondition(prng: Prng, lastSeen: LastSeenRevision | undefined): KeyValueCondition {
  const kind = prng.pick(["absent", "present", "revision", "value"] as const);
  if (kind === "absent" || kind === "present") return { kind };
  if (kind === "value") return { kind, value: lastSeen?.value ?? "1" };
  return { kind, revision: lastSeen?.revision ?? 0 };
}

function toKvCommand(key: string, input: KeyValueInput): KvCommand {
  const bytes = encoder.encode(key);
  switch (input.kind) {
    case "increment":
      return { type: "increment", key: bytes, amount: input.by };
    case "delete":
      return { type: "delete", key: bytes, condition: toKvCondition(input.condition) };
    case "put":
      return {
        type: "put",
        key: bytes,
        value: valueBytes(input.value),
        condition: toKvCondition(input.condition),
        returnPrevious: false,
      };
    case "get":
      throw new TypeError("Cannot encode a get as a command");
  }
}

function toKvCondition(condition: KeyValueCondition | undefined): KvCondition {
  switch (condition?.kind) {
    case undefined:
      return NO_CONDITION;
    case "value":
      return { type: "value", value: valueBytes(condition.value) };
    case "revision":
      return { type: "revision", revision: condition.revision };
    default:
      return { type: condition!.kind as "absent" | "present" };
  }
}

function toModelOutput(result: KvResult): KeyValueOutput {
  switch (result.type) {
    case "put":
      return { kind: "written", revision: result.revision, created: result.created };
    case "delete":
      if (result.count === 0) return { kind: "absent" };
      return { kind: "deleted", revision: result.revision };
    case "increment":
      return { kind: "incremented", value: result.value, revision: result.revision };
    case "get":
      if (!result.found) return { kind: "absent" };
      return { kind: "found", value: valueText(result.value), revision: result.revision };
    case "conditionFailed":
    case "invalid":
      return { kind: "refused" };
    default:
      throw new TypeError(`Unexpected result of type ${result.type}`);
  }
}

/** Returns the key's value and revision after the operation, if the response shows them. */
function observedKeyState(
  input: KeyValueInput,
  output: KeyValueOutput,
): LastSeenRevision | undefined {
  if (output.kind === "absent") return { revision: 0, value: null };
  if (output.kind === "refused" || output.revision === undefined) return undefined;
  const { revision } = output;
  switch (output.kind) {
    case "found":
      return { revision, value: output.value };
    case "incremented":
      return { revision, value: String(output.value) };
    case "written":
      return { revision, value: input.kind === "put" ? input.value : null };
    default:
      return undefined;
  }
}

function valueBytes(name: string): Uint8Array {
  const text = encoder.encode(name);
  const size = LARGE_NAME.exec(name)?.[1];
  if (size === undefined) return text;
  const bytes = new Uint8Array(Number(size));
  bytes.set(text);
  for (let at = text.length + 1; at < bytes.length; at += 1) {
    bytes[at] = (at * 31 + text[1]!) & 0xff;
  }
  return bytes;
}

function valueText(bytes: Uint8Array): string {
  if (bytes.length < LARGE_BYTES_MIN) return decoder.decode(bytes);
  const name = decoder.decode(bytes.subarray(0, bytes.indexOf(0)));
  const isIntact = LARGE_NAME.test(name) && crc32(valueBytes(name)) === crc32(bytes);
  return isIntact ? name : `${bytes.length} bytes that no client wrote`;
}
