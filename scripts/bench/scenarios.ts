import type { CountScenario, Scenario } from "./scenario.ts";
import { connections, many } from "./scenarios/capacity_scenarios.ts";
import { catchUp, death, failover, idle, restart } from "./scenarios/event_scenarios.ts";
import { followers } from "./scenarios/follower_scenario.ts";
import { gets, large, memory, openLoop, puts } from "./scenarios/load_scenarios.ts";
import { pauses } from "./scenarios/pause_scenario.ts";
import { watchMany, watchOne } from "./scenarios/watch_scenarios.ts";
import { wire } from "./scenarios/wire_scenario.ts";

/** All scenarios, in the order they run. */
export const scenarios: readonly (Scenario | CountScenario)[] = [
  ...[wire, puts, gets, followers, large, openLoop, connections],
  ...[failover, death, restart, catchUp, memory, pauses, many, idle, watchOne, watchMany],
];

/** True if the scenario runs when `--scenarios` is not given. */
export function isDefault(scenario: Scenario | CountScenario): boolean {
  return "count" in scenario || scenario.isOnRequest !== true;
}
