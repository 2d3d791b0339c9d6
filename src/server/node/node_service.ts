/**
 * The lifecycle of the services that run beside the consensus core. A new feature implements the
 * members that it needs, and is added to `services` in node_parts.ts.
 *
 * @module
 */
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import type { Note } from "../../core/wire/messages/note_codes.ts";
import type { Running } from "./this_node.ts";

/** A service of a node. The node calls each hook at most once, in the order of its services. */
export interface NodeService {
  /**
   * The node listens and knows its address. A node that resumes from its data directory has started
   * its driver by then; a node that bootstraps or joins has not.
   */
  onListening?(): void;
  /** The consensus core exists, and the driver is about to start. */
  onCoreCreated?(running: Running): void;
  /** The driver has started. */
  onDriverStarted?(running: Running): void;
  /** The node is stopping. After a failed start, the other hooks may not have run. */
  close?(): void;
  /** The problems to show in the status of a running node. */
  readonly notes?: readonly Note[];
  /** The fields to add to the status of a running node. */
  readonly statusFields?: Partial<RaftStatus>;
}
