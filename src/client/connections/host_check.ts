/**
 * Distinguishes a blocked process from a dead or unreachable host. The kernel completes a TCP
 * handshake even while the listening process is blocked.
 *
 * @module
 */
import { splitAddress } from "../../base/address.ts";
import type { DialingRuntime } from "../../base/runtime/runtime.ts";
import type { Address } from "../../base/types.ts";

/** One TCP connection attempt. It starts immediately and sends no data. */
export class HostCheck {
  isReachable = false;
  readonly #abortController = new AbortController();

  constructor({ network }: DialingRuntime, address: Address, timeoutMs: number) {
    const target = splitAddress(address);
    if (target === null) return;
    const { signal } = this.#abortController;
    network.connect({ ...target, timeoutMs, signal, isTcpOnly: true }).then((stream) => {
      this.isReachable = true;
      stream.destroy();
    }, () => {
      // Every failure has the same meaning: `isReachable` stays false.
    });
  }

  cancel(): void {
    this.#abortController.abort();
  }
}
