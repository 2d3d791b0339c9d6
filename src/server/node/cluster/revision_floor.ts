/**
 * Keeps fencing tokens increasing after a fork. Tokens are revisions, and the other side of a fork
 * may have issued higher ones. After that side has stopped, this cluster raises its revision above
 * them.
 *
 * The node stores what it knows in its identity file, because it may restart before the fork ends.
 * Every node that knows of a higher revision proposes the raise, since the leader may never have
 * reached the other side. Repeating the command has no effect.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import type { RaftClient } from "../../../client/raft_client.ts";
import { INDEX_LEAP, REVISION_ABOVE_MAX } from "../../../base/limits.ts";
import type { Index } from "../../../base/types.ts";
import type { KeyValueStore } from "../../../stores/key_value/key_value_store.ts";
import { encodeKvCommand } from "../../../wire/key_value/kv_codec.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { Dependencies } from "../dependencies.ts";
import type { IdentityWriter } from "./identity_writer.ts";

/** Allows for the revisions that the other side issues after it was last observed. */
const MARGIN = 500_000;

interface Deps extends Dependencies<"logger" | "options" | "directory" | "storage" | "driver"> {
  readonly store: KeyValueStore;
  readonly identityWriter: IdentityWriter;
  /** The other side's highest revision according to the backup destination, or 0. */
  readonly forkRevision: () => Index;
  readonly client: () => RaftClient;
}

export class RevisionFloor {
  readonly #deps: Deps;
  /** The revision that this cluster must exceed, or 0. */
  #floor: Index;
  #isRaising = false;
  #failure = "";

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#floor = deps.directory.identity.forkRevision ?? 0;
  }

  /** The difference between a revision and its log index. */
  get offset(): Index {
    return this.#deps.store.history.revisionOffset;
  }

  /** Applies only after the fork has ended. */
  get notes(): Note[] {
    if (this.#revision >= this.#targetFloor || this.#deps.driver()?.gate.areKeysOff) return [];
    const message = "a fork has ended, but this cluster still issues lower fencing tokens than " +
      "the other side did. It raises its revision as soon as it can commit a write" +
      (this.#failure && `; the last attempt failed: ${this.#failure}`);
    return [{ code: "forked_cluster", message }];
  }

  /** Records a revision that the other side of a fork has reached. */
  observe(revision: Index): void {
    const floor = this.#floorFor(revision);
    if (floor > Math.max(this.#floor, this.#revision)) this.#setFloor(floor);
  }

  /** Call this repeatedly while no fork is detected. Never rejects. */
  async raise(): Promise<void> {
    const above = this.#targetFloor;
    if (this.#revision >= above) return this.#setFloor(0);
    const driver = this.#deps.driver();
    if (this.#isRaising || !driver?.leaderContact.leader || driver.gate.areKeysOff) return;
    this.#isRaising = true;
    try {
      // This node may lag. A needless raise would discard the cluster's history.
      const client = this.#deps.client();
      if ((await new KeyValueClient(client).history()).revision >= above) return;
      await client.propose(
        encodeKvCommand({ type: "raiseRevision", above, despiteKeys: true }),
      );
      this.#failure = "";
      this.#deps.logger.info("Raised the revision above the other cluster's fencing tokens", {
        event: "revision_raised",
        above,
      });
    } catch (error) {
      this.#failure = (error as Error).message;
    } finally {
      this.#isRaising = false;
    }
  }

  /** Only the leader uses the destination, because a new member's revision is always lower. */
  get #targetFloor(): Index {
    const { driver, options } = this.#deps;
    const recorded = driver()?.leaderContact.leader?.id === options.nodeId
      ? this.#deps.forkRevision()
      : 0;
    return Math.max(this.#floor, this.#floorFor(recorded));
  }

  /**
   * A raise discards the change history, so the margin alone must not cause one for an unrelated
   * cluster with the same name. It does for two restores, which can start at the same revision.
   */
  #floorFor(revision: Index): Index {
    const isRestored = revision >= INDEX_LEAP / 2;
    return isRestored || revision > this.#revision ? floorAbove(revision) : 0;
  }

  /** Uses the last index of the log, because the state machine lags after a restart. */
  get #revision(): Index {
    return this.#deps.storage.log.lastIndex + this.offset;
  }

  #setFloor(floor: Index): void {
    if (floor === this.#floor) return;
    this.#floor = floor;
    // A failed write stops the node.
    void this.#deps.identityWriter.save({ forkRevision: floor || undefined });
  }
}

/** Rounds up, so that the identity file is rarely rewritten. Returns 0 if no raise can help. */
function floorAbove(revision: Index): Index {
  const floor = (Math.ceil(revision / MARGIN) + 1) * MARGIN;
  return revision === 0 || floor > REVISION_ABOVE_MAX ? 0 : floor;
}
