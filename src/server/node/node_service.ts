/**
 * The lifecycle hooks of the services that run alongside the consensus core. To add a feature,
 * implement the hooks that it needs and add it to `services` in node_parts.ts.
 *
 * @module
 */
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import type { Note } from "../../core/wire/messages/note_codes.ts";
import type { Running } from "./this_node.ts";

/**
 * A background service of a node. The node calls each hook at most once, and calls the services in
 * list order.
 */
export interface NodeService {
  /**
   * Called after the node has started to listen and has determined its address. A node that resumes
   * from its data directory has already started its driver. A node that bootstraps or joins has
   * not.
   */
  onListening?(): void;
  /** Called after the consensus core is created, just before the driver starts. */
  onCoreCreated?(running: Running): void;
  /** Called after the driver has started. */
  onDriverStarted?(running: Running): void;
  /** Called when the node stops. If the start failed, the other hooks may not have been called. */
  close?(): void;
  /** The problems to show in the status of a running node. */
  readonly notes?: readonly Note[];
  /** The fields to add to the status of a running node. */
  readonly statusFields?: Partial<RaftStatus>;
}
