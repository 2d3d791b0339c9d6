import { describe } from "node:test";
import { COMEBACKS } from "../../../src/tools/simulator/fleet/comebacks.ts";
import { FleetFaults } from "../../../src/tools/simulator/fleet/fleet_faults.ts";
import { commandWith, FleetWorld, scenarios } from "../../server/autopilot/fleet_world.ts";

describe("a member that returns", () => {
  scenarios(Object.fromEntries(COMEBACKS.map(({ name, needsSpare, run }) => [name, async () => {
    const command = commandWith();
    const fleet = new FleetWorld({ ...command, node: { ...command.node, trailingEntries: 10 } });
    const faults = new FleetFaults(fleet, { voters: 3, gapMsMax: 60_000, lastsMsMax: 1_000 });
    faults.isCalm = true;
    for (let count = 0; count < (needsSpare ? 4 : 3); count += 1) faults.supervise(fleet.add());
    await fleet.healthy();
    await run({ fleet, faults, prng: fleet.world.prng.fork(name) });
    await fleet.healthy();
  }])));
});
