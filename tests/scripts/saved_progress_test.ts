import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { findProgressFolder, withSavedProgress } from "../../scripts/test_runner/saved_progress.ts";
import { runStages } from "../../scripts/test_runner/scheduler.ts";
import { oneFailed, onePassed, type Stage } from "../../scripts/test_runner/stage.ts";
import { needsTool } from "../kit/tools.ts";

describe("the saved progress of test:long", () => {
  const scratch = mkdtempSync(join(tmpdir(), "raft-progress-"));
  after(() => rmSync(scratch, { recursive: true, force: true }));

  it("counts a passed part without running it again, and repeats a failed part", async () => {
    const ran: number[] = [];
    const stage: Stage = {
      name: "search",
      summary: "",
      tier: "long",
      parts: () =>
        [onePassed(), oneFailed("Broken")].map((result, at) => () => {
          ran.push(at);
          return Promise.resolve(result);
        }),
    };
    const context = { root: ".", scratch, coverage: { kind: "round", number: 0 } } as const;
    const saving = withSavedProgress(stage, join(scratch, "progress"));
    const run = () => runStages([saving], { context, jobs: 1, onEnd: () => {} });
    await run();
    const { passed, failed } = (await run()).get("search")!;
    assert.deepEqual({ ran, passed, failed }, { ran: [0, 1, 1], passed: 1, failed: 1 });
  });

  it("belongs to one commit and one round", { skip: needsTool("git") }, () => {
    const root = mkdtempSync(join(scratch, "repository-"));
    const settings = ["user.name=Test", "user.email=test@example.com", "commit.gpgsign=false"];
    const git = (...words: string[]) =>
      execFileSync("git", [...settings.flatMap((one) => ["-c", one]), ...words], { cwd: root });
    git("init", "--quiet");
    git("commit", "--allow-empty", "--message=First");
    const first = findProgressFolder(root, 1);
    assert.notEqual(first, null);
    assert.equal(findProgressFolder(root, 1), first);
    assert.notEqual(findProgressFolder(root, 2), first);

    writeFileSync(join(root, "file"), "");
    assert.equal(findProgressFolder(root, 1), null);
    git("add", "file");
    git("commit", "--message=Second");
    assert.ok(![first, null].includes(findProgressFolder(root, 1)));
  });
});
