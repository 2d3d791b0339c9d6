/**
 * The arrival of a newcomer: it listens where its node will, tells whoever greets it what it is,
 * and does what founding.ts says, until its data directory has an id and a cluster.
 *
 * Its instance id is durable before anybody hears it. So whoever crashes on the way asks again as
 * the same directory, and gets the same id.
 *
 * @module
 */
import { splitAddress } from "../address.ts";
import { ADVERTISE_FIX, NO_ID_YET, NO_QUORUM_FIX } from "../advice.ts";
import { isSameMembers } from "../consensus/quorum.ts";
import {
  FOUNDING_PATIENCE_MS,
  GREETER_MEMORY_MS,
  MEMBERS_MAX,
  NEWCOMER_LOOK_MS,
} from "../limits.ts";
import { type ForeignConnection, Port } from "../node/port/port.ts";
import { pause } from "../runtime/pause.ts";
import { randomHexId } from "../runtime/runtime.ts";
import { inspectDirectory, openDataDirectory } from "../storage/directory/data_directory.ts";
import { RESTORING_MARK, syncAncestors, takeLock } from "../storage/directory/directory_steps.ts";
import { NEWCOMER_FILE, readNewcomer, writeNewcomer } from "../storage/directory/newcomer_file.ts";
import type { GreetedConnection } from "../transport/transport.ts";
import { type Address, ANY_ID, type ClusterId, type Member, type NodeId } from "../types.ts";
import { type HelloReply, refuseHello } from "../wire/messages/hello.ts";
import { encodeGreeting } from "../wire/messages/hello_codec.ts";
import type { Newcomer } from "../wire/messages/newcomer.ts";
import type { Identity } from "../wire/messages/storage_codec.ts";
import type { AutopilotOptions, Finding } from "./autopilot_options.ts";
import { Envoy, type Sighting } from "./envoy.ts";
import { clusterIdOf, type FoundingStep, nextFoundingStep, placesOf } from "./founding.ts";
import { Waiting } from "./waiting.ts";

/** With the founders it has to fit into the reply to a hello. */
const REASON_LENGTH_MAX = 500;

/** What a data directory becomes: a node that knows this, or the first of a restored cluster. */
interface Arrived {
  readonly nodeId: NodeId;
  readonly first: Partial<Identity> | "restored";
}

/** Gives the data directory an identity; resolves without one where the autopilot ends first. */
export async function arrive(options: AutopilotOptions, finding: Finding): Promise<void> {
  const { runtime, dataPath: path, clusterName, segmentBytes } = options;
  const { files } = runtime;
  await files.makeDirectory(path);
  const names = await files.readDirectory(path);
  // A restoring that this node has begun is begun anew.
  if (!names.includes(RESTORING_MARK) || !names.includes(NEWCOMER_FILE)) {
    await inspectDirectory(files, path);
  }
  const lock = await takeLock(files, path);
  const arrival = new Arrival(options, finding);
  try {
    let arrived: Arrived | null;
    try {
      arrived = await arrival.run();
    } finally {
      await lock.release();
    }
    if (arrived === null) return;
    const { nodeId, first } = arrived;
    if (first === "restored") return await finding.origin!.restore(nodeId);
    const isWitness = finding.joinsAs === "addWitness";
    const segments = segmentBytes === undefined ? {} : { segmentBytes };
    const made = { path, nodeId, clusterName, isWitness, first, ...segments };
    await (await openDataDirectory(runtime, made)).close();
  } finally {
    await arrival.close();
  }
}

class Arrival {
  readonly #options: AutopilotOptions;
  readonly #finding: Finding;
  readonly #port: Port;
  readonly #envoy: Envoy;
  readonly #waiting: Waiting;
  /** What it tells others. Founders that are not written down are in no file. */
  #own!: Newcomer;
  /** Who has greeted it, or was named by others, and when. */
  readonly #heardMs = new Map<Address, number>();
  /** Since when the founders that it names have agreed; null while they do not. */
  #agreedSinceMs: number | null = null;

