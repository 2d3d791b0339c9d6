/**
 * Converts the flags of `raft start` into a plan: the node's addresses, and how it bootstraps or
 * joins a cluster. `raft config` uses the same checks to report problems before a node is started.
 */
import { hostOf, isLoopbackHost, joinAddress } from "../../../base/address.ts";
import { assert } from "../../../base/assert.ts";
import {
  isLoopback,
  isWildcard,
  parseAddress,
  type Peer,
} from "../../../base/text/parse_address.ts";
import { checkSettings, settings, type SettingValues } from "../../flags/settings.ts";
import { CLUSTER_DEFAULT, startSettings } from "../../flags/start_settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { WITNESS_STORE_BYTES_DEFAULT } from "../../../base/limits.ts";
import {
  findServerSetting,
  HEARTBEATS_PER_TIMEOUT_MIN,
  rateTiming,
  type ServerSetting,
} from "../../../base/setting_rules.ts";
import { deriveClusterId } from "../../../server/startup/cluster_id.ts";
import type { NodeOptions } from "../../../server/node/options/node_options.ts";
import type { Routes } from "../../../base/runtime/runtime.ts";
import {
  type OwnMembership,
  readMembership,
} from "../../../core/storage/directory/identity_file.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import type { CommandContext } from "../../command.ts";
import { type ResolvedField, wrongTypeKeysOf } from "../../settings/resolve_settings.ts";
import { checkBackupFlags } from "./backup_flags.ts";
import { checkFindFlags, flagConflictError } from "./find_flags.ts";
import { checkStoreFlags } from "./store_flags.ts";
import { BUILT_IN } from "./user_machine.ts";

export type StartValues = SettingValues<(typeof startSettings)["shape"]>;

/**
 * How a node bootstraps or joins a cluster. With `existing`, its directory must already have one.
 */
export type Formation =
  | { readonly kind: "bootstrap" }
  | { readonly kind: "peers"; readonly peers: readonly Peer[] }
  | { readonly kind: "join"; readonly endpoints: readonly Address[]; readonly learner: boolean }
  | { readonly kind: "existing" };

export interface NodePlan {
  readonly nodeId: NodeId;
  readonly dataPath: string;
  readonly clusterName: string;
  readonly listen: Address;
  readonly advertise: Address;
  /**
   * The node's address in the cluster configuration, if it differs from `advertise`. The node keeps
   * this address if it is still reachable there.
   */
  readonly knownAs?: Address;
  /**
   * Fallback addresses for members that are not at their configured addresses. An entry without an
   * id may be any member.
   */
  readonly otherAddresses: readonly { readonly id?: NodeId; readonly address: Address }[];
  readonly formation: Formation;
}

const LISTEN_DEFAULT = "127.0.0.1:7238";

/** With `--find`, other hosts must be able to connect, so the default covers all interfaces. */
const LISTEN_FIND = "0.0.0.0:7238";

function formationFromFlags({ bootstrap, dev, peers, join, learner }: StartValues): Formation {
  const given = [
    ...(bootstrap ? ["--bootstrap"] : []),
    ...(peers === undefined ? [] : ["--peers"]),
    ...(join === undefined ? [] : ["--join"]),
  ];
  if (given.length > 1) {
    throw new UsageError(`Cannot use ${given.join(" together with ")}`, {
      fix: [
        "--bootstrap creates a single-node cluster",
        "--peers creates a cluster of all the listed nodes",
        "--join joins an existing cluster",
      ],
    });
  }
  if (learner && join === undefined) {
    throw new UsageError(
      "Cannot use --learner without --join: the initial members of a cluster are always voters",
    );
  }
  if (join !== undefined) return { kind: "join", endpoints: join, learner };
  if (peers !== undefined) return { kind: "peers", peers };
  return bootstrap || dev ? { kind: "bootstrap" } : { kind: "existing" };
}

function checkWitness(values: StartValues, known: OwnMembership | null): void {
  const { id, witness, witnessStoreBytes, stateMachine, bootstrap, peers } = values;
  if (witness && known !== null && !known.isWitness) {
    throw new UsageError(
      `Cannot use --witness on "${dataPathOf(values)}": this data directory ` +
        "belongs to a server, not a witness",
      {
        fix: [
          `to start node ${id} as a server, omit --witness`,
          "a witness must join as a new member: raft start --id NEW --data NEW_DIR --witness " +
          "--join HOST:PORT",
        ],
      },
    );
  }
  if (!witness && !known?.isWitness) {
    if (witnessStoreBytes === WITNESS_STORE_BYTES_DEFAULT) return;
    throw flagConflictError(
      "--witness-store on a node that is not a witness",
      "omit --witness-store, or add --witness to start a new witness",
    );
  }
  if (stateMachine !== BUILT_IN) {
    const fix = "use --state-machine only on the servers: a witness works with any state machine";
    throw flagConflictError("--state-machine on a witness: a witness runs no state machine", fix);
  }
  const isNew = known === null && values.find === undefined;
  const joins = values.join !== undefined && !bootstrap && peers === undefined;
  const setting = findServerSetting({ ...values, bootstraps: isNew && !joins });
  if (setting !== undefined) throw serverFlagError(setting, values);
}

