/** Runs ledger_machine.ts in a simulated cluster, with subscribers and an unreliable receiver. */
import assert from "node:assert/strict";
import { type EffectContext, RaftClient } from "../../../mod.ts";
import { detectMicrotaskDrain, detectTemporaryFiles } from "../../../src/adapters/detect.ts";
import { sleep } from "../../../src/base/runtime/next_turn.ts";
import { sendCall } from "../../../src/client/proposer.ts";
import { encodeOperatorCall } from "../../../src/wire/messages/operator_call.ts";
import type {
  SimulationSubject,
  SubjectContext,
} from "../../../src/tools/simulator/clients/workload.ts";
import { machineSubject } from "../../../src/tools/simulator/machine_subject.ts";
import { releasesOf } from "../../../src/tools/simulator/releases.ts";
import { drawPlan } from "../../../src/tools/simulator/simulation_plan.ts";
import { WALL_START_MS } from "../../../src/tools/simulator/world/simulated_clock.ts";
import { Prng, simulate } from "../../../src/tools/testing/mod.ts";
import { type Count, type Ledger, ledger } from "./ledger_machine.ts";

const files = await detectTemporaryFiles();
const drain = await detectMicrotaskDrain();

const SUBSCRIBERS = [
  { count: "fired", consistency: "linearizable", pauseMs: 0 },
  { count: "requested", consistency: "stale", pauseMs: 0 },
  { count: "requested", consistency: "stale", pauseMs: 0 },
  { count: "succeeded", consistency: "linearizable", pauseMs: 700 },
] as const;
const MOVING_SUBSCRIBER = 2;

export class LedgerRun {
  readonly totals = { attempts: 0, results: 0 };
  /** The state after the ledger was closed and its last timer and effect had finished. */
  final: Ledger | null = null;
  /** The effects that any node has applied. The simulator checks that those are committed. */
  readonly committed = new Map<string, number>();
  readonly received = new Map<string, number>();
  readonly #latest: number[] = SUBSCRIBERS.map(() => -1);
  readonly #prng: Prng;
  #context!: SubjectContext;

  constructor(seed: number) {
    this.#prng = new Prng(seed).fork("receiver");
  }

  subject(found: (error: unknown) => void): SimulationSubject {
    const subject = machineSubject({
      releases: releasesOf({ createMachine: ledger }),
      files,
      createModel: undefined,
      mendsThrows: false,
      countEvent: () => {},
      queries: [ledger.encode.count("requested")],
      createCommand: (prng) => this.#createCommand(prng),
      check: (machine) => this.#check((machine as ReturnType<typeof ledger>).state),
      effects: {
        send: (token: number, { id }: EffectContext) => {
          if (this.committed.get(id) !== token) {
            found(new Error(`effect ${token} is not committed`));
          }
          this.received.set(id, token);
          return this.#respond(token);
        },
      },
    }, found);
    return {
      ...subject,
      begin: (context) => {
        subject.begin!(this.#context = context);
        this.#retrySetAsideEffects().catch(found);
        for (const at of SUBSCRIBERS.keys()) this.#subscribe(at).catch(found);
      },
      unfinished: () => {
        if (this.final === null) return "timers or effects are pending";
        const isFinal = (count: Count, at: number) =>
          this.#latest[at] === this.final!.counts[count];
        const at = SUBSCRIBERS.findIndex(({ count }, at) => !isFinal(count, at));
        return at < 0 ? null : `subscriber ${at} lacks the final result`;
      },
    };
  }

  #createCommand(prng: Prng): Uint8Array {
    if (this.#context.isCalm()) return ledger.encode.close();
    const afterMs = prng.chance(0.2) ? null : prng.range(0, 2_000);
    // Only full log segments are compacted. Without that, no follower would install a snapshot.
    const padding = prng.chance(0.2) ? "x".repeat(30_000) : "";
    return ledger.encode.change({
      key: `${prng.range(1, 20)}`,
      afterMs,
      padding,
      throws: prng.chance(0.2),
    });
  }

  #check(state: Ledger): void {
    assert.equal(state.violations[0], undefined, state.violations[0]);
    const earlyMs = state.lastDueMs - WALL_START_MS - this.#context.world.scheduler.nowMs;
    assert.ok(earlyMs <= 0, `a timer fired ${earlyMs} ms before the true time`);
    for (const [id, token] of state.effects) this.committed.set(id, token);
    if (state.isClosed && state.timers.size + state.effects.size === 0) this.final = state;
  }

