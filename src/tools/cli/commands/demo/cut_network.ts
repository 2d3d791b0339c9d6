/**
 * A network on which some addresses cannot be reached, as if a cable were cut. Every connection has
 * been dialed by one of its two ends: where both sides of a split do not dial each other, none is
 * left between them, and clients reach all nodes as before.
 *
 * @module
 */
import { joinAddress } from "../../../../base/address.ts";
import {
  type ByteStream,
  type ConnectOptions,
  type Listener,
  type ListenOptions,
  type Network,
  NetworkError,
  type TlsFacts,
  type TlsOptions,
} from "../../../../base/runtime/runtime.ts";
import type { Address } from "../../../../base/types.ts";

/** The network of a node that can be cut off from others. */
export class CutNetwork implements Network {
  readonly #network: Network;
  /** What was dialed; those that have ended are forgotten with the next cut. */
  #dialed: { readonly address: Address; readonly stream: ByteStream }[] = [];
  #lost: readonly Address[] = [];

  /** Creates a network on which everybody is reached. */
  constructor(network: Network) {
    this.#network = network;
  }

  /** Ends the connections to these addresses, and dials them no more; all others are reached. */
  cut(addresses: readonly Address[]): void {
    this.#lost = addresses;
    for (const { address, stream } of this.#dialed) {
      if (addresses.includes(address)) stream.destroy();
    }
    this.#dialed = this.#dialed.filter(({ address }) => !addresses.includes(address));
  }

  /** See {@linkcode Network}. */
  listen(options: ListenOptions): Promise<Listener> {
    return this.#network.listen(options);
  }

  /** See {@linkcode Network}. */
  async examineTls(tls: TlsOptions): Promise<TlsFacts> {
    return await this.#network.examineTls!(tls);
  }

  /** See {@linkcode Network}. */
  async connect(options: ConnectOptions): Promise<ByteStream> {
    const address = joinAddress(options);
    this.#check(address);
    const stream = await this.#network.connect(options);
    try {
      this.#check(address);
    } catch (error) {
      stream.destroy();
      throw error;
    }
    this.#dialed.push({ address, stream });
    return stream;
  }

  /** Not as if nobody listened there: that would tell the node that the other one is dead. */
  #check(address: Address): void {
    if (!this.#lost.includes(address)) return;
    throw new NetworkError("EHOSTUNREACH", `Cannot reach ${address}: the demo has cut it off`);
  }
}
