/** Advice for errors of incident files. */
import type { Words } from "../../base/advice.ts";

/** What to do where a file is no incident. */
export const NO_INCIDENT_FIX: Words = {
  program: "save one with the command line: raft incident save FILE",
  command: "save one: raft incident save FILE",
};
