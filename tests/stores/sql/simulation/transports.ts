/**
 * Sends Hrana requests in the two ways that applications do: over HTTP through any node, and with
 * the native client. While faults are injected, a client can disconnect before its response has
 * arrived, and the node that forwards its request can be killed.
 */
import { NetworkError } from "../../../../src/base/runtime/runtime.ts";
import { fromByteString, toByteString } from "../../../../src/base/text/byte_string.ts";
import { serveHrana } from "../../../../src/server/sql/hrana_routes.ts";
import { createCallSender } from "../../../../src/server/sql/send_call.ts";
import type { SubjectContext, Worker } from "../../../../src/tools/simulator/clients/workload.ts";
import {
  API_PORT,
  machineName,
  type SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { Departures } from "./departures.ts";
import { pipelineOf, type Reply, replyOf } from "./stand_in.ts";

const CONNECT_TIMEOUT_MS = 1_000;
/** A node that has lost power never closes its connections. */
const RESPONSE_TIMEOUT_MS = 8_000;
/** A node treats a disconnect right after the request as a half-close, and waits for a while. */
const HALF_CLOSE = { withinMs: 30, graceMs: 500 };
const DISCONNECT_CHANCE = 0.25;
const KILL_CHANCE = 0.04;

export interface Request {
  /** Identifies the request in the timeline, and in the tasks of the SQLite processes. */
  readonly id: number;
  readonly baton: string | null;
  readonly statements: readonly string[];
}

export interface Exchange {
  /** Null if no response has arrived. */
  readonly reply: Reply | null;
  /** True if the client has given up its stream. The native client still receives a reply. */
  readonly hasLeft: boolean;
}

export class Transports {
  readonly #context: SubjectContext;
  readonly #departures: Departures;
  readonly #crashKinds: readonly ("kill" | "power_loss")[];

  constructor(
    context: SubjectContext,
    departures: Departures,
    crashKinds: readonly ("kill" | "power_loss")[],
  ) {
    this.#context = context;
    this.#departures = departures;
    this.#crashKinds = crashKinds;
  }

  async sendNatively(worker: Worker, request: Request): Promise<Exchange> {
    const controller = new AbortController();
    const { signal } = controller;
    const cancel = this.#maybeSoon(worker, DISCONNECT_CHANCE, () => {
      this.#departures.record(request.id);
      controller.abort();
    });
    const { body } = await serveHrana(
      { method: "POST", path: pathOf(request), body: encode(request), signal },
      createCallSender(worker.client, {}),
    );
    cancel();
    const bytes = typeof body === "string" ? fromByteString(body) : body;
    return { reply: replyOf(bytes), hasLeft: signal.aborted };
  }

  async sendOverHttp(worker: Worker, request: Request): Promise<Exchange> {
    const { prng, runtime: { clock, network } } = worker;
    const node = prng.pick(this.#context.cluster.servers);
    const stream = await network
      .connect({ host: machineName(node.id), port: API_PORT, timeoutMs: CONNECT_TIMEOUT_MS })
      .catch((error) => error instanceof NetworkError ? null : Promise.reject(error));
    if (stream === null) return { reply: null, hasLeft: true };
    const disconnect = (afterMs: number): void => {
      this.#departures.record(request.id, afterMs < HALF_CLOSE.withinMs ? HALF_CLOSE.graceMs : 0);
      stream.destroy();
    };
    const timeout = clock.setTimer(() => disconnect(RESPONSE_TIMEOUT_MS), RESPONSE_TIMEOUT_MS);
    const cancelDisconnect = this.#maybeSoon(worker, DISCONNECT_CHANCE, disconnect);
    const cancelKill = this.#maybeSoon(worker, KILL_CHANCE, () => this.#kill(worker, node));
    let text = "";
    await new Promise((closed) => {
      const body = toByteString(encode(request));
      stream.start({ data: (chunk) => void (text += toByteString(chunk)), closed });
      stream.write(fromByteString(
        `POST ${pathOf(request)} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n` +
          `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
      ));
    });
    clock.clearTimer(timeout);
    cancelDisconnect();
    cancelKill();
    const [head = "", body = ""] = text.split("\r\n\r\n");
    const isComplete = body.length === Number(/^content-length: (\d+)/im.exec(head)?.[1]);
    if (isComplete) return { reply: JSON.parse(body), hasLeft: false };
    // If the client has not disconnected, the node has died.
    this.#departures.record(request.id);
    return { reply: null, hasLeft: true };
  }

  /** Runs `action` at a random point of a request. Returns a function that cancels it. */
  #maybeSoon({ prng }: Worker, chance: number, action: (afterMs: number) => void): () => void {
    const { world, isCalm } = this.#context;
    let isWanted = prng.chance(chance);
    const delayMs = prng.pick([4, 40, 400, 400]) * prng.fraction();
    if (isWanted) world.scheduler.schedule(() => isWanted && !isCalm() && action(delayMs), delayMs);
    return () => isWanted = false;
  }

  /** The usual faults kill the leader often enough. */
  #kill({ prng }: Worker, node: SimulatedNode): void {
    const { cluster, timeline } = this.#context;
    if (!node.up || node === cluster.leader) return;
    const kind = prng.pick(this.#crashKinds);
    timeline.add(`${kind} of node ${node.id} while it forwards a request`);
    cluster.crash(node, kind);
    cluster.startAfter(node, prng.range(0, 100));
  }
}

/** Every other request allows a lease read, also if it writes or the cluster has no leases. */
function pathOf({ id }: Request): string {
  return id % 2 === 0 ? "/lease/v2/pipeline" : "/v2/pipeline";
}

/** The server ignores the field `id`. */
function encode({ id, baton, statements }: Request): Uint8Array {
  return fromByteString(`{"id":${id},${toByteString(pipelineOf(statements, baton)).slice(1)}`);
}
