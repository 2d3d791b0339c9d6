/** Lets a test wait until a call has reached the leader's real SQL service. */
import type { StateMachine } from "../../../mod.ts";
import {
  type ServedMachine,
  START_SERVICE,
} from "../../../src/core/state_machine/leader_service.ts";

export interface ObservedCall {
  /** Resolves after the service has settled the call. */
  readonly settled: Promise<unknown>;
}

export class CallObserver {
  readonly #waiters = new Map<string, (call: ObservedCall) => void>();

  /** Returns `store`, which now reports its calls. */
  observe(store: StateMachine): StateMachine {
    const served = store as StateMachine & ServedMachine;
    const start = served[START_SERVICE].bind(served);
    served[START_SERVICE] = (host) => {
      const service = start(host);
      const call = service.call!.bind(service);
      service.call = (request, caller) => {
        const reply = call(request, caller);
        for (const [text, resolve] of this.#waiters) {
          if (!new TextDecoder().decode(request).includes(text)) continue;
          this.#waiters.delete(text);
          resolve({ settled: reply.catch(() => {}) });
        }
        return reply;
      };
      return service;
    };
    return store;
  }

  /** Resolves with the next call that contains `text`. */
  next(text: string): Promise<ObservedCall> {
    return new Promise((resolve) => this.#waiters.set(text, resolve));
  }
}
