import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { killedLeaderFile } from "../../tools/incident/report/report_world.ts";
import { FakeHost } from "../fake_host.ts";
import { type Ran, runLine } from "../run_line.ts";

const file = await killedLeaderFile();

function show(flags: string, { bytes = file, host = new FakeHost() } = {}): Promise<Ran> {
  host.files.contents.set("night.incident", bytes);
  return runLine(`incident show night.incident ${flags}`.trim().split(" "), { host });
}

describe("raft incident show", () => {
  it("prints the summary and serves the page on loopback until interrupted", async () => {
    const host = new FakeHost();
    const { standardOutput } = host;
    const write = standardOutput.write.bind(standardOutput);
    const printed = new Promise<void>((resolve) => {
      standardOutput.write = (bytes) => write(bytes).then(resolve);
    });
    const running = show("", { host });
    await Promise.race([printed, running]);
    try {
      assert.match(standardOutput.text, /^Writes were interrupted[^]* node 1, the leader, ended/);
      const [url] = /http:\/\/127\.0\.0\.1:\d+\//.exec(standardOutput.text)!;
      assert.match(await (await fetch(url)).text(), /id="story">.*ended without a clean/);
      assert.match(
        await (await fetch(`${url}other`)).text(),
        /^Not found\. The incident report is at/,
      );
    } finally {
      host.signal("SIGINT");
    }
    assert.equal((await running).exit, 0);
  });

  it("writes the page to a file with --html", async () => {
    const { exit, output, host } = await show("--html night.html");
    assert.equal(exit, 0);
    assert.match(output, /ended without a clean[^]*Wrote \S*night\.html/);
    const page = new TextDecoder().decode(host.files.contents.get("night.html"));
    assert.equal((await show("--html -")).output, page);
    assert.match(page, /^<!doctype html>[^]*id="story">.*ended without a clean/);
  });

  it("prints the timeline and the outages with --json", async () => {
    const { moments, outages } = JSON.parse((await show("--json")).output);
    const faults = moments.filter(({ weight }: { weight: string }) => weight === "fault");
    assert.deepEqual([faults.length, faults[0].kind, faults[0].nodes], [1, "ended", [1]]);
    const [{ cause, nodes, certainty, isOngoing }] = outages;
    assert.deepEqual([cause, nodes, certainty, isOngoing], ["leader_lost", [1], "exact", false]);
  });

  it("reports a damaged file, and rejects --html together with --port", async () => {
    const { exit, errors } = await show("", { bytes: file.subarray(0, file.length - 100) });
    assert.deepEqual([exit, /file is damaged/.test(errors)], [9, true]);
    assert.equal((await show("--html a.html --port 1")).exit, 2);
  });
});