  /** The faults can end three leaderships in a row during the attempts of one effect. */
  async #retrySetAsideEffects(): Promise<void> {
    const { world, cluster, isCalm } = this.#context;
    const runtime = world.addMachine("operator").boot();
    const client = new RaftClient({ runtime, endpoints: cluster.addresses });
    for (let round = 0; this.final === null; round += 1) {
      await sleep(runtime.clock, 1_000);
      const call = encodeOperatorCall({
        action: "retry_work",
        requestId: `${round}`,
        name: "send",
      });
      // The next round repeats a request that fails.
      if (isCalm()) await client[sendCall](call, {}).catch(() => {});
    }
  }

  /** Some attempts fail, and some exceed their timeout. */
  async #respond(token: number): Promise<number> {
    const prng = this.#prng;
    this.totals.attempts += 1;
    const delayMs = prng.chance(0.05) ? 600 : prng.range(0, 60);
    await new Promise<void>((resolve) => this.#context.world.scheduler.schedule(resolve, delayMs));
    if (prng.chance(0.3)) throw Object.assign(new Error("down"), { permanent: prng.chance(0.1) });
    return token;
  }

  /** Keeps moving a subscriber to a random server, so that it also meets servers that are behind. */
  #move(host: string): void {
    const { world: { network, scheduler }, cluster, isCalm } = this.#context;
    const target = this.#prng.pick(cluster.servers).machine.name;
    for (const { machine: { name } } of cluster.nodes) {
      network.resolve(host, name, isCalm() ? name : target);
    }
    network.reset({ hosts: [host] });
    if (!isCalm()) scheduler.schedule(() => this.#move(host), 300);
  }

  async #subscribe(at: number): Promise<void> {
    const { count, consistency, pauseMs } = SUBSCRIBERS[at]!;
    const { world, cluster } = this.#context;
    const runtime = world.addMachine(`subscriber-${at}`).boot();
    const endpoints = this.#prng.shuffle(cluster.addresses);
    const client = ledger.client(new RaftClient({ runtime, endpoints, timeoutMs: 60_000 }));
    if (at === MOVING_SUBSCRIBER) this.#move(`subscriber-${at}`);
    for await (const result of client.count.subscribe(count, { consistency })) {
      assert.ok(
        result > this.#latest[at]!,
        `subscriber ${at}: ${result} after ${this.#latest[at]}`,
      );
      this.#latest[at] = result;
      this.totals.results += 1;
      if (pauseMs > 0) await sleep(runtime.clock, pauseMs);
    }
  }
}

/** Rejects if a guarantee is violated. Returns how often each event occurred. */
export async function runLedger(
  seed: number,
  onlyKinds?: readonly ("pause" | "kill")[],
): Promise<Record<string, number>> {
  const run = new LedgerRun(seed);
  const witness = seed % 5 === 0;
  // Without clock steps, the true time shows whether a timer is early.
  const drawn = drawPlan(seed, { witness }).faults.kinds.filter((kind) => kind !== "clock_step");
  const kinds = [...drawn, "kill", "power_loss", "partition", "leader_isolation"] as const;
  const { faults, installations } = await simulate(
    { seed, witness, kinds: onlyKinds ?? kinds, durationMs: 10_000, clientCount: 1 },
    { subject: (found) => run.subject(found), drain },
  );
  assert.deepEqual(run.received, run.committed);
  const { counts } = run.final!;
  assert.deepEqual([run.received.size, counts.succeeded + counts.failed], [
    counts.requested,
    counts.requested,
  ]);
  return { ...counts, ...run.totals, faults: faults.length, installations };
}
