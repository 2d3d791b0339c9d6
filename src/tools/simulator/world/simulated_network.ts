/**
 * A network of simulated hosts. See simulated_stream.ts for the TCP semantics and simulated_link.ts
 * for packet delivery.
 *
 * Connecting takes one round trip. The attempt is refused if the host is up but has no listener on
 * the port. It times out if the host is powered off, or if the link is cut in either direction.
 */
import { assert } from "../../../base/assert.ts";
import {
  type ByteStream,
  type ConnectOptions,
  type Listener,
  listenError,
  type ListenOptions,
  type Network,
  NetworkError,
  type PeerCertificate,
} from "../../../base/runtime/runtime.ts";
import type { Prng } from "../prng.ts";
import { drawLatencyMs } from "./latency.ts";
import { healthyNetwork, type NetworkFaults, SimulatedLink } from "./simulated_link.ts";
import type { SimulatedProcess } from "./simulated_process.ts";
import type { SimulatedScheduler } from "./simulated_scheduler.ts";
import { SimulatedStream } from "./simulated_stream.ts";

const WILDCARDS: ReadonlySet<string> = new Set(["0.0.0.0", "::", "[::]"]);
const LOOPBACKS: ReadonlySet<string> = new Set(["127.0.0.1", "localhost", "::1", "[::1]"]);
const EPHEMERAL_PORT_FIRST = 32768;
const PORT_MAX = 65535;
/**
 * After one direction of a connection is dropped, TCP keeps sending in the other direction for at
 * most this long without acknowledgements.
 */
const ONE_WAY_MS_MAX = 1_000;

interface OpenPort {
  readonly owner: SimulatedProcess;
  readonly options: ListenOptions;
}

class Host {
  readonly name: string;
  /** False from a power loss until the next process starts on the host. */
  up = true;
  readonly ports = new Map<number, OpenPort>();
  nextPort = EPHEMERAL_PORT_FIRST;

  constructor(name: string) {
    this.name = name;
  }

  /** Ports are assigned round-robin, so that a number is not reused soon. */
  allocatePort(): number {
    for (let tries = 0; tries <= PORT_MAX - EPHEMERAL_PORT_FIRST; tries++) {
      const port = this.nextPort;
      this.nextPort = port === PORT_MAX ? EPHEMERAL_PORT_FIRST : port + 1;
      if (!this.ports.has(port)) return port;
    }
    throw new NetworkError("EADDRINUSE", `Host "${this.name}" has no free port`);
  }
}

/** Selects the link from each host in `from` to each host in `to`. */
export interface LinkSelection {
  /** The names of the sending hosts. */
  readonly from: readonly string[];
  /** The names of the receiving hosts. */
  readonly to: readonly string[];
  /** If true, also selects the links in the opposite direction. Default: true. */
  readonly bothWays?: boolean;
}

export interface SimulatedNetworkOptions {
  readonly scheduler: SimulatedScheduler;
  readonly prng: Prng;
  readonly faults?: Partial<NetworkFaults>;
}

/** All simulated hosts and the links between them. */
export class SimulatedNetwork {
  /** The latencies and fault settings of the network. You can change them at any time. */
  readonly faults: NetworkFaults;
  /** The certificate that each host presents, if any, by host name. */
  readonly certificates: Map<string, PeerCertificate> = new Map();
  /** The limit on open files per process that listeners report, or null for none. */
  openFilesMax: number | null = null;
  /** Called with the host names of each connection attempt. */
  onConnect: (from: string, to: string) => void = () => {};
  readonly #scheduler: SimulatedScheduler;
  readonly #prng: Prng;
  readonly #hosts = new Map<string, Host>();
  readonly #links = new Map<string, SimulatedLink>();
  /** The host that a name resolves to, keyed by the resolving host and the name. */
  readonly #dnsRecords = new Map<string, string>();
  /** Maps the dialing side of each connection to its accepting side. */
  readonly #connections = new Map<SimulatedStream, SimulatedStream>();

  /** Creates a network without hosts. */
  constructor(options: SimulatedNetworkOptions) {
    this.#scheduler = options.scheduler;
    this.#prng = options.prng;
    this.faults = { ...healthyNetwork(), ...options.faults };
  }

