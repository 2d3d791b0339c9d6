/**
 * The shared context of a node's components: its options, storage, port and current state.
 *
 * @module
 */
import { hostOf, joinAddress, splitAtPort } from "../../base/address.ts";
import { isWildcard } from "../../core/config/address.ts";
import type { Consensus } from "../../core/consensus/consensus.ts";
import type { DriverLoop } from "../../core/driver/driver_loop.ts";
import type { LeaderHint } from "../../core/driver/requests/requests.ts";
import { Journal } from "../../core/observability/journal.ts";
import type { Clock, Runtime } from "../../base/runtime/runtime.ts";
import type { CommandGate } from "../../core/state_machine/exactly_once/command_gate.ts";
import type { DataDirectory } from "../../core/storage/directory/data_directory.ts";
import type { RaftStorage } from "../../core/storage/stores.ts";
import type { TcpTransport } from "../../core/transport/tcp_transport.ts";
import type { Address, LogTimeMs } from "../../base/types.ts";
import type { Identity } from "../../core/wire/messages/storage_codec.ts";
import type { Port } from "./port/port.ts";
import { type RaftTiming, timingOf } from "./options/derived_options.ts";
import type { NodeOptions } from "./options/node_options.ts";

export interface NodeOwner {
  /** Called after the known members or the connections to them have changed. */
  membersChanged(): void;
  /** Stops the node because of a fatal error. */
  fail(error: Error): void;
}

/** The components that exist only while a node is running in a cluster. */
export interface Running {
  readonly consensus: Consensus;
  readonly driver: DriverLoop;
  readonly gate: CommandGate;
}

export class ThisNode {
  readonly options: NodeOptions;
  readonly storage: RaftStorage;
  readonly port: Port;
  readonly owner: NodeOwner;
  /** Aborted as soon as the node begins to close. */
  readonly stopping: AbortSignal;
  /** Resolves after the node has closed its storage. */
  readonly stopped: Promise<unknown>;
  readonly logger: Journal;
  readonly timing: RaftTiming;
  /** Callbacks that run after entries are applied. */
  readonly afterApplied = new Set<() => void>();
  readonly #startedAtMs: number;
  /** Set by `PeerService`. */
  transport!: TcpTransport;
  /** The registered address, if it differs from the configured one and still reaches this node. */
  keptAddress: Address | null = null;
  etcdAddress: Address | null = null;
  apiAddress: Address | null = null;
  /** Null until the node has bootstrapped, joined or resumed a cluster. */
  running: Running | null = null;

  constructor(
    parts: Pick<ThisNode, "options" | "storage" | "port" | "owner" | "stopping" | "stopped">,
  ) {
    this.options = parts.options;
    this.storage = parts.storage;
    this.port = parts.port;
    this.owner = parts.owner;
    this.stopping = parts.stopping;
    this.stopped = parts.stopped;
    this.logger = new Journal(parts.options.logger, this.clock);
    this.port.limitReports.logger = this.logger;
    this.timing = timingOf(parts.options);
    this.#startedAtMs = this.clock.nowMs();
  }

  get runtime(): Runtime {
    return this.port.runtime;
  }

  get clock(): Clock {
    return this.port.runtime.clock;
  }

  get directory(): DataDirectory {
    return this.storage.directory;
  }

  get identity(): Identity {
    return this.storage.directory.identity;
  }

  get uptimeMs(): number {
    return Math.floor(this.clock.nowMs() - this.#startedAtMs);
  }

  /** The address at which other nodes and clients reach this node. */
  get address(): Address {
    return this.keptAddress ?? this.options.advertise ?? this.port.address;
  }

  /** A wildcard listen host is replaced with the node's advertised host. */
  get etcdUrl(): string | null {
    const { etcdAddress } = this;
    const listens = etcdAddress === null ? null : splitAtPort(etcdAddress);
    if (etcdAddress === null || listens === null) return null;
    const scheme = this.port.certificate === null ? "http" : "https";
    const host = isWildcard(etcdAddress) ? hostOf(this.address) : listens.host;
    return `${scheme}://${joinAddress({ host, port: listens.port })}`;
  }

  get logTimeMs(): LogTimeMs {
    return this.running?.driver.logTimeMs ?? 1;
  }

  get leader(): LeaderHint | null {
    const leader = this.running?.driver.leaderContact.leader ?? null;
    // A node that was just restored from a backup has not registered its address yet.
    const isUnknown = leader?.id === this.options.nodeId && leader.address === "";
    return isUnknown ? { ...leader, address: this.address } : leader;
  }
}
