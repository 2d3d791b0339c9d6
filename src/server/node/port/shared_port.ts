/**
 * One port for several groups: nodes of different clusters in one process. Each group has a
 * {@linkcode Port} of its own, with its services and its own answer to hellos, that listens to
 * nobody: the shared one reads how a connection begins, and hands it to the group that is meant.
 *
 * The id of the cluster says which that is, also one that a restored or recovered cluster had
 * before; else the name does, by which nodes join and clients come that know no id yet. Who names
 * neither means the group without a name. It is never merely the first that is there: which one
 * that is depends on who is up, and writes would go to the wrong cluster.
 *
 * @module
 */
import { InvalidRequestError } from "../../../base/errors.ts";
import type { ByteStream, Runtime } from "../../../base/runtime/runtime.ts";
import { readIdentity } from "../../../core/storage/directory/identity_file.ts";
import { helloOfClient } from "../../../core/transport/dial.ts";
import type { GreetedConnection } from "../../../core/transport/transport.ts";
import type { Address } from "../../../base/types.ts";
import { type Hello, type HelloReply, refuseHello } from "../../../core/wire/messages/hello.ts";
import type { Neighbours } from "./named_listener.ts";
import { Port, type PortOptions } from "./port.ts";

/** What all groups have in common. */
export interface SharedPortOptions extends PortOptions {
  /** Where others reach this process; `listen` unless given. */
  readonly advertise?: Address;
}

/** What a group says before it is started. */
export interface GroupPortOptions extends PortOptions {
  readonly dataPath: string;
  /** That of the data directory unless given; a new one has none. */
  readonly clusterName?: string;
}

/** A node that runs on the port. */
interface Stoppable {
  readonly stopped: Promise<unknown>;
  stop(): Promise<void>;
}

export class SharedPort extends Port {
  readonly options: SharedPortOptions;
  /** Those that listen. */
  readonly groups = new Set<GroupPort>();
  /** The names of those that start. */
  readonly #starting = new Set<string>();
  readonly #nodes = new Set<Promise<Stoppable>>();
  #following: Promise<void> | null = null;
  #stopping: Promise<void> | null = null;

  /** Creates a port that does not listen yet. */
  constructor(runtime: Runtime, options: SharedPortOptions) {
    super(runtime, options);
    this.options = options;
  }

  /** Where others reach it. */
  get reachedAt(): Address {
    return this.options.advertise ?? this.address;
  }

