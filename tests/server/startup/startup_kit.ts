/** Builders for the inputs of the startup decision. */
import {
  emptyBootstrapState,
  type Probe,
  type ProbeResult,
  type ProbeSource,
} from "../../../src/server/startup/startup_facts.ts";
import type { Member } from "../../../src/base/types.ts";
import type { BootstrapState } from "../../../src/wire/messages/bootstrap_state.ts";

export const RESTORE_AFTER_MS = 300_000;

export const addressOf = (number: number): string => `10.0.0.${number}:7238`;
const instanceOf = (number: number) => String(number).padStart(32, "0");

export function stateOf(number: number, more: Partial<BootstrapState> = {}): BootstrapState {
  return { ...emptyBootstrapState(instanceOf(number)), ...more };
}

export function membersOf(...numbers: number[]): Member[] {
  return numbers.map((number, at) => ({
    id: at + 1,
    address: addressOf(number),
    instanceId: instanceOf(number),
  }));
}

export function probe(
  number: number,
  result: ProbeResult,
  { source = "configured" as ProbeSource, inconclusiveMs = 0 } = {},
): Probe {
  return { address: addressOf(number), source, result, inconclusiveMs };
}

/** An empty node that may create a cluster. */
export function emptyNode(
  number: number,
  more: Partial<BootstrapState> = {},
  nodeId = 0,
): ProbeResult {
  return { kind: "empty", nodeId, address: addressOf(number), state: stateOf(number, more) };
}

/** A node with data whose configuration at `index` has the machines `numbers`. */
export function memberOf(clusterId: string, numbers: readonly number[], index = 1): ProbeResult {
  return { kind: "member", clusterId, membership: { index, addresses: numbers.map(addressOf) } };
}

export const UNREACHABLE: ProbeResult = { kind: "unreachable", detail: "timed out" };
