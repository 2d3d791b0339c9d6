/**
 * Builds the report of an incident in one pass over its records, with bounded memory.
 *
 * The analysis does not replay the Raft core. It reports only what was recorded. If the records fit
 * two possible causes, the report names both.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";
import {
  damaged,
  type Incident,
  type IncidentHappening,
  type IncidentHeader,
} from "../incident_file.ts";
import { checkHappening } from "./check_happening.ts";
import { Elections } from "./elections.ts";
import { Journal } from "./journal.ts";
import { Lives } from "./lives.ts";
import { Machines } from "./machines.ts";
import { Outages } from "./outages.ts";
import { Scene, type Watcher } from "./scene.ts";
import type { Span, Story, StoryNode } from "./story.ts";
import { summarize } from "./summary.ts";
import { Ways } from "./ways.ts";

/** Ensures that every year has four digits. */
const WALL_MS_MAX = Date.UTC(9999, 0);

const NAME_CHARACTERS_MAX = 260;

/** Throws a `BadDataError` if the file is corrupt. */
export async function tellStory({ header, turns }: Incident): Promise<Story> {
  const { startsAtMs } = header;
  const scene = new Scene();
  const ways = new Ways(scene);
  const outages = new Outages(scene, ways);
  // `finish` is called in this order, and the outage analyzer must be last.
  const watchers: readonly Watcher[] = [
    new Lives(scene),
    new Machines(scene, header),
    new Elections(scene),
    new Journal(scene),
    ways,
    outages,
  ];
  for await (const some of turns) {
    for (const { nodeId, atMs, happenings } of some) {
      if (!(startsAtMs >= 0 && startsAtMs + atMs < WALL_MS_MAX)) {
        throw damaged("it contains an invalid timestamp");
      }
      const node = scene.node(nodeId);
      scene.nowMs = atMs;
      scene.isStanding = false;
      for (const happening of happenings) {
        checkHappening(happening, atMs);
        if (happening.type === "begin") {
          const { heartbeatMs, electionTimeoutMs } = happening;
          Object.assign(scene, { isStanding: true, heartbeatMs, electionTimeoutMs });
        } else if (isMark(happening, scene)) {
          for (const thinned of [ways.messages, scene.logs, scene.states]) thinned.mark();
        }
        for (const watcher of watchers) watcher.see(happening, node);
        scene.take(happening, node);
      }
    }
  }
  const recorded = unionOf([...scene.nodes.values()].flatMap(({ runs }) => runs));
  if (recorded.length === 0) throw damaged("it contains no events");
  for (const watcher of watchers) watcher.finish?.();
  const moments = scene.moments();
  return {
    startsAtMs,
    durationMs: scene.nowMs,
    recorded,
    ...summarize(moments, {
      scene,
      recorded,
      outages: outages.found,
      wasWritable: outages.wasWritable,
    }),
    outages: outages.found,
    moments,
    nodes: nodesOf(scene, header),
    members: scene.members,
    cuts: ways.cuts,
    messages: ways.messages.take().sort((a, b) => a[0] - b[0]),
    messagesCount: ways.messages.count,
  };
}

/** Downsampling keeps the messages and states near these inputs in full detail. */
const MARKED_INPUTS: ReadonlySet<string> = new Set([
  ...["storageStalled", "storageRoom", "transferLeadership", "connectionLost", "leaderSilent"],
]);

function isMark(happening: IncidentHappening, { isStanding }: Scene): boolean {
  if (happening.type === "input") return MARKED_INPUTS.has(happening.input.type);
  if (happening.type === "role" || happening.type === "members") return !isStanding;
  const { type } = happening;
  return type === "end" || type === "clock" || type === "truncated" || type === "installed";
}

function unionOf(spans: readonly Span[]): Span[] {
  const union: [number, number][] = [];
  for (const [fromMs, untilMs] of spans.toSorted((a, b) => a[0] - b[0])) {
    const last = union.at(-1);
    if (last !== undefined && fromMs <= last[1]) last[1] = Math.max(last[1], untilMs);
    else union.push([fromMs, untilMs]);
  }
  return union;
}

function nodesOf(scene: Scene, { names }: IncidentHeader): StoryNode[] {
  const [states, logs] = [scene.states.take(), scene.logs.take()];
  const own = <Thing>(all: readonly (readonly [NodeId, Thing])[], id: NodeId): Thing[] =>
    all.filter(([of]) => of === id).map(([, thing]) => thing);
  return [...scene.nodes.values()].sort((a, b) => a.id - b.id).map(({ id, runs }) => {
    const name = names?.[id];
    return {
      id,
      // Allow only printable ASCII, so that a name cannot send control sequences to a terminal.
      name: typeof name === "string"
        ? name.slice(0, NAME_CHARACTERS_MAX).replace(/[^ -~]/g, "?")
        : "",
      runs,
      states: own(states, id).sort((a, b) => a.atMs - b.atMs),
      logs: own(logs, id),
    };
  });
}
