/**
 * Clock faults: jumps, drift and late timers.
 *
 * @module
 */
import { drawNode, type FaultContext } from "./fault_context.ts";

const DAY_MS = 86_400_000;

/**
 * Makes a node's wall clock jump by up to a day, forwards or backwards. Correctness must not depend
 * on the wall clock.
 */
export function clockStep(fault: FaultContext): void {
  const node = drawNode(fault);
  const byMs = fault.prng.pick([-1, 1]) * fault.prng.range(1, DAY_MS);
  fault.addToTimeline(`clock of node ${node.id} jumps by ${Math.round(byMs / 1000)} s`);
  node.machine.clock.stepWall(byMs);
}

/**
 * Clock rates that lease reads must tolerate. They differ by less than the 10% safety margin that
 * the leader subtracts from its lease.
 */
const SLIGHT_RATES = [0.96, 1.04];

/** Makes a node's clock run too fast or too slowly until the fault ends. */
export function clockDrift(fault: FaultContext): void {
  const node = drawNode(fault);
  const rate = fault.prng.pick(fault.cluster.leaseReads ? SLIGHT_RATES : [0.5, 0.875, 1.125, 2]);
  fault.addToTimeline(`clock of node ${node.id} runs at ${rate}`);
  node.machine.clock.setRate(rate);
  fault.onEnd(() => node.machine.clock.setRate(1));
}

/** Makes all clocks drift within the limit that lease reads tolerate. */
export function slightClockDrift(fault: FaultContext): void {
  for (const { machine } of fault.cluster.nodes) {
    machine.clock.setRate(fault.prng.pick([1, ...SLIGHT_RATES]));
    fault.onEnd(() => machine.clock.setRate(1));
  }
  fault.addToTimeline("clocks run up to 4 % too fast or too slow");
}

export function lateTimers(fault: FaultContext): void {
  const node = drawNode(fault);
  const latenessMs = fault.prng.pick([5, 50, 400]);
  fault.addToTimeline(`timers of node ${node.id} fire up to ${latenessMs} ms late`);
  node.machine.clock.latenessMs = latenessMs;
  fault.onEnd(() => node.machine.clock.latenessMs = 0);
}
