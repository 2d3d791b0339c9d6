import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cliText, libraryText } from "../../../../src/base/advice.ts";
import { idInUseFix } from "../../../../src/base/advice/join_advice.ts";
import { COPY_SETTINGS_FIX, NEW_SERVER_FIX } from "../../../../src/base/advice/server_advice.ts";
import { DeniedError } from "../../../../src/base/errors.ts";
import { certificateFix } from "../../../../src/base/advice/security_advice.ts";
import { directoryGoneFix } from "../../../../src/core/driver/driver_advice.ts";
import {
  DAMAGED_DIRECTORY_FIX,
  DAMAGED_IDENTITY_FIX,
} from "../../../../src/core/storage/storage_advice.ts";
import {
  findMembersFix,
  lostDirectoryFix,
  withRoleFlags,
} from "../../../../src/server/node/advice/membership_advice.ts";
import { withFindAdvice } from "../../../../src/cli/commands/start/find_advice.ts";
import { toErrorReport } from "../../../../src/cli/errors/error_report.ts";

const address = "node-2:7238";
const member = "node-1:7238";
const start = {
  id: 4,
  data: "d",
  clusterName: "",
  address,
  listen: address,
  flags: [],
  needsCertificate: true,
};
const joinSteps = [
  ...idInUseFix({ id: 2, address, isUp: false }, { member, start }),
  ...lostDirectoryFix(2, member),
  findMembersFix(2, "the cluster"),
  certificateFix(2),
];
const witnessFix = withRoleFlags({ isWitness: true }, joinSteps);
const serverFixes = [
  withRoleFlags({}, joinSteps),
  directoryGoneFix(2),
  DAMAGED_DIRECTORY_FIX,
  DAMAGED_IDENTITY_FIX,
];

describe("the advice to add or replace a node", () => {
  it("has the reminder about settings only for a server", () => {
    for (const fix of serverFixes) {
      const error = new DeniedError("Rejected", { fix });
      assert.ok(error.fix.includes(libraryText(NEW_SERVER_FIX)));
      assert.ok(toErrorReport(error).fix.includes(COPY_SETTINGS_FIX));
    }
    assert.ok(!witnessFix.map(cliText).includes(COPY_SETTINGS_FIX));
  });

  it("assigns no id with --find", () => {
    for (const fix of [...serverFixes, witnessFix]) {
      const report = toErrorReport(withFindAdvice(new DeniedError("Rejected", { fix }), "d"));
      assert.doesNotMatch(report.fix.join("\n"), /raft (member replace|start --id|tls issue)/);
      assert.ok(!report.fix.includes(COPY_SETTINGS_FIX));
    }
  });
});