function serverFlagError(
  setting: ServerSetting,
  { id, bootstrap, peers }: StartValues,
): UsageError {
  switch (setting) {
    case "api":
      return flagConflictError(
        "--api on a witness: a witness stores no state",
        "use --api only on the servers",
      );
    case "etcd":
      return flagConflictError(
        "--etcd on a witness: a witness stores no keys",
        "use --etcd only on the servers",
      );
    case "holdVersion":
      return flagConflictError(
        "--hold-version on a witness: a witness runs no state machine",
        "set --hold-version (RAFT_HOLD_VERSION) on a server instead",
      );
    case "learner":
      return flagConflictError(
        "--learner with --witness: a witness must be able to vote",
        "for a replica that does not vote, use --learner; for a voter without a copy of the " +
          "data, use --witness",
      );
    case "bootstraps": {
      const what = bootstrap ? "with --bootstrap" : peers ? "with --peers" : "without --join";
      return flagConflictError(
        `--witness ${what}: a witness can only join an existing cluster`,
        `start the servers first, then: raft start --id ${id} --witness --join HOST:PORT`,
      );
    }
  }
}

function ownPeerEntry({ id, peers }: StartValues): Peer | undefined {
  const own = peers?.find((peer) => peer.id === id);
  if (peers !== undefined && own === undefined) {
    const ids = peers.map((peer) => peer.id).join(", ");
    throw new UsageError(
      `Cannot start node ${id}: it is missing from --peers, which lists ${ids}`,
      {
        fix: ["use the same --peers on every node, and include the node itself"],
      },
    );
  }
  return own;
}

function chooseAdvertiseAddress(
  values: StartValues,
  { listen, own, known }: {
    readonly listen: Address;
    readonly own: Peer | undefined;
    readonly known: OwnMembership | null;
  },
): Address {
  const { advertise } = values;
  if (advertise !== undefined && own !== undefined && advertise !== own.address) {
    throw new UsageError(
      `Cannot advertise ${advertise}: --peers lists node ${own.id} at ${own.address}`,
      { fix: ["omit --advertise, or use the same address in both flags"] },
    );
  }
  const address = advertise ?? memberAddress(values, known) ?? own?.address ?? listen;
  if (!isWildcard(address)) return address;
  const { port } = parseAddress(listen);
  throw new UsageError(
    `Cannot advertise ${address}: other machines cannot connect to a wildcard address`,
    {
      why: ["other nodes and clients use the advertised address to connect to this node"],
      fix: [`set an address at which they can reach this machine: --advertise HOST:${port}`],
    },
  );
}

/**
 * Returns this node's address from `--peers` if that list was edited after the cluster was
 * bootstrapped, because the node may have moved. The original list is ignored: it may stay in a
 * systemd unit forever, with outdated addresses.
 */
function addressFromEditedPeers(
  { id, peers }: StartValues,
  known: OwnMembership | null,
): Address | undefined {
  if (known === null || peers === undefined) return undefined;
  const isOriginal = deriveClusterId(known.clusterName, peers) === known.clusterId;
  return isOriginal ? undefined : peers.find((peer) => peer.id === id)?.address;
}

/** Returns the address that an existing member advertises, or null if none is recorded. */
function memberAddress({ listen }: StartValues, known: OwnMembership | null): Address | null {
  const address = known?.address ?? null;
  if (address === null || listen === undefined || !isWildcard(listen)) {
    return address === null ? null : listen ?? address;
  }
  // A wildcard address cannot be advertised, so keep the recorded host.
  return joinAddress({ host: parseAddress(address).host, port: parseAddress(listen).port });
}

function otherAddressesOf({ id, peers = [], join = [] }: StartValues): NodePlan["otherAddresses"] {
  return [...peers.filter((peer) => peer.id !== id), ...join.map((address) => ({ address }))];
}

