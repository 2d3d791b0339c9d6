/**
 * The names and types of the dependencies that several parts of a node have. Each part declares the
 * ones that it uses, and node_parts.ts passes them to its constructor.
 *
 * @module
 */
import type { TaskScope } from "../../base/runtime/task_scope.ts";
import type { DriverLoop } from "../../core/driver/driver_loop.ts";
import type { TcpTransport } from "../../core/transport/tcp_transport.ts";
import type { Journal } from "../observability/journal.ts";
import type { Clock, Runtime } from "../../base/runtime/runtime.ts";
import type { DataDirectory } from "../../core/storage/directory/data_directory.ts";
import type { RaftStorage } from "../../core/storage/stores.ts";
import type { Address } from "../../base/types.ts";
import type { Port } from "./port/port.ts";
import type { NodeOptions } from "./options/node_options.ts";
import type { RaftTiming } from "./options/derived_options.ts";

interface DependencyTypes {
  readonly runtime: Runtime;
  readonly clock: Clock;
  readonly logger: Journal;
  readonly options: NodeOptions;
  /** Undefined without discovery. */
  readonly discovery: NodeOptions["found"];
  readonly timing: RaftTiming;
  readonly directory: DataDirectory;
  readonly storage: RaftStorage;
  readonly port: Port;
  readonly transport: TcpTransport;
  /** Sets timers that are cancelled when the shutdown begins. */
  readonly timers: Pick<TaskScope, "setTimer">;
  /** Aborted when the shutdown begins. */
  readonly signal: AbortSignal;
  /** The listeners that run after entries are applied. */
  readonly afterApplied: Pick<Set<() => void>, "add" | "delete">;
  /** Returns null until the node has bootstrapped, joined or resumed a cluster. */
  readonly driver: () => DriverLoop | null;
  /** Returns the address at which other nodes and clients reach this node. */
  readonly ownAddress: () => Address;
  readonly uptimeMs: () => number;
  /** Stops the node because of a fatal error. */
  readonly fail: (error: Error) => void;
}

export type Dependencies<Name extends keyof DependencyTypes> = Pick<DependencyTypes, Name>;
