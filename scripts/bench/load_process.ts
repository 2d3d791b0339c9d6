/**
 * A script in its own process. It sends one message after its start, and one response to each
 * request. It exits when its parent disconnects.
 *
 * @module
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { fileURLToPath } from "node:url";

export class LoadProcess<Request extends object> {
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown[]>;

  private constructor(child: ChildProcess) {
    this.#child = child;
    this.#exited = once(child, "exit");
  }

  /** The script receives `options` as JSON in its first argument. */
  static async start<Request extends object>(
    script: URL,
    options: object = {},
    execPath: string = process.execPath,
    variables: Readonly<Record<string, string>> = {},
  ): Promise<LoadProcess<Request>> {
    const child = fork(fileURLToPath(script), [JSON.stringify(options)], {
      execPath,
      env: { ...process.env, ...variables },
      serialization: "json",
    });
    const started = new LoadProcess<Request>(child);
    await started.#nextMessage();
    return started;
  }

  get pid(): number {
    return this.#child.pid!;
  }

  /** Only one request may be in flight. */
  request<Response>(request: Request): Promise<Response> {
    this.#child.send(request);
    return this.#nextMessage();
  }

  async stop(): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#exited;
  }

  async #nextMessage<Message>(): Promise<Message> {
    const failure = this.#exited.then(([code, signal]) => {
      throw new Error(`A process of the benchmark has exited with ${code ?? signal}`);
    });
    const [message] = await Promise.race([once(this.#child, "message"), failure]);
    return message;
  }
}
