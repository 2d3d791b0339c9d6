/** A gRPC call in which the test acts as the client. */
import assert from "node:assert/strict";
import { joinBytes } from "../../../../src/base/bytes.ts";
import type { GrpcCall, GrpcListener } from "../../../../src/server/gateways/http/calls.ts";

export class ManualCall implements GrpcCall {
  readonly client = { remoteAddress: "here:1", certificate: null };
  readonly canAcceptMore = true;
  readonly path: string;
  readonly #headers: Readonly<Record<string, string>>;
  readonly sent: Uint8Array[] = [];
  listener: GrpcListener | null = null;
  tally: GrpcCall["tally"] = null;
  /** The final status and message, or null while the call is open. */
  end: string | null = null;
  #onEnd: () => void = () => {};
  readonly ended: Promise<void> = new Promise((resolve) => this.#onEnd = resolve);

  constructor(path: string, headers: Readonly<Record<string, string>> = {}) {
    this.path = path;
    this.#headers = headers;
  }

  header(name: string): string | null {
    return this.#headers[name] ?? null;
  }

  listen(listener: GrpcListener): void {
    this.listener = listener;
  }

  send(message: Uint8Array, rest: readonly Uint8Array[] = []): void {
    this.sent.push(joinBytes([message, ...rest]));
  }

  finish(status: number, message = ""): void {
    assert.equal(this.end, null, "a call ends once");
    this.tally?.end(status);
    this.end = `${status} ${message}`;
    this.#onEnd();
  }
}
