/**
 * A node as its own parts see it: what it stands on, and what may be read of it at any time.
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

/** What follows the changes of a node. */
export interface NodeOwner {
  /** What the node knows of the members, or of their connections, has changed. */
  membersChanged(): void;
  /** The node cannot go on, or must not. */
  fail(error: Error): void;
}

/** The core of a node that takes part in a cluster, what drives it, and what it applies to. */
export interface Running {
  readonly consensus: Consensus;
  readonly driver: DriverLoop;
  readonly gate: CommandGate;
}

/** One node, for its parts. */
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
  /** Called when entries were applied. A part is in here for as long as that matters to it. */
  readonly afterApplied = new Set<() => void>();
  readonly #startedAtMs: number;
  /** The way to its peers; there from the moment when somebody listens to them. */
  transport!: TcpTransport;
  /** The address that it keeps although it was started with another one. */
  keptAddress: Address | null = null;
  /** Where it listens for clients of etcd; null for nowhere. */
  etcdAddress: Address | null = null;
  /** Null before the node takes part in a cluster. */
  running: Running | null = null;

  /** Notes what the node stands on. */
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

  /** The world around it. */
  get runtime(): Runtime {
    return this.port.runtime;
  }

  /** Its clock. */
  get clock(): Clock {
    return this.port.runtime.clock;
  }

  /** Where it keeps what it is. */
  get directory(): DataDirectory {
    return this.storage.directory;
  }

  /** Who it is. */
  get identity(): Identity {
    return this.storage.directory.identity;
  }

  /** For how long it has run. */
  get uptimeMs(): number {
    return Math.floor(this.clock.nowMs() - this.#startedAtMs);
  }

  /** Where others reach it. */
  get address(): Address {
    return this.keptAddress ?? this.options.advertise ?? this.port.address;
  }

  /** Where clients of etcd reach it, which may listen on all addresses of the machine. */
  get etcdUrl(): string | null {
    const { etcdAddress } = this;
    const listens = etcdAddress === null ? null : splitAtPort(etcdAddress);
    if (etcdAddress === null || listens === null) return null;
    const scheme = this.port.certificate === null ? "http" : "https";
    const host = isWildcard(etcdAddress) ? hostOf(this.address) : listens.host;
    return `${scheme}://${joinAddress({ host, port: listens.port })}`;
  }

  /** Its log time. */
  get logTimeMs(): LogTimeMs {
    return this.running?.driver.logTimeMs ?? 1;
  }

  /** Who leads, as it knows. */
  get leader(): LeaderHint | null {
    const leader = this.running?.driver.contact.leader ?? null;
    // A node that was restored tells the others in a moment where it is.
    const isUnknown = leader?.id === this.options.nodeId && leader.address === "";
    return isUnknown ? { ...leader, address: this.address } : leader;
  }
}
