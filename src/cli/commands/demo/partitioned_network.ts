/**
 * A network wrapper that simulates a partition for `raft demo`.
 *
 * It blocks only outgoing connections. That is enough, because the nodes on both sides of the
 * partition block each other's addresses. Incoming connections are not affected, so clients can
 * still reach every node.
 *
 * @module
 */
import { joinAddress } from "../../../base/address.ts";
import {
  type ByteStream,
  type ConnectOptions,
  type Listener,
  type ListenOptions,
  type Network,
  NetworkError,
  type TlsFacts,
  type TlsOptions,
} from "../../../base/runtime/runtime.ts";
import type { Address } from "../../../base/types.ts";

export class PartitionedNetwork implements Network {
  readonly #network: Network;
  /** Includes closed connections. An entry is removed when its address is blocked. */
  #dialedConnections: { readonly address: Address; readonly stream: ByteStream }[] = [];
  #blockedAddresses: readonly Address[] = [];

  constructor(network: Network) {
    this.#network = network;
  }

  /** Replaces the list of blocked addresses, and closes the open connections to them. */
  setBlocked(addresses: readonly Address[]): void {
    this.#blockedAddresses = addresses;
    for (const { address, stream } of this.#dialedConnections) {
      if (addresses.includes(address)) stream.destroy();
    }
    this.#dialedConnections = this.#dialedConnections.filter(({ address }) =>
      !addresses.includes(address)
    );
  }

  listen(options: ListenOptions): Promise<Listener> {
    return this.#network.listen(options);
  }

  async examineTls(tls: TlsOptions): Promise<TlsFacts> {
    return await this.#network.examineTls!(tls);
  }

  async connect(options: ConnectOptions): Promise<ByteStream> {
    const address = joinAddress(options);
    this.#throwIfBlocked(address);
    const stream = await this.#network.connect(options);
    try {
      this.#throwIfBlocked(address);
    } catch (error) {
      stream.destroy();
      throw error;
    }
    this.#dialedConnections.push({ address, stream });
    return stream;
  }

  /** Throws EHOSTUNREACH, because ECONNREFUSED would indicate that the peer has crashed. */
  #throwIfBlocked(address: Address): void {
    if (!this.#blockedAddresses.includes(address)) return;
    throw new NetworkError("EHOSTUNREACH", `Cannot reach ${address}: the demo has cut it off`);
  }
}