  /** Marks the named host as up, and returns the `Network` for a process on it. */
  attach(hostName: string, owner: SimulatedProcess): Network {
    assert(
      !LOOPBACKS.has(hostName) && !WILDCARDS.has(hostName),
      () => `host name "${hostName}" is a loopback or wildcard address`,
    );
    const host = this.#hosts.get(hostName) ?? new Host(hostName);
    this.#hosts.set(hostName, host);
    host.up = true;
    owner.onCrash((kind) => {
      for (const [port, open] of host.ports) {
        if (open.owner === owner) host.ports.delete(port);
      }
      if (kind === "power_loss") host.up = false;
      for (const side of this.#liveConnections().flat()) {
        if (side.owner === owner) side.crash(kind);
      }
    });
    return {
      listen: (options) => this.#listen(host, owner, options),
      connect: (options) => {
        this.onConnect(hostName, options.host);
        return this.#connect(host, owner, options);
      },
    };
  }

  /**
   * Returns the one-way link between two hosts.
   *
   * @ignore
   */
  link(from: string, to: string): SimulatedLink {
    const name = `${from} ${to}`;
    const known = this.#links.get(name);
    if (known !== undefined) return known;
    const link = new SimulatedLink({
      scheduler: this.#scheduler,
      prng: this.#prng,
      faults: this.faults,
      loopback: from === to,
    });
    this.#links.set(name, link);
    return link;
  }

  /**
   * Makes `name` resolve to the host `target` on the host `from`, like a moved or stale DNS record.
   *
   * @ignore
   */
  resolve(from: string, name: string, target: string): void {
    this.#dnsRecords.set(`${from} ${name}`, target);
  }

