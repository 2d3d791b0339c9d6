/** What the simulation of small disks needs from each store. */
import type { Server } from "./small_cluster.ts";
import { MIB } from "./scale.ts";

/** The size of one ordinary write. */
export const WRITE_BYTES = 8 * MIB;

/** Resolves with the message of its failure, or with null after a success. */
export type Write = () => Promise<string | null>;

export interface Workload {
  /** The size of the state, as a share of the largest size that the seed has chosen. */
  readonly fullness: number;
  /** True if the store does not estimate the size of its snapshot. */
  readonly hasUnknownSize?: boolean;
  /** True if a deletion needs so little space that it works whenever writes are only restricted. */
  readonly canAlwaysDelete?: boolean;
  grow: Write;
  /** Does not grow the state. */
  update: Write;
  /** Deletes a large part of the state. */
  delete: Write;
  /** Lets the state outgrow its disk, and then deletes all of it with one command. */
  readonly overflow?: { prepare?(): Promise<unknown>; grow: Write; delete: Write };
  /** Further writes that must succeed, by name. */
  readonly writes?: Readonly<Record<string, Write>>;
  /** Steps that leave a change incomplete, by name. */
  readonly interruptions?: Readonly<Record<string, () => Promise<unknown>>>;
  /** Set from the start of a shrink until one has finished. It follows the advice for that case. */
  repeatShrink: Write | null;
  prepare(): Promise<unknown>;
  /** Returns the space that the state needs in its own files, and in the next snapshot. */
  neededBytes(server: Server): number;
}
