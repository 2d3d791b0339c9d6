/** Commands never pass binary data through a terminal. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ExitCode } from "../../src/cli/errors/exit_codes.ts";
import { FakeHost } from "./fake_host.ts";
import { runLine } from "./run_line.ts";

async function assertRefused(line: string, host: FakeHost): Promise<void> {
  const { exit, output, errors } = await runLine(line, { host });
  assert.deepEqual([exit, output], [ExitCode.usage, ""], errors);
  assert.match(errors, / -t\b/);
}

describe("binary data and a terminal", () => {
  for (const command of ["snapshot save", "sql export", "incident save"]) {
    it(`raft ${command} refuses a terminal as its standard output`, async () => {
      const host = new FakeHost();
      host.standardOutput.isTerminal = true;
      await assertRefused(`${command} -`, host);
    });
  }

  const readers = ["snapshot verify", "snapshot inspect", "snapshot restore --data d --id 1"];
  for (const command of [...readers, "incident show"]) {
    it(`raft ${command} refuses a terminal as its standard input`, async () => {
      const host = new FakeHost();
      host.standardInput.isTerminal = true;
      await assertRefused(`${command} -`, host);
    });
  }
});
