/** A shop state machine, and releases of it that each contain one bug or its fix. */
import { joinChunks, type VersionedStateMachine } from "../../../mod.ts";
import type { RehearsalCheck } from "../../../src/tools/testing/mod.ts";

export const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
const decode = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

interface Item {
  count: number;
  soldAtMs: number;
}

interface State {
  items: Map<string, Item>;
  orders: number;
  prices?: Record<string, number> | undefined;
}

interface Context {
  readonly index: number;
  readonly logTimeMs: number;
  readonly version: number;
}

/** A fake clock that a state machine advances to simulate a slow command. */
export const clock = { ms: 0, nowMs: (): number => clock.ms };

/** The default behaviour, which a release can override. */
const RELEASED = {
  newest: 1,
  soldAtMs: ({ logTimeMs }: Context): number => logTimeMs,
  isOver: (_endMs: number, _: Context): boolean => true,
  wins: ({ index }: Context): boolean => index % 2 === 0,
  names: (state: State): string[] => [...state.items.keys()].sort((a, b) => a < b ? -1 : 1),
  lack: (_: Context): string => "sold out",
  stocked: (count: number, _: Context): number => count,
  audit: (_state: State, _: Context): void => {},
  upgrade: (_state: State): void => {},
  write: ({ items, ...rest }: State, _version: number): unknown => ({ items: [...items], ...rest }),
  // deno-lint-ignore no-explicit-any
  read: (saved: any, _version: number): State => ({ ...saved, items: new Map(saved.items) }),
  isDrawnLate: false,
};

export type Release = Partial<typeof RELEASED>;

export function shop(release: Release = {}): VersionedStateMachine {
  const rules = { ...RELEASED, ...release };
  let state: State = { items: new Map(), orders: 0 };
  const respond = (command: string, context: Context): unknown => {
    const [verb, name = "", count] = command.split(" ");
    const item = state.items.get(name) ?? { count: 0, soldAtMs: 0 };
    if (verb === "list") return rules.names(state).join();
    if (verb === "draw") return rules.wins(context);
    if (verb === "offer") return rules.isOver(Number(name), context);
    if (verb === "audit") return rules.audit(state, context) ?? "audited";
    state.items.set(name, item);
    if (verb === "stock") {
      item.count += rules.stocked(Number(count), context);
      return "stocked";
    }
    if (item.count === 0) return rules.lack(context);
    item.count -= 1;
    item.soldAtMs = rules.soldAtMs(context);
    return state.orders += 1;
  };
  return {
    machineVersions: { oldest: 1, newest: rules.newest },
    apply: (command, context) => encode(String(respond(decode(command), context))),
    query: (name) => encode(JSON.stringify(state.items.get(decode(name)) ?? null)),
    upgrade: () => rules.upgrade(state),
    *takeSnapshot({ version }) {
      if (rules.isDrawnLate) yield encode(" ");
      yield encode(JSON.stringify(rules.write(state, version)));
    },
    async restoreSnapshot(chunks, { version }) {
      state = rules.read(JSON.parse(decode(await joinChunks(chunks))), version);
    },
  };
}

/** The workload. Each rare command occurs once per 100 commands. */
export function commandAt(number: number): string {
  const rare = { 37: "draw", 53: "audit", 61: "sell nothing", 71: "offer 1500000000000" };
  const name = `item${number * 7 % 13}`;
  return rare[number % 100 as 37] ??
    (number % 10 === 9 ? "list" : number % 3 === 0 ? `stock ${name} 3` : `sell ${name}`);
}

const byName = (state: State) => [...state.items].sort(([a], [b]) => a < b ? -1 : 1);
const spend = (ms: number) => (): void => void (clock.ms += ms);
const asObject = (state: State) => ({ ...state, items: Object.fromEntries(state.items) });
const readBoth: typeof RELEASED.read = (saved, version) => {
  const items = Array.isArray(saved.items) ? saved.items : Object.entries(saved.items);
  return RELEASED.read({ ...saved, items }, version);
};
const priced: Release = {
  newest: 2,
  audit: (state, { version }) => void (version >= 2 && state.prices!["item1"]),
  upgrade: (state) => state.prices = {},
};

