/**
 * Serializes a simulation for a URL: the scenario, the user's actions and the displayed time. A
 * replay reproduces the rest. A digest of the resulting state detects a truncated link, or a Raft
 * core that behaves differently.
 *
 * The text uses only letters, digits and `-._~`, which all applications recognize as part of a
 * link. Sections are separated by `-`, actions by `.`, and fields by `_`. Numbers are in base 36.
 * The time of an action is relative to the previous action.
 *
 * @module
 */
import type { Action, Scenario, TimedAction } from "./world.ts";
import { worldSettings } from "./world_settings.ts";

export interface TapeData {
  readonly scenario: Scenario;
  readonly actions: readonly TimedAction[];
  readonly nowMs: number;
}

/** The message of this error is shown to the user. */
export class LinkError extends Error {
  /** The class name, stable under minification. */
  override readonly name = "LinkError";

  constructor(options?: ErrorOptions) {
    const reason = "This link is incomplete, or comes from a different version of this page";
    super(`${reason}: copy the link again, or start over`, options);
  }
}

/** Change this version if the format changes. */
const VERSION = "1";

/** Never reuse a letter for a different action. */
const letters: Readonly<Record<Action["type"], string>> = {
  kill: "k",
  restart: "r",
  isolate: "i",
  split: "s",
  heal: "h",
  slow: "l",
  expire: "e",
  propose: "p",
  add: "a",
  remove: "d",
};

/**
 * Serializes a simulation's scenario, actions and time for a URL. The caller appends the digest.
 */
export function writeTape({ scenario, actions, nowMs }: TapeData): string {
  const { seed, voters, spares, before, startMs } = scenario;
  const numbers = [seed, voters, spares, startMs, nowMs].map((one) => one.toString(36));
  return [VERSION, ...numbers, writeActions(before, 0), writeActions(actions, startMs)].join("-");
}

/** Parses the text of a simulation from a URL. Throws a {@linkcode LinkError} if it is invalid. */
export function readTape(text: string): TapeData {
  const [version, seed, voters, spares, start, now, before, actions, ...rest] = text.split("-");
  if (version !== VERSION || actions === undefined || rest.length > 0) throw new LinkError();
  const { lengthMaxMs, nodesMax } = worldSettings;
  const voterCount = readNumber(voters, { min: 1, max: nodesMax });
  const spareCount = readNumber(spares, { max: nodesMax - voterCount });
  const startMs = readNumber(start, { max: lengthMaxMs });
  const nodeCount = voterCount + spareCount;
  return {
    scenario: {
      seed: readNumber(seed),
      voters: voterCount,
      spares: spareCount,
      startMs,
      before: readActions(before!, 0, nodeCount),
    },
    actions: readActions(actions, startMs, nodeCount),
    nowMs: readNumber(now, { min: startMs, max: lengthMaxMs }),
  };
}

/** Returns a non-cryptographic hash of `text` as six base-36 characters. */
export function digestOf(text: string): string {
  let hash = 0x811c9dc5;
  for (let position = 0; position < text.length; position += 1) {
    hash = Math.imul(hash ^ text.charCodeAt(position), 0x01000193);
    hash ^= hash >>> 15;
  }
  return (hash >>> 0).toString(36).padStart(7, "0").slice(-6);
}

function writeActions(actions: readonly TimedAction[], startMs: number): string {
  let lastMs = startMs;
  return actions.map(({ atMs, action }) => {
    const fields = [(atMs - lastMs).toString(36), ...encodeActionFields(action)];
    lastMs = atMs;
    return letters[action.type] + fields.join("_");
  }).join(".");
}

function encodeActionFields(action: Action): string[] {
  switch (action.type) {
    case "heal":
      return [];
    case "split":
      return action.nodes.map((node) => node.toString(36));
    case "slow":
      return [action.node.toString(36), action.factor.toString(36)];
    case "propose":
      return [action.node.toString(36), escapeText(action.text)];
    default:
      return [action.node.toString(36)];
  }
}

function readActions(text: string, startMs: number, nodeCount: number): TimedAction[] {
  let atMs = startMs;
  return text === "" ? [] : text.split(".").map((word) => {
    const type = (Object.keys(letters) as Action["type"][])
      .find((one) => letters[one] === word[0]);
    if (type === undefined) throw new LinkError();
    const [delay, ...fields] = word.slice(1).split("_");
    atMs += readNumber(delay, { max: worldSettings.lengthMaxMs - atMs });
    return { atMs, action: decodeAction(type, fields, nodeCount) };
  });
}

function decodeAction(type: Action["type"], fields: readonly string[], nodeCount: number): Action {
  const readNode = (field?: string) => readNumber(field, { min: 1, max: nodeCount });
  if (type === "heal") return { type };
  if (type === "split") return { type, nodes: fields.map(readNode) };
  const node = readNode(fields[0]);
  if (type === "propose") return { type, node, text: unescapeText(fields[1]) };
  if (type !== "slow") return { type, node };
  const factor = readNumber(fields[1], { min: 1, max: worldSettings.slownessMax });
  return { type, node, factor };
}

function readNumber(
  text: string | undefined,
  { min = 0, max = Number.MAX_SAFE_INTEGER }: { readonly min?: number; readonly max?: number } = {},
): number {
  const number = /^[0-9a-z]{1,11}$/.test(text ?? "") ? parseInt(text!, 36) : NaN;
  if (!(number >= min && number <= max)) throw new LinkError();
  return number;
}

/** Percent-encodes with `~` instead of `%`, which some applications would encode again. */
function escapeText(text: string): string {
  return encodeURIComponent(text).replaceAll(
    /[-._~!*'()]/g,
    (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`,
  ).replaceAll("%", "~");
}

function unescapeText(text: string | undefined): string {
  try {
    return decodeURIComponent((text ?? "~").replaceAll("~", "%"));
  } catch (cause) {
    throw new LinkError({ cause });
  }
}