  constructor(options: AutopilotOptions, finding: Finding) {
    this.#options = options;
    this.#finding = finding;
    // Its node warns of a port without TLS.
    this.#port = new Port(options.runtime, { ...options, nodeId: ANY_ID, insecure: true });
    this.#envoy = new Envoy(options, { nodeId: ANY_ID, clusterId: "" });
    const waits = (reason: string | null): void => options.waits?.(reason, { isNewcomer: true });
    this.#waiting = new Waiting({ ...options, waits }, "Waits for its cluster");
  }

  /** Looks around until it has arrived; null where the autopilot ends first. */
  async run(): Promise<Arrived | null> {
    const { runtime, dataPath, signal } = this.#options;
    await this.#port.certificate?.open();
    const stored = await readNewcomer(runtime, dataPath);
    // What a killed process left may be seen and yet not be durable.
    await syncAncestors(runtime.files, dataPath);
    await this.#store(
      stored ?? {
        ...{ instanceId: randomHexId(runtime.random), knownClusterId: "" },
        ...{ founders: [], isWritten: false, restores: false },
      },
    );
    this.#port.offer({ take: (connection) => this.#take(connection) });
    await this.#port.listen(() => this.#reply);
    while (!signal.aborted) {
      const arrived = await this.#round();
      if (typeof arrived !== "string") return arrived;
      if (!signal.aborted) this.#waiting.say(arrived);
      await pause(NEWCOMER_LOOK_MS, { clock: runtime.clock, signal });
    }
    return null;
  }

  async close(): Promise<void> {
    this.#envoy.close();
    await this.#port.close();
  }

  /** One look at all others, and what follows from it; or what it waits for. */
  async #round(): Promise<Arrived | string> {
    const { clusterName } = this.#options;
    const { discovery, expect, joinsAs } = this.#finding;
    const address = await discovery.ownAddress(null);
    this.#envoy.address = address ?? "";
    if (address !== null) this.#port.certificate?.reachedAt(address);
    let failure: string | null = null;
    const found = await discovery.addresses().catch(({ message }: Error) => {
      failure = `cannot look up ${discovery.source}: ${message}`;
      return [];
    });
    const others = [...found, ...this.#heard].filter((other) => other !== address);
    const sightings = await this.#envoy.look(others);
    for (const { reply } of sightings) {
      for (const founder of reply?.newcomer?.founders ?? []) this.#hear(founder.address);
    }
    const step = nextFoundingStep({
      ...{ clusterName, address: address ?? "", own: this.#own, sightings, failure },
      expect: joinsAs === "addSpare" ? expect : null,
    });
    if (step.type === "join") await this.#remember(step.clusterId);
    if (address !== null && step.type === "propose") return await this.#propose(step);
    this.#withdraw();
    if (address === null) {
      return failure ?? `${discovery.source} does not lead to this machine yet: if it is not to, ` +
          ADVERTISE_FIX;
    }
    if (step.type === "join") return await this.#join(address, sightings);
    return step.type === "wait" ? step.reason : this.#found();
  }

  #found(): Arrived {
    const { clusterName, logger } = this.#options;
    const { founders, instanceId, restores } = this.#own;
    const { id: nodeId } = founders.find((founder) => founder.instanceId === instanceId)!;
    logger.info("Founds a cluster", { nodeId, founders: placesOf(founders), restores });
    if (restores) return { nodeId, first: "restored" };
    const clusterId = clusterIdOf(clusterName, founders);
    return { nodeId, first: { instanceId, clusterId, members: founders, isAgreed: true } };
  }

  async #propose({ founders, lacking }: FoundingStep & { type: "propose" }): Promise<string> {
    const nowMs = this.#options.runtime.clock.nowMs();
    if (!isSameMembers(founders, this.#own.founders)) {
      this.#withdraw();
      const restores = await this.#finding.origin?.restores().catch((error: Error) => error);
      if (restores instanceof Error) return restores.message;
      this.#own = { ...this.#own, founders, restores: restores ?? false };
    } else if (lacking.length > 0) this.#agreedSinceMs = null;
    else if (nowMs - (this.#agreedSinceMs ??= nowMs) >= FOUNDING_PATIENCE_MS) {
      await this.#store({ ...this.#own, isWritten: true });
    }
    return lacking.length > 0
      ? `${placesOf(lacking)} does not name the same founders yet, or another backup or none`
      : `it is about to found the cluster with ${placesOf(founders)}`;
  }

  /** Names no founders any more, unless it has written them down. */
  #withdraw(): void {
    this.#agreedSinceMs = null;
    if (!this.#own.isWritten) this.#own = { ...this.#own, founders: [], restores: false };
  }

  async #remember(knownClusterId: ClusterId): Promise<void> {
    this.#withdraw();
    if (this.#own.knownClusterId === "") await this.#store({ ...this.#own, knownClusterId });
  }

  /** Has the leader give it an id. */
  async #join(address: Address, sightings: readonly Sighting[]): Promise<Arrived | string> {
    const leader = await this.#envoy.findLeader(sightings);
    if (leader === null) {
      return `its cluster has no leader, and no other is founded; if that lasts, ${NO_QUORUM_FIX}`;
    }
    const { instanceId } = this.#own;
    const action = this.#finding.joinsAs;
    const change = { action, id: ANY_ID, address, instanceId };
    const attempt = await this.#envoy.change(leader.address, change);
    if (attempt.answer === null) return attempt.reason;
    const { clusterId, answer: { givenId: nodeId, configurationIndex: joinIndex } } = attempt;
    if (nodeId === undefined) return "the leader has given it no id";
    this.#options.logger.info("The cluster gives this node an id", { nodeId, clusterId });
    // What is looked up may lead to no member: one that has greeted it is to be asked again.
    const { nodeId: id, instanceId: ofLeader } = leader.reply;
    const members = [{ id, address: leader.address, instanceId: ofLeader }];
    return { nodeId, first: { instanceId, clusterId, joinIndex, members } };
  }

  /** Nobody hears of it before it is durable. */
  async #store(own: Newcomer): Promise<void> {
    await writeNewcomer(this.#options.runtime.files, this.#options.dataPath, own);
    this.#own = own;
  }

  get #reply(): HelloReply {
    const reason = `${NO_ID_YET}${this.#waiting.reason}`.slice(0, REASON_LENGTH_MAX);
    const { clusterName, program } = this.#options;
    // One that only joins is nothing to founders, unless it remembers a cluster.
    const hasSay = this.#finding.joinsAs === "addSpare" || this.#own.knownClusterId !== "";
    return {
      ...refuseHello("notReady", reason),
      ...program,
      ...{ clusterName, address: this.#envoy.address, instanceId: this.#own.instanceId },
      ...(hasSay && { newcomer: this.#own }),
    };
  }

  #take({ hello, stream }: GreetedConnection | ForeignConnection): boolean {
    if (hello === null) return false;
    if (hello.clusterName === this.#options.clusterName) this.#hear(hello.address);
    stream.write(encodeGreeting({ type: "helloReply", reply: this.#reply }));
    stream.close();
    return true;
  }

  #hear(address: Member["address"]): void {
    const isFull = this.#heardMs.size >= MEMBERS_MAX && !this.#heardMs.has(address);
    if (isFull || splitAddress(address) === null) return;
    this.#heardMs.set(address, this.#options.runtime.clock.nowMs());
  }

  /** Whom it asks besides those that it has looked up. */
  get #heard(): Address[] {
    const sinceMs = this.#options.runtime.clock.nowMs() - GREETER_MEMORY_MS;
    for (const [address, atMs] of this.#heardMs) if (atMs < sinceMs) this.#heardMs.delete(address);
    const written = this.#own.isWritten ? this.#own.founders : [];
    return [...this.#heardMs.keys(), ...written.map(({ address }) => address)];
  }
}
