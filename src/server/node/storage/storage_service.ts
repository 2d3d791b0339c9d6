/**
 * The background tasks that monitor and maintain a node's data directory.
 *
 * @module
 */
import type { Members } from "../cluster/members.ts";
import type { NodeService } from "../node_service.ts";
import type { ThisNode } from "../this_node.ts";
import { watchDirectory } from "./directory_watch.ts";
import { cleanQuarantine } from "./quarantine_cleaner.ts";
import { savePromiseLater } from "./remembered_promises.ts";
import { watchWitnessDisk } from "./witness_disk_watch.ts";

/** The tasks end when `node.stopping` is aborted or `node.stopped` resolves. */
export function storageService(node: ThisNode, members: Members): NodeService {
  const { clock, directory, stopped, stopping: signal, timing } = node;
  return {
    onListening: () => void cleanQuarantine(node),
    onDriverStarted: (running) => {
      savePromiseLater({ ...timing, clock, identity: node.identity, members, stopped });
      watchDirectory(node, running);
      const { witness } = running.driver;
      if (witness === null) return;
      watchWitnessDisk({ clock, directory, signal, report: (fault) => witness.diskChecked(fault) });
    },
  };
}
