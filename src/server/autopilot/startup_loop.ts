/**
 * The loop that a node with an empty data directory runs until it can bootstrap, join or restore a
 * cluster. Each round probes the other nodes, lists the backup destination and calls
 * `decideStartup`. Meanwhile the loop listens on the node's port, and responds to handshakes with
 * its startup state.
 *
 * With discovery, that state is written to disk before other nodes can see it. After a crash, the
 * node therefore requests a node id with the same instance id, and stays committed to the same
 * initial members.
 *
 * @module
 */
import { NO_QUORUM_FIX } from "./autopilot_advice.ts";
import type { Backup } from "../backup/destination/backup_names.ts";
import { isSameMembers } from "../../core/consensus/quorum.ts";
import { DeniedError, NotFoundError, RefusedError } from "../../base/errors.ts";
import { BOOTSTRAP_DELAY_MS, JOINER_PROBE_MS } from "../../base/limits.ts";
import { Port } from "../node/port/port.ts";
import { pause } from "../../base/runtime/pause.ts";
import { randomHexId } from "../../base/runtime/runtime.ts";
import { chooseOrigin } from "../startup/choose_origin.ts";
import { decideStartup } from "../startup/decide_startup.ts";
import {
  adviseOnStartup,
  SKIP_WAIT_FLAG,
  type StartupAdvice,
  withOptionNames,
} from "../startup/startup_advice.ts";
import type { StartupDecision, StartupReason } from "../startup/startup_decision.ts";
import {
  type DirectoryState,
  emptyBootstrapState,
  recordedClusters,
  type StartupFormation,
  type StartupOptions,
} from "../startup/startup_facts.ts";
import { syncAncestors } from "../../core/storage/directory/directory_steps.ts";
import { readBootstrap, writeBootstrap } from "../../core/storage/directory/bootstrap_file.ts";
import type { InboundConnection } from "../../core/transport/transport.ts";
import { type Address, ANY_ID, type ClusterId, type NodeId } from "../../base/types.ts";
import { type HelloReply, refuseHello } from "../../wire/messages/hello.ts";
import { encodeHandshake } from "../../wire/messages/hello_codec.ts";
import { withUninitializedPrefix } from "../../base/message_text.ts";
import type { BootstrapState } from "../../wire/messages/bootstrap_state.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import type { AutopilotOptions, DiscoverySettings } from "./autopilot_options.ts";
import type { ProbeOutcome } from "./admin_client.ts";
import { type ListingResult, StartupListing } from "./startup_listing.ts";
import { StartupProbes } from "./startup_probes.ts";
import { WaitReporter } from "./wait_reporter.ts";

/** The handshake reply must also have space for the list of initial members. */
const REASON_LENGTH_MAX = 500;

/** These wait reasons imply that a cluster may exist, so the node does not report itself as ready. */
const CLUSTER_EXISTS: ReadonlySet<StartupReason["code"]> = new Set(
  [
    "two_clusters",
    "foreign_cluster",
    "not_a_member",
    "not_a_drill",
    "cluster_alive",
    "cluster_lost",
    "untrusted",
  ] as const,
);

export type StartupOutcome =
  | { readonly action: "restore"; readonly backup: Backup; readonly own: BootstrapState }
  | (StartupDecision & { readonly action: "bootstrap"; readonly own: BootstrapState })
  /** A node with a configured id sends its join request to these endpoints. */
  | { readonly action: "join"; readonly clusterId: ClusterId; readonly endpoints: Address[] }
  /** The cluster has assigned an id to a node that uses discovery. */
  | { readonly action: "enroll"; readonly nodeId: NodeId; readonly first: Partial<Identity> };

export class StartupLoop {
  readonly #options: AutopilotOptions;
  readonly #formingClusterId: ClusterId | null;
  readonly #port: Port;
  readonly #probes: StartupProbes;
  readonly #backupListing: StartupListing | null;
  readonly #waitReporter: WaitReporter;
  #bootstrapState!: BootstrapState;
  #address: Address | null;
  /**
   * True after the node has decided between restoring a backup and starting empty. Until then, a
   * node with a configured id hides its startup state.
   */
  #hasChosenRestoreOrEmpty = false;
  /** Since when all initial members have proposed the same member list, or null. */
  #membersAgreedAtMs: number | null = null;

