/** Every decoder that handles external input. */
import type { Target } from "./fuzzer.ts";
import { apiTargets } from "./api_targets.ts";
import { certificateTargets } from "./certificate_targets.ts";
import { gatewayTargets } from "./gateway_targets.ts";
import { httpTargets } from "./http_targets.ts";
import { incidentTargets } from "./incident_targets.ts";
import { machineTargets } from "./machine_targets.ts";
import { nodeTargets } from "./node_targets.ts";
import { sqlTargets } from "./sql_targets.ts";
import { storageTargets } from "./storage_targets.ts";
import { textTargets } from "./text_targets.ts";
import { wireTargets } from "./wire_targets.ts";

/** Target names must be unique. */
export const targets: readonly Target[] = [
  ...wireTargets,
  ...machineTargets,
  ...storageTargets,
  ...sqlTargets,
  ...textTargets,
  ...certificateTargets,
  ...nodeTargets,
  ...gatewayTargets,
  ...httpTargets,
  ...apiTargets,
  ...incidentTargets,
];