  /** Listens; rejects as the start of a node does. */
  async open(): Promise<void> {
    try {
      await this.certificate?.open();
      await this.listen((hello) => this.#absent(hello));
      this.certificate?.reachedAt(this.reachedAt);
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** Sees to it that the nodes of all groups reach it, from the first group on. */
  followGroups(): Promise<void> {
    const all = (): Address[] => [...this.groups].flatMap((group) => group.nodes());
    return this.#following ??= this.follow({ own: this.reachedAt, all });
  }

  /** Has `begin` start one more node, on a port of its own; it is stopped with this one. */
  async start<Node extends Stoppable>(
    options: GroupPortOptions,
    begin: (port: Port) => Promise<Node>,
  ): Promise<Node> {
    const clusterName = options.clusterName ?? await this.#nameIn(options.dataPath);
    if (this.#stopping !== null) {
      throw new InvalidRequestError("Cannot start a node: its port was stopped");
    }
    // Before its data directory is made, which belongs to the cluster for good.
    const names = [...this.groups].map(({ identity }) => identity.clusterName);
    if (this.#starting.has(clusterName) || names.includes(clusterName)) {
      const error = `Cannot start a second node of cluster "${clusterName}" on the same port`;
      throw new InvalidRequestError(`${error}: use another clusterName`);
    }
    this.#starting.add(clusterName);
    const started = begin(new GroupPort(this, options));
    this.#nodes.add(started);
    const forget = (): void => void this.#nodes.delete(started);
    try {
      const node = await started;
      void node.stopped.then(forget);
      return node;
    } catch (error) {
      forget();
      throw error;
    } finally {
      this.#starting.delete(clusterName);
    }
  }

  /** Stops every node, also one that starts, and then listens no more. */
  stop(): Promise<void> {
    return this.#stopping ??= this.#stop();
  }

  /** Hands the connection to the group that is meant. */
  override greeted(connection: GreetedConnection): void {
    const group = this.#groupOf(connection.hello);
    if (group === null) this.refuse(connection, this.#absent(connection.hello));
    else group.greeted(connection);
  }

  async #stop(): Promise<void> {
    const stops = [...this.#nodes].map((started) =>
      started.then((node) => node.stop(), () => {
        // Whoever started it is told.
      })
    );
    await Promise.all(stops);
    await this.close();
  }

  /** The name that a data directory has; what is wrong with it the start of its node says. */
  async #nameIn(dataPath: string): Promise<string> {
    const identity = await readIdentity(this.runtime, dataPath).catch(() => null);
    return identity?.clusterName ?? "";
  }

  /** Each group says who it is, and whether it took the place of the cluster that is meant. */
  #groupOf(hello: Hello): GroupPort | null {
    const groups = [...this.groups];
    const replies = groups.map((group) => group.greet(hello));
    const byId = replies.findIndex(({ clusterId, refusal }) =>
      refusal === "formerCluster" || (clusterId !== "" && clusterId === hello.clusterId)
    );
    const byName = replies.findIndex(({ clusterName }) => clusterName === hello.clusterName);
    return groups[byId < 0 ? byName : byId] ?? null;
  }

  /** It may be there in a moment: any other refusal would have a node of it give up for good. */
  #absent({ clusterName, role }: Hello): HelloReply {
    const { nodeId } = this.options;
    const nameOf = (name: string): string => name === "" ? "an unnamed cluster" : `"${name}"`;
    const others = [...this.groups].map((group) => nameOf(group.identity.clusterName));
    const reason = `Of the clusters that share this port, ${nameOf(clusterName)} was requested, ` +
      `but node ${nodeId} currently serves ${others.join(", ") || "none"}` +
      (role === "client" ? ": specify the cluster name" : "");
    return {
      ...refuseHello("notReady", reason),
      reasonCode: "cluster_not_on_port",
      nodeId,
      address: this.reachedAt,
    };
  }
}

/** The port as one group has it: what belongs to all of them stays when the group goes. */
class GroupPort extends Port {
  /** Where the nodes of its cluster are. */
  nodes: Neighbours["all"] = () => [];
  readonly #shared: SharedPort;
  readonly #clusterName: string | undefined;
  readonly #streams = new WeakSet<ByteStream>();

  constructor(shared: SharedPort, options: GroupPortOptions) {
    super(shared.runtime, options, shared);
    this.#shared = shared;
    this.#clusterName = options.clusterName;
  }

  /** What the group says of itself to anybody. */
  get identity(): HelloReply {
    return this.greet(helloOfClient({ clusterId: "", clusterName: "" }));
  }

  override get address(): Address {
    return this.#shared.address;
  }

  override listen(greet: (hello: Hello) => HelloReply): Promise<void> {
    this.greet = greet;
    const name = this.#clusterName;
    if (name !== undefined && this.identity.clusterName !== name) {
      const error = `Cannot find this cluster by the name "${name}": it was created without a name`;
      return Promise.reject(new InvalidRequestError(`${error}, so omit clusterName`));
    }
    this.connections.share(this.clients);
    this.#shared.groups.add(this);
    return Promise.resolve();
  }

  override follow({ all }: Neighbours): Promise<void> {
    this.nodes = all;
    return this.#shared.followGroups();
  }

  override greeted(connection: GreetedConnection): void {
    this.#streams.add(connection.stream);
    super.greeted(connection);
  }

  override close(): Promise<void> {
    this.#shared.groups.delete(this);
    this.connections.unshare(this.clients);
    for (const stream of this.connections.streams) {
      if (this.#streams.has(stream)) stream.destroy();
    }
    return Promise.resolve();
  }
}