  /** See {@linkcode DirectoryState} for `formingClusterId`. */
  constructor(options: AutopilotOptions, formingClusterId: ClusterId | null) {
    const { runtime, named, backups } = options;
    this.#options = options;
    this.#formingClusterId = formingClusterId;
    this.#address = named?.address ?? null;
    this.#port = new Port(runtime, { ...options, nodeId: named?.nodeId ?? ANY_ID });
    this.#probes = new StartupProbes(options);
    this.#backupListing = backups === undefined ? null : new StartupListing(options, backups);
    this.#waitReporter = new WaitReporter(options, "Waiting to join or create a cluster");
  }

  /**
   * Resolves with null if the process is stopped first. The caller must hold the directory lock.
   */
  async run(): Promise<StartupOutcome | null> {
    const { runtime, dataPath, signal, discovery } = this.#options;
    await this.#port.certificate?.open(dataPath);
    const stored = discovery && await readBootstrap(runtime, dataPath);
    // Fsync first, because files left by a killed process may be visible but not yet durable.
    await syncAncestors(runtime.files, dataPath);
    await this.#saveBootstrapState(stored ?? this.#newState());
    this.#port.addService({ take: (connection) => this.#replyToHello(connection) });
    await this.#port.listen(() => this.#helloReply);
    while (!signal.aborted) {
      const outcome = await this.#runRound();
      if (signal.aborted) break;
      if (outcome === "again") continue;
      if (outcome !== null) return outcome;
      await pause(JOINER_PROBE_MS, { clock: runtime.clock, signal });
    }
    return null;
  }

  /** During a restore the caller delays this call, so that other nodes can see the restore. */
  async close(): Promise<void> {
    this.#probes.close();
    this.#backupListing?.close();
    await this.#port.close();
  }