  /** Cuts the selected links. Bytes in transit are held, and connection attempts time out. */
  cut(selection: LinkSelection): void {
    for (const link of this.#selectLinks(selection)) link.cut();
  }

  /** Restores the selected links. The bytes that were held are then delivered. */
  mend(selection: LinkSelection): void {
    for (const link of this.#selectLinks(selection)) link.mend();
  }

  /** Restores every link. */
  mendAll(): void {
    for (const link of this.#links.values()) link.mend();
  }

  /**
   * Resets the connections that involve all of `hosts` (default: every connection), and returns
   * their number. Bytes in transit are lost. With `halfOpen`, only one side is notified, and the
   * other side notices on its next write.
   */
  reset(options: { hosts?: readonly string[]; halfOpen?: boolean } = {}): number {
    const connections = this.#connectionsOf(options.hosts);
    for (const [dialed, accepted] of connections) {
      const silent = options.halfOpen === true ? this.#prng.pick([dialed, accepted]) : null;
      for (const side of [dialed, accepted]) {
        side.injectReset(side === silent ? null : drawLatencyMs(this.#prng, this.faults.latency));
      }
    }
    return connections.length;
  }

  /**
   * Silently drops connections, like a firewall that has lost its connection table, and returns
   * their number. Some connections fail in one direction first. New connections still work. `hosts`
   * selects connections as in `reset`.
   */
  forget(options: { hosts?: readonly string[] } = {}): number {
    const connections = this.#connectionsOf(options.hosts);
    for (const [dialed, accepted] of connections) {
      const [first, second] = this.#prng.chance(0.5) ? [dialed, accepted] : [accepted, dialed];
      first.blackhole();
      if (this.#prng.chance(0.5)) second.blackhole();
      else this.#scheduler.schedule(() => second.blackhole(), this.#prng.range(1, ONE_WAY_MS_MAX));
    }
    return connections.length;
  }

  /** The number of connections that are still open on at least one side. */
  get connectionCount(): number {
    return this.#liveConnections().length;
  }

  #liveConnections(): [SimulatedStream, SimulatedStream][] {
    for (const [dialed, accepted] of this.#connections) {
      if (dialed.isClosed && accepted.isClosed) this.#connections.delete(dialed);
    }
    return [...this.#connections];
  }

  #connectionsOf(hosts: readonly string[] = []): [SimulatedStream, SimulatedStream][] {
    return this.#liveConnections().filter((ends) =>
      hosts.every((host) => ends.some(({ hostName }) => hostName === host))
    );
  }

  #selectLinks(selection: LinkSelection): SimulatedLink[] {
    const links: SimulatedLink[] = [];
    for (const from of selection.from) {
      for (const to of selection.to) {
        if (from === to) continue;
        links.push(this.link(from, to));
        if (selection.bothWays !== false) links.push(this.link(to, from));
      }
    }
    return links;
  }

  #listen(host: Host, owner: SimulatedProcess, options: ListenOptions): Promise<Listener> {
    return new Promise((resolve, reject) => {
      const fail = (code: string) => {
        const message = `Cannot listen on "${options.host}:${options.port}": ${code}`;
        reject(listenError(code, message));
      };
      owner.schedule(() => {
        const name = options.host;
        const local = WILDCARDS.has(name) || LOOPBACKS.has(name) || name === host.name;
        if (!local) return fail("EADDRNOTAVAIL");
        if (host.ports.has(options.port)) return fail("EADDRINUSE");
        const port = options.port === 0 ? host.allocatePort() : options.port;
        const open: OpenPort = { owner, options };
        host.ports.set(port, open);
        const close = () => this.#closeListener(host, port, open);
        resolve({ port, openFilesMax: this.openFilesMax, close });
      }, 0);
    });
  }

  #closeListener(host: Host, port: number, open: OpenPort): Promise<void> {
    return new Promise((resolve) => {
      if (!open.owner.alive) return;
      if (host.ports.get(port) === open) host.ports.delete(port);
      open.owner.schedule(() => resolve(), 0);
    });
  }

  #connect(host: Host, owner: SimulatedProcess, options: ConnectOptions): Promise<ByteStream> {
    assert(options.timeoutMs > 0, () => `timeoutMs ${options.timeoutMs} is not positive`);
    return new Promise((resolve, reject) => {
      if (!owner.alive) return;
      let settled = false;
      let opened: SimulatedStream | null = null;
      const settle = (outcome: SimulatedStream | string) => {
        if (settled) return;
        settled = true;
        owner.cancel(timeout);
        options.signal?.removeEventListener("abort", abort);
        if (typeof outcome !== "string") return owner.deliver(() => resolve(outcome));
        opened?.destroy();
        const message = `Cannot connect to "${options.host}:${options.port}": ${outcome}`;
        owner.deliver(() => reject(new NetworkError(outcome, message)));
      };
      const timeout = owner.schedule(() => settle("ETIMEDOUT"), options.timeoutMs);
      const abort = () => settle("ECANCELED");
      options.signal?.addEventListener("abort", abort);
      const name = this.#dnsRecords.get(`${host.name} ${options.host}`) ?? options.host;
      const target = LOOPBACKS.has(name) ? host : this.#hosts.get(name);
      if (target === undefined) {
        owner.schedule(() => settle("ENOTFOUND"), 0);
        return;
      }
      const synArrives = () => {
        if (settled || !owner.alive || !target.up) return;
        const reply = this.#accept({ host, owner, options, target });
        if (typeof reply !== "string") opened = reply;
        const back = this.link(target.name, host.name);
        back.send({ arrive: () => settle(reply), hold: () => true });
      };
      this.link(host.name, target.name).send({ arrive: synArrives, hold: () => true });
    });
  }

  /** Handles a SYN. Returns the dialing side, or an error code if the connection is refused. */
  #accept(
    dial: { host: Host; owner: SimulatedProcess; options: ConnectOptions; target: Host },
  ): SimulatedStream | string {
    const { host, owner, options, target } = dial;
    const open = target.ports.get(options.port);
    if (open === undefined) return "ECONNREFUSED";
    // The TLS handshake fails if the two sides use different CAs, or if only one side uses TLS.
    if (open.options.tls?.ca !== options.tls?.ca) return "ECONNRESET";
    const shared = { scheduler: this.#scheduler, prng: this.#prng, faults: this.faults };
    const dialed = new SimulatedStream({
      ...shared,
      owner,
      host,
      link: this.link(host.name, target.name),
      remoteAddress: `${target.name}:${options.port}`,
      remoteHost: target.name,
    });
    const accepted = new SimulatedStream({
      ...shared,
      owner: open.owner,
      host: target,
      link: this.link(target.name, host.name),
      remoteAddress: `${host.name}:${host.allocatePort()}`,
      remoteHost: host.name,
    });
    dialed.certificate = this.certificates.get(target.name) ?? null;
    accepted.certificate = this.certificates.get(host.name) ?? null;
    dialed.pairWith(accepted);
    accepted.pairWith(dialed);
    this.#connections.set(dialed, accepted);
    open.owner.deliver(() => open.options.onConnection(accepted));
    return dialed;
  }
}