function checkJoin(endpoints: readonly Address[], advertise: Address): void {
  if (endpoints.includes(advertise)) {
    throw new UsageError(`Cannot join at ${advertise}: that is this node's own address`, {
      fix: [
        "pass the address of an existing member: --join HOST:PORT",
        "or give this node a different address with --listen",
      ],
    });
  }
  const remote = endpoints.find((endpoint) => !isLoopback(endpoint));
  if (remote === undefined || !isLoopback(advertise)) return;
  throw new UsageError(
    `Cannot join from ${advertise}: other machines cannot reach a loopback address`,
    {
      why: [
        `the cluster is at ${remote}, and its nodes would use the loopback address to connect to ` +
        "this node",
      ],
      fix: [
        "set an address at which they can reach this machine: --listen HOST:PORT, or " +
        "--advertise HOST:PORT",
      ],
    },
  );
}

/** Without this check, the "address in use" error would wrongly blame another process. */
function checkPorts(listen: Address, { http, etcd, api }: StartValues): void {
  const taken = [{ flag: "--listen", address: listen }];
  for (const [flag, address] of [["--api", api], ["--etcd", etcd], ["--http", http]] as const) {
    if (address === undefined) continue;
    const other = taken.find((one) => listenAddressesConflict(one.address, address));
    if (other !== undefined) {
      throw flagConflictError(
        `${address} for both ${other.flag} and ${flag}`,
        "use a different port for each flag",
      );
    }
    taken.push({ flag, address });
  }
}

/** True if the two addresses cannot both be bound. Port 0 selects any free port. */
function listenAddressesConflict(one: Address, other: Address): boolean {
  const { host, port } = parseAddress(one);
  const second = parseAddress(other);
  const isSameHost = host === second.host || wildcardCoversHost(one, second.host) ||
    wildcardCoversHost(other, host);
  return isSameHost && port === second.port && port !== 0;
}

/** The IPv4 wildcard does not cover IPv6 hosts. */
function wildcardCoversHost(address: Address, host: string): boolean {
  return isWildcard(address) && !(address.startsWith("0.0.0.0:") && host.includes(":"));
}

export function dataPathOf({ data, id, find, cluster = CLUSTER_DEFAULT }: StartValues): string {
  return data ?? `raft-data/${find === undefined ? id : cluster.replace(/[^\w-]/g, "_")}`;
}

function checkTiming({ heartbeatMs, electionTimeoutMs }: StartValues): void {
  if (rateTiming(heartbeatMs, electionTimeoutMs) === "safe") return;
  throw flagConflictError(
    `--election-timeout ${electionTimeoutMs}ms with --heartbeat ${heartbeatMs}ms`,
    `set --election-timeout to at least ${HEARTBEATS_PER_TIMEOUT_MIN} times --heartbeat`,
  );
}

/** Validates the discovery and backup flags. Returns true for `--id`, and false for `--find`. */
export function hasFixedId(values: StartValues): boolean {
  checkFindFlags(values);
  checkBackupFlags(values);
  checkStoreFlags(values);
  if (values.find !== undefined) return false;
  if (values.id !== undefined) return true;
  throw new UsageError("Cannot start a node without --id or --find", {
    fix: [
      "for a single-node cluster: raft start --id 1 --bootstrap",
      "for discovery, run this on every machine: raft start --find NAME --expect 3",
    ],
  });
}

/**
 * Validates the flags of a node with `--find`, and returns its directory, cluster name and address.
 * The autopilot supplies the id, the advertised address and the formation later.
 */
export function planDiscoveryNode(
  values: StartValues,
  known: OwnMembership | null,
): Pick<NodePlan, "dataPath" | "clusterName" | "listen"> {
  checkTiming(values);
  checkWitness(values, known);
  const listen = values.listen ?? LISTEN_FIND;
  checkPorts(listen, values);
  if (values.advertise !== undefined && isWildcard(values.advertise)) {
    throw new UsageError(
      `Cannot advertise ${values.advertise}: other machines cannot connect to a wildcard address`,
    );
  }
  const clusterName = values.cluster ?? known?.clusterName ?? CLUSTER_DEFAULT;
  return { dataPath: dataPathOf(values), clusterName, listen };
}