  #newState(): BootstrapState {
    const { runtime, discovery, program: { formatMax, holdsFormat } } = this.#options;
    const state = emptyBootstrapState(randomHexId(runtime.random));
    return discovery?.joinsAs === "addSpare" && !holdsFormat ? { ...state, formatMax } : state;
  }

  /** Returns null if the node must wait, or "again" to start the next round immediately. */
  async #runRound(): Promise<StartupOutcome | "again" | null> {
    const { clusterName, named, signal, program: { machineKind } } = this.#options;
    const { configured, discoveryFailure } = await this.#discover();
    const listed = await this.#backupListing?.read() ?? null;
    const backups = listed?.facts ?? null;
    const address = this.#address;
    if (address !== null) this.#port.advertise(address);
    const nodeId = named?.nodeId ?? ANY_ID;
    const options: StartupOptions = {
      clusterName,
      nodeId,
      address,
      machineKind,
      formation: this.#formation,
    };
    const origin = chooseOrigin({ options, backups });
    this.#hasChosenRestoreOrEmpty = typeof origin === "string";
    if (!this.#bootstrapState.isWritten) {
      this.#bootstrapState = { ...this.#bootstrapState, restores: origin === "backup" };
    }
    const { probes, outcomes } = await this.#probes.runRound(
      { ...options, instanceId: this.#bootstrapState.instanceId },
      { configured, recorded: recordedClusters(backups).flatMap(({ addresses }) => addresses) },
    );
    if (signal.aborted) return null;
    const own = this.#bootstrapState;
    const directory: DirectoryState = {
      kind: "empty",
      own,
      formingClusterId: this.#formingClusterId,
    };
    const decision = decideStartup({ options, directory, probes, discoveryFailure, backups });
    switch (decision.action) {
      case "propose":
        return await this.#proposeInitialMembers(decision);
      case "bootstrap":
        return { ...decision, own };
      case "restore":
        return { action: "restore", backup: listed!.latest!, own };
      case "withdraw":
        await this.#saveBootstrapState({ ...own, founders: [], isWritten: false, restores: false });
        return null;
      case "join":
        this.#stopProposing();
        return await this.#join(decision.clusterId!, { outcomes, configured });
      case "wait":
        this.#stopProposing();
        return this.#reportStartupReason(decision.reason, listed);
      case "refuse":
        throw listed?.error ?? cannotCreateError(decision.reason, this.#advise(decision.reason));
      case "resume":
        throw new Error('Unexpected startup action "resume" for an empty data directory');
    }
  }

  get #formation(): StartupFormation {
    const { discovery, named } = this.#options;
    if (discovery === null) return named!.formation;
    return { kind: "find", expect: mayBootstrap(discovery) ? discovery.expect : null };
  }

  async #discover(): Promise<{ configured: Address[]; discoveryFailure: string | null }> {
    const { discovery, named } = this.#options;
    if (discovery === null) {
      const { formation, nodeId } = named!;
      const peers = formation.kind === "peers" ? formation.peers : [];
      const configured = peers.filter(({ id }) => id !== nodeId).map(({ address }) => address);
      return { configured, discoveryFailure: null };
    }
    this.#address = await discovery.resolver.ownAddress(null);
    if (this.#address !== null) this.#port.certificate?.setAdvertised(this.#address);
    const committed = this.#bootstrapState.isWritten
      ? this.#bootstrapState.founders.map(({ address }) => address)
      : [];
    try {
      const found = await discovery.resolver.addresses();
      return { configured: [...found, ...committed], discoveryFailure: null };
    } catch (error) {
      return { configured: committed, discoveryFailure: (error as Error).message };
    }
  }

  async #proposeInitialMembers(
    proposal: StartupDecision & { readonly action: "propose" },
  ): Promise<"again" | null> {
    const { members: founders, lacking, restores, firstFormat } = proposal;
    if (this.#options.discovery === null) {
      this.#bootstrapState = { ...this.#bootstrapState, founders, restores, isWritten: true };
      return "again";
    }
    const nowMs = this.#options.runtime.clock.nowMs();
    const isNew = !isSameMembers(founders, this.#bootstrapState.founders);
    this.#bootstrapState = { ...this.#bootstrapState, founders, restores };
    if (isNew || lacking.length > 0) this.#membersAgreedAtMs = null;
    else if (nowMs - (this.#membersAgreedAtMs ??= nowMs) >= BOOTSTRAP_DELAY_MS) {
      await this.#saveBootstrapState({ ...this.#bootstrapState, firstFormat, isWritten: true });
    }
    const addresses = (lacking.length > 0 ? lacking : founders).map((one) => one.address).join(
      ", ",
    );
    this.#waitReporter.report(
      lacking.length > 0
        ? `${addresses} does not propose the same initial members and backup yet`
        : `this node is about to create the cluster with ${addresses}`,
      { isUninitialized: true },
    );
    return null;
  }

  /** Withdraws the proposed initial members, unless the node has already written them to disk. */
  #stopProposing(): void {
    this.#membersAgreedAtMs = null;
    if (this.#bootstrapState.isWritten && this.#options.discovery !== null) return;
    this.#bootstrapState = { ...this.#bootstrapState, founders: [], isWritten: false };
  }

  async #join(
    clusterId: ClusterId,
    seen: { readonly outcomes: readonly ProbeOutcome[]; readonly configured: readonly Address[] },
  ): Promise<StartupOutcome | null> {
    const { discovery, logger } = this.#options;
    const outcomes = seen.outcomes.filter(({ reply }) => reply?.clusterId === clusterId);
    if (discovery === null) {
      const endpoints = new Set([...outcomes.map(({ address }) => address), ...seen.configured]);
      return { action: "join", clusterId, endpoints: [...endpoints] };
    }
    // Persist that a cluster exists, so that this directory never bootstraps an empty cluster
    // afterwards.
    if (this.#bootstrapState.knownClusterId === "") {
      await this.#saveBootstrapState({ ...this.#bootstrapState, knownClusterId: clusterId });
    }
    const address = this.#address;
    if (address === null) return this.#reportWaiting(this.#formatReason({ code: "no_address" }));
    const { admin } = this.#probes;
    const leader = await admin.findLeader(outcomes);
    // A node of another cluster may have taken over the leader's address.
    if (leader?.reply.clusterId !== clusterId) {
      return this.#reportWaiting(`the cluster has no leader; if this persists, ${NO_QUORUM_FIX}`);
    }
    const { instanceId } = this.#bootstrapState;
    const change = { action: discovery.joinsAs, id: ANY_ID, address, instanceId };
    const attempt = await admin.changeMembership(leader.address, change, clusterId);
    if (attempt.answer === null) return this.#reportWaiting(attempt.reason);
    const { givenId: nodeId, configurationIndex: joinIndex } = attempt.answer;
    if (nodeId === undefined) {
      return this.#reportWaiting("the leader has not assigned an id to this node yet");
    }
    logger.info("Node id assigned by the cluster", {
      event: "id_assigned",
      code: "id_assigned",
      nodeId,
      clusterId,
    });
    // Store the leader's address, because discovery may not return any member.
    const { nodeId: id, instanceId: ofLeader } = leader.reply;
    const members = [{ id, address: leader.address, instanceId: ofLeader }];
    return { action: "enroll", nodeId, first: { instanceId, clusterId, joinIndex, members } };
  }

  #reportStartupReason(reason: StartupReason, listed: ListingResult | null): null {
    const { code } = reason;
    const { startCommand } = this.#options;
    const isUninitialized = !CLUSTER_EXISTS.has(code) && this.#bootstrapState.knownClusterId === "";
    const text = code === "destination_unreadable"
      ? listed!.error!.message
      : this.#formatReason(reason);
    const command = code === "may_be_alive" ? startCommand?.concat(" ", SKIP_WAIT_FLAG) : undefined;
    this.#waitReporter.report(text, { isUninitialized, code, command });
    return null;
  }

  #reportWaiting(reason: string): null {
    this.#waitReporter.report(reason);
    return null;
  }

  #formatReason(reason: StartupReason): string {
    const { message, fix } = this.#advise(reason);
    return fix.length === 0 ? message : `${message}: ${fix.join("; ")}`;
  }

  #advise(reason: StartupReason): StartupAdvice {
    const { clusterName, discovery, backups, namesOptions } = this.#options;
    const advice = adviseOnStartup(reason, {
      clusterName,
      discovery: discovery?.resolver.source ?? "",
      destination: backups?.destination.name ?? "",
      restoreAfterMs: backups?.restoreAfterMs ?? 0,
      restoreFrom: backups?.restoreFrom,
    });
    return namesOptions ? withOptionNames(advice) : advice;
  }

  async #saveBootstrapState(own: BootstrapState): Promise<void> {
    const { runtime, dataPath, discovery } = this.#options;
    if (discovery !== null) await writeBootstrap(runtime.files, dataPath, own);
    this.#bootstrapState = own;
  }

  get #helloReply(): HelloReply {
    const { clusterName, program, discovery, named } = this.#options;
    const own = this.#bootstrapState;
    // If this node never bootstraps, other nodes need its state only if it knows of an existing
    // cluster.
    const showsState = discovery === null
      ? this.#hasChosenRestoreOrEmpty
      : mayBootstrap(discovery) || own.knownClusterId !== "";
    const reason = discovery === null
      ? this.#waitReporter.reason
      : withUninitializedPrefix(this.#waitReporter.reason);
    return {
      ...refuseHello("notReady", reason.slice(0, REASON_LENGTH_MAX)),
      ...(discovery !== null && { reasonCode: "uninitialized" }),
      ...program,
      clusterName,
      nodeId: named?.nodeId ?? ANY_ID,
      address: this.#address ?? "",
      instanceId: own.instanceId,
      ...(showsState && { newcomer: own }),
    };
  }

  #replyToHello({ hello, stream }: InboundConnection): boolean {
    if (hello.clusterName === this.#options.clusterName) this.#probes.noteInboundHello(hello);
    stream.write(encodeHandshake({ type: "helloReply", reply: this.#helloReply }));
    stream.close();
    return true;
  }
}

/** False for a learner, a witness, and a node that only joins. */
function mayBootstrap({ joinsAs, expect }: DiscoverySettings): boolean {
  return joinsAs === "addSpare" && expect > 0;
}

function cannotCreateError({ code }: StartupReason, { message, fix }: StartupAdvice): Error {
  const text = `Cannot create a cluster: ${message}`;
  if (code === "untrusted") return new DeniedError(text, { fix });
  const isMissing = code === "no_backup" || code === "backups_unusable";
  return isMissing ? new NotFoundError(text, { fix }) : new RefusedError(text, [], { fix });
}
