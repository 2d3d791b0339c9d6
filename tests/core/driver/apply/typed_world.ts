/** A simulated cluster of a typed state machine, whose nodes can run different code. */
import assert from "node:assert/strict";
import { NoQuorumError } from "../../../../src/base/errors.ts";
import { readIdentity } from "../../../../src/core/storage/directory/identity_file.ts";
import type { HealthVerdict } from "../../../../src/wire/messages/health_verdict.ts";
import { AdviceWorld, TYPED, type typedMachine } from "../../../cli/cluster/advice_world.ts";
import type { RunningLine } from "../../../cli/line_world.ts";
import { nodeAddress } from "../../../cli/node_lines.ts";

export const IDS = [1, 2, 3];
export const DETECTION_MS = 2_000;
export const RECORD = "data/write_hash";

export class TypedWorld extends AdviceWorld {
  readonly #lines = new Map<number, RunningLine>();

  override startOn(id: number, line: string): RunningLine {
    const running = super.startOn(id, line);
    this.#lines.set(id, running);
    return running;
  }

  /** Stops a node cleanly. */
  async stop(id: number): Promise<void> {
    const running = this.#lines.get(id)!;
    running.host.signal("SIGTERM");
    assert.equal((await this.outcome(running)).exit, 0);
  }

  /** Makes a stopped node the only member of a new cluster. */
  async recover(id: number): Promise<void> {
    const { clusterId } = await this.settle(readIdentity(this.beside(id).boot(), "data"));
    await this.execOn(id, `recover apply --data data --id ${id} --confirm ${clusterId}`);
  }

  async command(name: "store" | "count" | "request"): Promise<void> {
    await this.settle<unknown>(this.typedClient()[name]());
    await this.pass(DETECTION_MS);
  }

  async deploy(id: number, definition: ReturnType<typeof typedMachine>): Promise<void> {
    this.definitions.set(id, definition);
    this.up(id);
    await this.pass(DETECTION_MS);
  }

  /** Restarts these nodes at the same time. */
  async deployAll(definition: ReturnType<typeof typedMachine>, ids = IDS): Promise<void> {
    this.kill(...ids);
    for (const id of ids) this.definitions.set(id, definition);
    for (const id of ids) this.up(id);
    await this.pass(4 * DETECTION_MS);
  }

  divergences(): Promise<HealthVerdict["findings"]> {
    return this.findings("state_divergence");
  }

  async findings(wanted: string): Promise<HealthVerdict["findings"]> {
    const { findings } = await this.healthUntil(() => true, "a verdict");
    return findings.filter(({ code }) => code === wanted);
  }

  valuesAt(id: number): Promise<unknown> {
    const options = { consistency: "stale", endpoint: nodeAddress(id), timeoutMs: 1_000 } as const;
    return this.outcomeOf(this.typedClient().values(options));
  }

  /** Checks the nodes of each finding, and that exactly these nodes have stopped serving. */
  async assertDiverged(...expected: number[][]): Promise<void> {
    assert.deepEqual((await this.divergences()).map(({ nodes }) => nodes), expected);
    for (const id of IDS) {
      const outcome = await this.valuesAt(id);
      const type = expected.flat().includes(id) ? NoQuorumError : Array;
      assert.ok(outcome instanceof type, `node ${id}: ${outcome}`);
    }
  }

  async upgradeAfterStore(): Promise<void> {
    this.formatFloor = 1;
    await this.form(3, `${TYPED} --hold-format`);
    await this.command("store");
    await this.assertDiverged();
    for (const id of IDS) {
      this.up(id, `--id ${id} ${TYPED}`);
      await this.pass(5_000);
    }
  }
}
