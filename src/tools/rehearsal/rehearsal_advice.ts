/** Advice in the errors of a rehearsal. */
import { cliOnlyAdvice, type Words } from "../../base/advice.ts";

export const SQL_REHEARSAL_FIX: Words = cliOnlyAdvice(
  "test a migration on a copy",
  "raft sql export",
);