/**
 * A bug and the check that detects it. If `isOwn` is true, the check does not need the old code.
 */
interface Planted {
  readonly check: RehearsalCheck;
  readonly isOwn?: boolean;
  readonly faulty: Release;
  readonly fixed: Release;
}

export const PLANTED: Readonly<Record<string, Planted>> = {
  "a wall-clock date that is stored but never returned": {
    check: "deterministic",
    isOwn: true,
    faulty: { soldAtMs: () => new Date().setUTCHours(0, 0, 0, 0) },
    fixed: { soldAtMs: ({ logTimeMs }) => new Date(logTimeMs).getTime() },
  },
  "a comparison of the wall clock with a past date": {
    check: "deterministic",
    isOwn: true,
    faulty: { isOver: (endMs) => Date.now() > endMs },
    fixed: { isOver: () => Date.now() > 0 },
  },
  "randomness in a rare command": {
    check: "deterministic",
    isOwn: true,
    faulty: { wins: () => Math.random() < 0.5 },
    fixed: { wins: (context) => Math.random() >= 0 && RELEASED.wins(context) },
  },
  "a key order that changes after a restore": {
    check: "round_trip",
    isOwn: true,
    faulty: {
      names: (state) => [...state.items.keys()],
      write: (state) => ({ ...state, items: byName(state).reverse() }),
    },
    fixed: { write: (state) => ({ orders: state.orders, items: byName(state).reverse() }) },
  },
  "a field that is missing from the snapshot": {
    check: "round_trip",
    isOwn: true,
    faulty: {
      write: ({ items }) => ({ items: [...items] }),
      read: (saved, version) => RELEASED.read({ orders: 0, ...saved }, version),
    },
    fixed: { read: (saved, version) => RELEASED.read({ orders: 0, ...saved }, version) },
  },
  "a snapshot that includes later commands": {
    check: "round_trip",
    isOwn: true,
    faulty: { isDrawnLate: true },
    fixed: {},
  },
  "a changed result": {
    check: "same_rules",
    faulty: { lack: () => "none left" },
    fixed: { newest: 2, lack: ({ version }) => version >= 2 ? "none left" : "sold out" },
  },
  "a changed state that affects no result": {
    check: "same_rules",
    faulty: { soldAtMs: ({ logTimeMs, index }) => logTimeMs + (index > 150 ? 1 : 0) },
    fixed: { newest: 2, soldAtMs: ({ logTimeMs, version }) => logTimeMs + version - 1 },
  },
  "a command that throws": {
    check: "throws",
    isOwn: true,
    faulty: { audit: (state) => void state.prices!["item1"] },
    fixed: { audit: (state) => void state.prices?.["item1"] },
  },
  "a release that cannot read the old snapshot format": {
    check: "old_snapshot",
    faulty: {
      write: asObject,
      read: (saved) => ({ ...saved, items: new Map(Object.entries(saved.items)) }),
    },
    fixed: { read: readBoth },
  },
  "a new snapshot format that is written before the upgrade": {
    check: "way_back",
    faulty: { write: asObject, read: readBoth },
    fixed: {
      newest: 2,
      write: (state, version) => version >= 2 ? asObject(state) : RELEASED.write(state, version),
      read: readBoth,
    },
  },
  "a command that takes longer than a heartbeat": {
    check: "speed",
    isOwn: true,
    faulty: { audit: spend(100) },
    fixed: { audit: spend(5) },
  },
  "an upgrade that fails on a non-empty state": {
    check: "throws",
    isOwn: true,
    faulty: { ...priced, upgrade: (state) => state.prices = state.items.size ? undefined : {} },
    fixed: priced,
  },
  "a field of the next version that is missing from the snapshot": {
    check: "round_trip",
    isOwn: true,
    faulty: { ...priced, write: ({ items, orders }) => ({ items: [...items], orders }) },
    fixed: priced,
  },
};
