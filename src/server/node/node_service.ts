/**
 * The lifecycle hooks of the services that run alongside the consensus core. To add a feature,
 * implement the hooks that it needs and add it to `services` in node_parts.ts.
 *
 * @module
 */
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import type { Note } from "../../core/wire/messages/note_codes.ts";
import type { Running } from "./this_node.ts";

/** The node calls each hook at most once, and calls the services in list order. */
export interface NodeService {
  /**
   * Called after the node listens and knows its address. Only a node that resumes from its data
   * directory has started its driver by then.
   */
  onListening?(): void;
  /** Called just before the driver starts. */
  onCoreCreated?(running: Running): void;
  onDriverStarted?(running: Running): void;
  /** If the start failed, the other hooks may not have been called. */
  close?(): void;
  readonly notes?: readonly Note[];
  readonly statusFields?: Partial<RaftStatus>;
}
