/** The start commands that the CLI prints for a node with a secret run as printed. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { describe, it } from "node:test";
import { saveCopySteps } from "../../src/client/administration/snapshot_advice.ts";
import { cliText } from "../../src/base/advice.ts";
import { SECRET_PLACEHOLDER } from "../../src/base/advice/tls_advice.ts";
import { newSecret } from "../../src/wire/security/cluster_secret.ts";
import { eventually, TEST_TIMEOUT_MS } from "./kit/eventually.ts";
import { findFreePorts } from "./kit/free_ports.ts";
import { assertExit, runRaft } from "./kit/run_raft.ts";
import { plainVariables } from "./kit/tls_everywhere.ts";
import { Workbench } from "./kit/workbench.ts";

/** Returns the arguments of the first `raft start` in `text`. */
function startArguments(text: string): string[] {
  assert.doesNotMatch(text, /raft_secret_1_|TLS_DIR|SECRET_FILE/);
  return /raft start (--id .*)/.exec(text)![1]!.split(" ");
}

describe("the printed start commands of a cluster with a secret", () => {
  for (const source of ["variable", "file"]) {
    it(`add, restart and recover a node, with the secret in a ${source}`, {
      timeout: TEST_TIMEOUT_MS,
    }, async () => {
      const bench = new Workbench();
      const [first, second] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
      const secret = newSecret();
      writeFileSync(bench.path("secret"), secret);
      const operator = { ...plainVariables, RAFT_SECRET: secret, RAFT_ENDPOINTS: first! };
      const variables = source === "file" ? plainVariables : operator;
      const flags = source === "file" ? ["--secret-file", "secret"] : [];
      const raft = (...args: string[]) => runRaft(args, { environment: operator });
      const waitFor = async (voters: number) =>
        assertExit(await raft("wait", "healthy", "--voters", `${voters}`, "-t", "2m"), 0);
      try {
        const founding = ["--id", "1", "--bootstrap", "--listen", first!, ...flags];
        const one = bench.start("1", founding, variables);
        await waitFor(1);

        const added = await raft("member", "add", "2", second!);
        let two = bench.start("2", startArguments(added.stdout + added.stderr), variables);
        await waitFor(2);

        await two.kill();
        const look = async () =>
          /raft start --id 2 .*/.exec((await raft("health")).stdout)?.[0] ?? null;
        const restart = await eventually({ what: "the advice to start node 2", look });
        const data = restart.replace("--data DIR", `--data ${bench.path("raft-data/2")}`);
        two = bench.start("2", startArguments(data), variables);
        await waitFor(2);

        await Promise.all([one.kill(), two.kill()]);
        const directory = ["--data", bench.path("raft-data/1"), "--id", "1"];
        const recovered = await raft("recover", "apply", ...directory, "--confirm", "raft");
        bench.start("1", startArguments(recovered.stdout), variables);
        await waitFor(1);
      } finally {
        await bench.dispose();
      }
    });
  }

  it("give a rescue copy a file, because it starts without the environment", () => {
    const steps = saveCopySteps({ nodeId: 1, copyPath: "copy", flags: SECRET_PLACEHOLDER });
    const [save, start] = steps.map(cliText);
    assert.match(save!, /printenv RAFT_SECRET > copy\.secret\)$/);
    assert.match(start!, / --secret-file copy\.secret$/);
  });
});
