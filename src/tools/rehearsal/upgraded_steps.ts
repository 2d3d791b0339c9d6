/**
 * Builds the log that the cluster would have if it had upgraded its state machine earlier.
 *
 * A typed state machine validates each later command again, with the recorded date and seed. As on
 * a leader, this happens only once, so a schema does not have to be deterministic.
 *
 * @module
 */
import { nextTurn } from "../../base/runtime/next_turn.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { type Stamp, TYPED_FORMAT } from "../../base/types.ts";
import {
  type LoggedStamp,
  readStamp,
  splitAnnotation,
  withoutAnnotation,
} from "../../stores/typed/annotations.ts";
import { decodeUtf8OrEmpty } from "../../stores/typed/messages.ts";
import {
  COMMAND_ID_BYTES,
  encodeCommandPayload,
} from "../../core/state_machine/exactly_once/command_gate.ts";
import { isSessionControl } from "../../wire/messages/command_id.ts";
import type { MachineStamping, StampContext } from "../../core/state_machine/machine_stamping.ts";
import type { ApplyContext } from "../../core/state_machine/state_machine.ts";
import { FakeGlobals } from "./fake_globals.ts";
import type { MachineCode } from "./machine_code.ts";
import type { CommandStep, RecordedStep, Recording } from "./recording.ts";

/** The number of steps between two yields to the event loop. */
const SLICE_STEPS = 1024;

/** Returns the stamp of a recorded typed command, or null if the step has none. */
export function loggedStampOf(step: RecordedStep): LoggedStamp | null {
  if (step.type !== "command") return null;
  const [annotation] = splitAnnotation(decodeUtf8OrEmpty(step.payload.subarray(COMMAND_ID_BYTES)));
  return readStamp(annotation);
}

/** Validates a command as a leader does. `fallback` is required if the entry has no stamp. */
export function restampCommand(
  step: CommandStep,
  stamping: MachineStamping,
  { version, fallback }: Pick<StampContext, "version"> & { readonly fallback?: Stamp },
): CommandStep {
  const { payload, logTimeMs } = step;
  const [id, command] = [payload.subarray(0, COMMAND_ID_BYTES), payload.subarray(COMMAND_ID_BYTES)];
  const logged = loggedStampOf(step);
  if (isSessionControl(id) || logged?.source === "retry") return step;
  const stamp = logged ? { wallMs: logged.timeMs, isAgreed: true, seed: logged.seed } : fallback!;
  const request = logged ? withoutAnnotation(command) : command;
  const entry = stamping.stamp(request, { ...stamp, logTimeMs, version, isRecorded: !!logged });
  if ("reason" in entry) return { ...step, refusal: entry.reason };
  return { ...step, payload: encodeCommandPayload(id, entry), label: undefined };
}

/** Estimates the date at which log time was 0. */
function estimateEpochWallMs({ steps, snapshot, epochWallMs }: Recording, nowMs: number): number {
  const stamped = steps.find(loggedStampOf);
  if (stamped !== undefined) return loggedStampOf(stamped)!.timeMs - stamped.logTimeMs;
  return epochWallMs ?? nowMs - ((steps.at(-1) ?? snapshot?.meta)?.logTimeMs ?? 0);
}

/** Returns the recorded steps, with an upgrade to the newest version of `code` at `position`. */
export async function stepsWithUpgrade(
  { recording, code }: { readonly recording: Recording; readonly code: MachineCode },
  position: number,
  { runtimeClock, onStepsApplied }: {
    runtimeClock: Pick<Clock, "defer" | "wallMs">;
    onStepsApplied(count: number): void;
  },
): Promise<RecordedStep[]> {
  const version = code.versions.newest;
  const { lastIncludedIndex = 0, lastIncludedTerm = 0, logTimeMs: startMs = 0 } =
    recording.snapshot?.meta ?? {};
  const { index, term, logTimeMs } = recording.steps[position - 1] ??
    { index: lastIncludedIndex, term: lastIncludedTerm, logTimeMs: startMs };
  const raise: RecordedStep = { type: "raise", index, term, logTimeMs, version };
  const steps = recording.steps.toSpliced(position, 0, raise);
  if (!code.isTyped) return steps;

  const epochMs = estimateEpochWallMs(recording, runtimeClock.wallMs());
  const stampAt = ({ index, logTimeMs }: ApplyContext): Stamp => {
    return { wallMs: Math.floor(epochMs + logTimeMs), isAgreed: true, seed: `${index}` };
  };
  const { gate } = await code.openReplica(new FakeGlobals("still"));
  // The upgrade requires the new code on every node, and that code supports stamps.
  gate.useFormat(TYPED_FORMAT);
  for (let at = position; at < steps.length; at += 1) {
    const step = steps[at]!;
    const stamp = stampAt(step);
    if (step.type === "raise") steps[at] = { ...step, format: TYPED_FORMAT, stamp };
    if (step.type === "command") {
      steps[at] = restampCommand(step, gate.store.stamping!, { version, fallback: stamp });
    }
    if (at % SLICE_STEPS !== 0) continue;
    await nextTurn(runtimeClock);
    onStepsApplied(0);
  }
  return steps;
}