/** Plans a node that has an `--id`. `known` is null if its directory has no cluster yet. */
export function planNode(values: StartValues, known: OwnMembership | null = null): NodePlan {
  const { id } = values;
  assert(id !== undefined, "the planned node has no id");
  checkTiming(values);
  checkWitness(values, known);
  // `--peers`, `--bootstrap` and `--join` apply only to the first start.
  const formation: Formation = known === null ? formationFromFlags(values) : { kind: "existing" };
  // A restored node has no recorded address yet, so it takes its address from `--peers`.
  const restores = (values.restore ?? values.restoreFrom) !== undefined;
  const isNew = known === null || (known.address === null && restores);
  const own = isNew ? ownPeerEntry(values) : undefined;
  const listen = values.listen ?? addressFromEditedPeers(values, known) ?? known?.address ??
    own?.address ??
    LISTEN_DEFAULT;
  checkPorts(listen, values);
  const advertise = chooseAdvertiseAddress({ ...values, listen }, { listen, own, known });
  const knownAs = values.advertise === undefined ? known?.address ?? null : null;
  if (formation.kind === "join") checkJoin(formation.endpoints, advertise);
  return {
    nodeId: id,
    dataPath: dataPathOf(values),
    clusterName: values.cluster ?? known?.clusterName ?? CLUSTER_DEFAULT,
    listen,
    advertise,
    ...(knownAs === null || knownAs === advertise ? {} : { knownAs }),
    otherAddresses: known === null ? [] : otherAddressesOf(values),
    formation,
  };
}

/** These flags are omitted from suggested `raft start` commands. */
const IDENTITY_FLAGS: ReadonlySet<string> = new Set(
  [
    "id",
    "data",
    "listen",
    "advertise",
    "cluster",
    "bootstrap",
    "peers",
    "join",
    "restore",
    "restore-from",
    "new",
  ],
);

/** Returns what the node needs to suggest a corrected `raft start` command. */
export function commandLineOf(
  { peers = [], join = [] }: StartValues,
  resolved: readonly ResolvedField[],
): NonNullable<NodeOptions["commandLine"]> {
  const flags = resolved.flatMap(({ field: { flag }, raw, source }) => {
    if (source !== "flag" || IDENTITY_FLAGS.has(flag)) return [];
    if (typeof raw === "boolean") return raw ? [`--${flag}`] : [];
    return [`--${flag}`, String(raw)];
  });
  return { named: [...peers, ...join.map((address) => ({ address }))], flags };
}

/**
 * Returns the address to listen on. A joining node that has `--advertise` but no `--listen` would
 * be unreachable at the default loopback address. If the advertised address belongs to this host,
 * the node listens there instead, as it will on every later start.
 */
export async function chooseListenAddress(
  { listen, advertise, formation }: NodePlan,
  { values, routes }: { readonly values: StartValues; readonly routes: Routes | undefined },
): Promise<Address> {
  if (formation.kind !== "join" || values.listen !== undefined || routes === undefined) {
    return listen;
  }
  // Keep the default for an advertised loopback address, because a tunnel may forward that port to
  // the default port.
  if (isLoopback(advertise)) return listen;
  for (const address of await routes.lookUpOwn(hostOf(advertise)).catch(() => [])) {
    if (isLoopbackHost(address) || await routes.sourceFor(address) === address) return advertise;
  }
  return listen;
}

function settingNameInSource({ field, source }: ResolvedField): string {
  if (source === "environment") return field.environment ?? field.flag;
  return source === "file" ? field.fileKey : `--${field.flag}`;
}

async function catchUsageMessage(call: () => unknown): Promise<string | null> {
  try {
    await call();
    return null;
  } catch (error) {
    if (error instanceof UsageError) return error.message;
    throw error;
  }
}

/**
 * Returns the errors that `raft start` would report: one per invalid value, or else the first
 * conflict between values. Settings that `raft start` does not use are ignored.
 */
export async function startErrors(
  context: Pick<CommandContext, "runtime">,
  resolved: readonly ResolvedField[],
): Promise<string[]> {
  const own = resolved.filter(({ field }) => field.key in startSettings.shape);
  const raw: Record<string, unknown> = {};
  const errors: string[] = [];
  const wrongTypeKeys = wrongTypeKeysOf(own);
  for (const one of own) {
    const { field, raw: value } = one;
    if (value === undefined) continue;
    raw[field.key] = value;
    const shape = { [field.key]: startSettings.shape[field.key as keyof StartValues] };
    const group = settings(shape);
    const check = (): unknown =>
      checkSettings({ group, raw, nameOf: () => settingNameInSource(one), wrongTypeKeys });
    const message = await catchUsageMessage(check);
    if (message !== null) errors.push(message);
  }
  // The conflict checks need `--id` or `--find`, which the user may still pass on the command line.
  if (errors.length > 0 || (raw["id"] ?? raw["find"]) === undefined) return errors;
  const values = checkSettings({ group: startSettings, raw, nameOf: ({ flag }) => `--${flag}` });
  const known = await readMembership(await context.runtime(), dataPathOf(values)).catch(() => null);
  const message = await catchUsageMessage(() =>
    hasFixedId(values) ? planNode(values, known) : planDiscoveryNode(values, known)
  );
  return message === null ? [] : [message];
}
