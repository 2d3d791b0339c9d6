/** Three simulated nodes whose application has several releases. */
import {
  joinChunks,
  type MachineVersions,
  type StateMachine,
  type VersionedStateMachine,
} from "../../../mod.ts";
import type { NodeId } from "../../../src/base/types.ts";
import { addressOf, MembershipWorld, type MemberStart } from "./cluster/membership_world.ts";

export const IDS = [1, 2, 3];

const PEERS = IDS.map((id) => ({ id, address: addressOf(id) }));

export const encode = (value: unknown): Uint8Array =>
  new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes: Uint8Array): unknown => JSON.parse(new TextDecoder().decode(bytes));

/**
 * A state machine that adds numbers. Version 2 caps each addition at 10 and accepts "double". The
 * state records each upgrade, and a snapshot must be restored under the version that wrote it.
 */
export function release(oldest: number, newest: number): VersionedStateMachine {
  const machineVersions: MachineVersions = { oldest, newest };
  let state = { total: 0, upgrades: [] as number[] };
  const own = (version: number): number => {
    if (version >= oldest && version <= newest) return version;
    throw new Error(`told version ${version}`);
  };
  return {
    machineVersions,
    versionOf: (command) => newest >= 2 && decode(command) === "double" ? 2 : 1,
    upgrade: ({ version }) => void state.upgrades.push(own(version)),
    refusal: (command, { version }) => decode(command) === 0 && own(version) < 2 ? "Zero" : null,
    apply(command, { version }) {
      const asked = decode(command);
      if (asked === "double" && own(version) >= 2) state.total *= 2;
      else if (typeof asked !== "number") throw new Error(`no such command: ${asked}`);
      else state.total += own(version) >= 2 ? Math.min(asked, 10) : asked;
      return encode(state.total);
    },
    query: (_, { version }) => encode({ ...state, version: own(version) }),
    takeSnapshot: ({ version }) => [encode([own(version), state])].values(),
    async restoreSnapshot(chunks, { version }) {
      const [written, restored] = decode(await joinChunks(chunks)) as [number, typeof state];
      if (written !== own(version)) throw new Error(`version ${written} read as ${version}`);
      state = restored;
    },
  };
}

/** Like `release`, but it runs one version and does not declare it. */
export function unversioned(version: number): StateMachine {
  const machine = release(version, version);
  return {
    apply: (command, context) => machine.apply(command, { ...context, version }),
    query: (query, context) => machine.query(query, { ...context, version }),
    takeSnapshot: () => machine.takeSnapshot({ version }),
    restoreSnapshot: (chunks) => machine.restoreSnapshot(chunks, { version }),
  };
}

export class ReleaseWorld extends MembershipWorld {
  /** Bootstraps three nodes. */
  static async formed(seed: string, make: () => StateMachine): Promise<ReleaseWorld> {
    const world = new ReleaseWorld(seed);
    for (const id of IDS) {
      world.start(id, { formation: { kind: "peers", peers: PEERS }, stateMachine: make() });
    }
    await world.settled(IDS);
    return world;
  }

  /** Restarts a node with another state machine, and gives the nodes time to reconnect. */
  async deploy(id: NodeId, stateMachine: StateMachine, way: MemberStart = {}): Promise<void> {
    this.start(id, { stateMachine, ...way });
    await this.pass(5_000);
  }

  /** Applies a command through the embedded client of node `id`. */
  async send(command: unknown, id: NodeId = 1): Promise<unknown> {
    return decode((await this.settle(this.node(id).raft!.client.propose(encode(command)))).result);
  }

  async read(id: NodeId): Promise<unknown> {
    return decode((await this.settle(this.node(id).raft!.query(new Uint8Array()))).result);
  }

  async lead(id: NodeId): Promise<void> {
    await this.settle(this.node(id).raft!.client.transferLeadership({ target: id }));
  }
}
