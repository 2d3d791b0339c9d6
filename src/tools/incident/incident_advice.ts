/** Advice for errors that concern incident files. */
import type { Words } from "../../base/advice.ts";

export const NO_INCIDENT_FIX: Words = {
  program: "save one with the command line: raft incident save FILE",
  command: "save one: raft incident save FILE",
};
