/**
 * Reports the safety checks that a node would have on Linux, but that its environment prevents.
 *
 * @module
 */
import type { Note } from "../../../base/note_codes.ts";
import { hasDatabase } from "../../../core/state_machine/store_adapter.ts";
import type { Dependencies } from "../dependencies.ts";
import { reliesOnLoopback } from "../port/port.ts";
import { ALLOW_FFI, NO_USER_CHECK, NO_WATCH, USE_SECRET } from "./missing_check_advice.ts";

export function missingCheckNotes({ port, options }: Dependencies<"port" | "options">): Note[] {
  const notes: Note[] = [];
  const report = (impact: string, advice: string): void =>
    void notes.push({ code: "check_missing", message: `${impact}; ${advice}` });
  const { sandbox } = port.runtime;
  const lacksFfi = sandbox?.forbidsFfi() === true;
  if (lacksFfi && reliesOnLoopback(options)) report(NO_USER_CHECK, ALLOW_FFI);
  if (!lacksFfi && port.isUserCheckUnsupported) report(NO_USER_CHECK, USE_SECRET);
  const lacksWatch = lacksFfi || sandbox?.forbidsStatfs?.() === true;
  if (lacksWatch && hasDatabase(options.stateMachine)) report(NO_WATCH, ALLOW_FFI);
  return notes;
}
