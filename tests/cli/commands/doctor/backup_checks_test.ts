import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { NodeStatus } from "../../../../src/wire/messages/node_status.ts";
import { checkBackupSettings } from "../../../../src/cli/commands/doctor/backup_checks.ts";

function checkHourly(keptBytes?: number) {
  const backup = { ageMs: 0, everyMs: 3_600_000, keptBytes };
  return checkBackupSettings([{ nodeId: 1, archive: { enabled: true }, backup } as NodeStatus]);
}

describe("the check of the backup settings", () => {
  it("gives the daily growth above 10 GiB, without changing the exit code", () => {
    assert.deepEqual([checkHourly(), checkHourly(426 * 2 ** 20)], [[], []]);
    const { status, exit, message } = checkHourly(4 * 2 ** 30)[0]!;
    assert.deepEqual([status, exit, message.includes("96GiB")], ["warning", 0, true]);
  });
});
