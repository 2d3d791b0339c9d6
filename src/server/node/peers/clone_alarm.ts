/**
 * The alarm for a member that runs as two processes. It appears in the log, the events and the
 * status notes, and makes the health check fail.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import type { ClonePair } from "../../../wire/messages/hello.ts";
import type { Note } from "../../../base/note_codes.ts";
import { cloneAlarmText } from "./clone_advice.ts";
import type { Dependencies } from "../dependencies.ts";

/** How long the alarm lasts after the clone was last seen. */
const ALARM_MS = 10_000;

type Deps = Dependencies<"clock" | "logger">;

export class CloneAlarm {
  readonly #deps: Deps;
  readonly #latestClones = new Map<NodeId, { readonly pair: ClonePair; readonly atMs: number }>();

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  get notes(): Note[] {
    const sinceMs = this.#deps.clock.nowMs() - ALARM_MS;
    return [...this.#latestClones].filter(([, { atMs }]) => atMs > sinceMs)
      .map(([nodeId, { pair }]) => ({
        code: "cloned_node",
        message: cloneAlarmText(nodeId, pair),
      }));
  }

  /** Raises or extends the alarm. Each clone is logged only once. */
  raise(nodeId: NodeId, pair: ClonePair): void {
    const { clock, logger } = this.#deps;
    const isLogged = this.#latestClones.get(nodeId)?.pair.cloneId === pair.cloneId;
    this.#latestClones.set(nodeId, { pair, atMs: clock.nowMs() });
    if (isLogged) return;
    logger.error("Alarm: two processes are running as the same member", {
      event: "clone",
      node: nodeId,
      reason: cloneAlarmText(nodeId, pair),
    });
  }
}
