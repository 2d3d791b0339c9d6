/**
 * The list of all mutations. Each is applied to a copy of the source, so the product needs no
 * switches for them.
 *
 * @module
 */
import { agendaMutations } from "./agenda_mutations.ts";
import { autopilotMutations } from "./autopilot_mutations.ts";
import { consensusMutations } from "./consensus_mutations.ts";
import { decoderMutations } from "./decoder_mutations.ts";
import { disasterMutations } from "./disaster_mutations.ts";
import { fileMutations } from "./file_mutations.ts";
import { healthMutations } from "./health_mutations.ts";
import type { Mutation } from "./mutation.ts";
import { nodeMutations } from "./node_mutations.ts";
import { priorityMutations } from "./priority_mutations.ts";
import { replayMutations } from "./replay_mutations.ts";
import { retryMutations } from "./retry_mutations.ts";
import { spaceMutations } from "./space_mutations.ts";
import { sqlMutations } from "./sql_mutations.ts";
import { storeMutations } from "./store_mutations.ts";
import { versionMutations } from "./version_mutations.ts";
import { witnessMutations } from "./witness_mutations.ts";
import { witnessNodeMutations } from "./witness_node_mutations.ts";

/** All mutations, in the order of the report. */
export const catalogue: readonly Mutation[] = [
  ...consensusMutations,
  ...witnessMutations,
  ...nodeMutations,
  ...retryMutations,
  ...witnessNodeMutations,
  ...agendaMutations,
  ...autopilotMutations,
  ...disasterMutations,
  ...fileMutations,
  ...healthMutations,
  ...priorityMutations,
  ...replayMutations,
  ...sqlMutations,
  ...spaceMutations,
  ...storeMutations,
  ...versionMutations,
  ...decoderMutations,
];
