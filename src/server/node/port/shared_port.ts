/**
 * One listening port for several groups. A group is a node, and the groups in one process belong to
 * different clusters. Each group has its own {@linkcode Port} without a listener.
 *
 * A connection is routed by the cluster id in its hello, which may be the former id of a restored
 * or recovered cluster. If no id matches, the cluster name is used, because joining nodes and new
 * clients do not know the id yet. A hello with neither goes to the group without a name.
 *
 * There is deliberately no fallback to the first group. Which group is first depends on which nodes
 * are running, so writes could go to the wrong cluster.
 *
 * @module
 */
import { InvalidRequestError } from "../../../base/errors.ts";
import type { ByteStream, Runtime } from "../../../base/runtime/runtime.ts";
import { readIdentity } from "../../../core/storage/directory/identity_file.ts";
import { helloOfClient } from "../../../wire/connection/dial.ts";
import type { InboundConnection } from "../../../core/transport/transport.ts";
import type { Address } from "../../../base/types.ts";
import { type Hello, type HelloReply, refuseHello } from "../../../wire/messages/hello.ts";
import type { NodeAddresses } from "./named_listener.ts";
import { Port, type PortOptions } from "./port.ts";

export interface SharedPortOptions extends PortOptions {
  /** Default: the `listen` address. */
  readonly advertise?: Address;
}

export interface GroupPortOptions extends PortOptions {
  readonly dataPath: string;
  /** Default: the name stored in the data directory, or no name for a new directory. */
  readonly clusterName?: string;
}

interface Stoppable {
  readonly stopped: Promise<unknown>;
  stop(): Promise<void>;
}

export class SharedPort extends Port {
  readonly options: SharedPortOptions;
  readonly groups = new Set<GroupPort>();
  /** The cluster names of the groups that are starting. */
  readonly #startingClusterNames = new Set<string>();
  readonly #nodes = new Set<Promise<Stoppable>>();
  #following: Promise<void> | null = null;
  #stopping: Promise<void> | null = null;

  constructor(runtime: Runtime, options: SharedPortOptions) {
    super(runtime, options);
    this.options = options;
  }

  get advertisedAddress(): Address {
    return this.options.advertise ?? this.address;
  }

  async open(): Promise<void> {
    try {
      await this.certificate?.open();
      await this.listen((hello) => this.#unknownClusterReply(hello));
      this.certificate?.setAdvertised(this.advertisedAddress);
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  /** Adds the listeners that peers need. The first call also covers later groups. */
  followGroups(): Promise<void> {
    const all = (): Address[] => [...this.groups].flatMap((group) => group.nodeAddresses());
    return this.#following ??= this.follow({ own: this.advertisedAddress, all });
  }

  /** Calls `begin` with a new group port. The node is stopped when the shared port stops. */
  async start<Node extends Stoppable>(
    options: GroupPortOptions,
    begin: (port: Port) => Promise<Node>,
  ): Promise<Node> {
    const clusterName = options.clusterName ?? await this.#storedClusterName(options.dataPath);
    if (this.#stopping !== null) {
      throw new InvalidRequestError("Cannot start a node: its port was stopped");
    }
    // Check the name before the data directory is created and permanently tied to it.
    const names = [...this.groups].map(({ identity }) => identity.clusterName);
    if (this.#startingClusterNames.has(clusterName) || names.includes(clusterName)) {
      const error = `Cannot start a second node of cluster "${clusterName}" on the same port`;
      throw new InvalidRequestError(`${error}: use another clusterName`);
    }
    this.#startingClusterNames.add(clusterName);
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
      this.#startingClusterNames.delete(clusterName);
    }
  }

  /** Stops all nodes, including those that are still starting, and then stops listening. */
  stop(): Promise<void> {
    return this.#stopping ??= this.#stop();
  }

  override dispatch(connection: InboundConnection): void {
    const group = this.#findGroupForHello(connection.hello);
    if (group === null) this.refuse(connection, this.#unknownClusterReply(connection.hello));
    else group.dispatch(connection);
  }

  async #stop(): Promise<void> {
    const stops = [...this.#nodes].map((started) =>
      started.then((node) => node.stop(), () => {
        // The caller of `start` receives this error.
      })
    );
    await Promise.all(stops);
    await this.close();
  }

  /** Ignores read errors, because the start of the node reports them. */
  async #storedClusterName(dataPath: string): Promise<string> {
    const identity = await readIdentity(this.runtime, dataPath).catch(() => null);
    return identity?.clusterName ?? "";
  }

  /** A group's reply gives its id and name, and shows whether it replaced the requested cluster. */
  #findGroupForHello(hello: Hello): GroupPort | null {
    const groups = [...this.groups];
    const replies = groups.map((group) => group.replyTo(hello));
    const byId = replies.findIndex(({ clusterId, refusal }) =>
      refusal === "formerCluster" || (clusterId !== "" && clusterId === hello.clusterId)
    );
    const byName = replies.findIndex(({ clusterName }) => clusterName === hello.clusterName);
    return groups[byId < 0 ? byName : byId] ?? null;
  }

  /**
   * Uses `notReady`, because the group may start soon and other codes could make a peer give up.
   */
  #unknownClusterReply({ clusterName, role }: Hello): HelloReply {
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
      address: this.advertisedAddress,
    };
  }
}

/** One group's view of the shared port. Closing it leaves the shared listener open. */
class GroupPort extends Port {
  /** Returns the addresses of the nodes in this group's cluster. */
  nodeAddresses: NodeAddresses["all"] = () => [];
  readonly #sharedPort: SharedPort;
  readonly #clusterName: string | undefined;
  readonly #streams = new WeakSet<ByteStream>();

  constructor(shared: SharedPort, options: GroupPortOptions) {
    super(shared.runtime, options, shared);
    this.#sharedPort = shared;
    this.#clusterName = options.clusterName;
  }

  /** The group's reply to an anonymous client, which contains its cluster id and name. */
  get identity(): HelloReply {
    return this.replyTo(helloOfClient({ clusterId: "", clusterName: "" }));
  }

  override get address(): Address {
    return this.#sharedPort.address;
  }

  override get isUserCheckUnsupported(): boolean {
    return this.#sharedPort.isUserCheckUnsupported;
  }

  override listen(replyTo: (hello: Hello) => HelloReply): Promise<void> {
    this.replyTo = replyTo;
    const name = this.#clusterName;
    if (name !== undefined && this.identity.clusterName !== name) {
      const error = `Cannot find this cluster by the name "${name}": it was created without a name`;
      return Promise.reject(new InvalidRequestError(`${error}, so omit clusterName`));
    }
    this.connections.addSharingNode(this.clients);
    this.#sharedPort.groups.add(this);
    return Promise.resolve();
  }

  override follow({ all }: NodeAddresses): Promise<void> {
    this.nodeAddresses = all;
    return this.#sharedPort.followGroups();
  }

  override dispatch(connection: InboundConnection): void {
    this.#streams.add(connection.stream);
    super.dispatch(connection);
  }

  override close(): Promise<void> {
    this.#sharedPort.groups.delete(this);
    this.connections.removeSharingNode(this.clients);
    for (const stream of this.connections.streams) {
      if (this.#streams.has(stream)) stream.destroy();
    }
    return Promise.resolve();
  }
}
