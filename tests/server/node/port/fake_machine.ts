/** A fake machine with configurable names and routes, which records its listeners. */
import { type HostAndPort, joinAddress } from "../../../../src/base/address.ts";
import type { OpenListener } from "../../../../src/server/node/port/named_listener.ts";
import { NetworkError, type Routes } from "../../../../src/base/runtime/runtime.ts";

/** The host `n1` with Debian's default names, on two IPv4 networks and one IPv6 network. */
export class FakeMachine {
  readonly names: Record<string, readonly string[]> = {
    "localhost": ["127.0.0.1", "::1"],
    "ip6-localhost": ["::1"],
    "n1": ["127.0.1.1"],
    "n2": ["10.0.0.2"],
    "n3": ["fd00::3"],
  };
  addresses = ["127.0.0.1", "127.0.1.1", "::1", "10.0.0.1", "10.9.0.1", "fd00::1"];
  readonly listening = new Set<string>();

  readonly routes: Routes = {
    lookUp: (host) => this.#find(host),
    lookUpOwn: (host) => this.#find(host),
    sourceFor: (address) =>
      Promise.resolve(this.addresses.find((own) => own.startsWith(address.slice(0, -1))) ?? null),
  };

  #find(host: string): Promise<readonly string[]> {
    const found = /^[\d.]+$/.test(host) ? [host] : this.names[host];
    return found ? Promise.resolve(found) : Promise.reject(new NetworkError("ENOTFOUND", host));
  }

  /** Opens a fake listener. Port 0 is assigned port 40000. */
  readonly open = ({ host, port: asked }: HostAndPort): Promise<OpenListener> => {
    const port = asked || 40_000;
    const address = joinAddress({ host, port });
    if (!this.addresses.includes(host)) {
      return Promise.reject(new NetworkError("EADDRNOTAVAIL", `${address} is elsewhere`));
    }
    if (this.listening.has(address)) {
      return Promise.reject(new NetworkError("EADDRINUSE", `${address} is in use`));
    }
    this.listening.add(address);
    return Promise.resolve({ port, close: async () => void this.listening.delete(address) });
  };
}
