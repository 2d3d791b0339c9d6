/**
 * The hooks with which a node handles edits to the code of a _typed state machine_: one that an
 * application defines with an initial state and TypeScript handlers. The stored state outlives the
 * code. For example, if an edit adds `tags: []` to the initial state, older snapshots lack that
 * field.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

export interface MachineEdits {
  /** How the restored state differs from the initial state in the current code. */
  readonly fields: {
    /**
     * The node sets this on a development server (`dev: true`). Restoring a snapshot then copies
     * new fields from the initial state, instead of listing them in `missing`.
     */
    fillsNewFields: boolean;
    /** The fields of the initial state that a snapshot lacked. A migration empties the list. */
    readonly missing: readonly string[];
    /**
     * On a development server, describes the missing nested fields and the changed types. It is absent
     * if the state machine bundles release 0.6.0 of the library.
     */
    readonly mismatches?: readonly string[];
  };
  /**
   * A timer is blocked if the current code does not accept its input. This releases such timers, so
   * that edited code tries them after the next start. It changes the state without a log entry, so
   * afterwards the node may only take its last snapshot and stop.
   */
  unblockTimers(): void;
  /**
   * Records the current hash of all writes for the applied `index`, even if no command has run yet.
   * Two servers compare these hashes to detect that their code differs.
   */
  rememberHash(index: Index): void;
}
