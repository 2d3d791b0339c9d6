/**
 * Finds the user who owns the other end of a local TCP connection, with the `sock_diag` interface of
 * Linux. One query takes about 0.01 ms. Reading /proc/net/tcp takes milliseconds, and longer with
 * each open connection.
 *
 * @module
 */
import { type HostAndPort, LOOPBACKS } from "../base/address.ts";
import { OTHER_USER } from "../base/advice/security_advice.ts";
import type { ByteStream, ListenOptions } from "../base/runtime/runtime.ts";
import { loadFunction } from "./foreign.ts";
import { isOwnUserOrRoot, linuxSandbox } from "./process/linux_sandbox.ts";
import { OpeningStream } from "./tls/opening_stream.ts";
import type { TlsFailure } from "./tls/tls_reasons.ts";

/** A socket of Bun or of node:net. */
interface AcceptedSocket {
  readonly localAddress?: string | undefined;
  readonly localPort?: number | undefined;
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

const AF_INET = 2;
const AF_INET6 = 10;
const AF_NETLINK = 16;
const SOCK_DGRAM = 2;
const SOCK_CLOEXEC = 0x80000;
const NETLINK_SOCK_DIAG = 4;
const SOCK_DIAG_BY_FAMILY = 20;
const NLM_F_REQUEST = 1;
const IPPROTO_TCP = 6;
const MSG_DONTWAIT = 0x40;
const LOOPBACK_INTERFACE = 1;

/** The offsets in a `struct nlmsghdr`. Only ports and addresses are big-endian. */
const HEADER = { length: 0, type: 4, flags: 6 };
/** The offsets in a header that is followed by a `struct inet_diag_req_v2`. */
const REQUEST = {
  family: 16,
  protocol: 17,
  localPort: 24,
  remotePort: 26,
  localHost: 28,
  remoteHost: 44,
  interface: 60,
  cookie: 64,
  end: 72,
};
/** The offsets in a header that is followed by a `struct inet_diag_msg`. */
const REPLY = { localPort: 20, remotePort: 22, user: 80, inode: 84, end: 88 };

const REFUSAL: TlsFailure = { code: "ETLSPLAIN", reason: OTHER_USER, reasonCode: "other_user" };

const USER_UNKNOWN: TlsFailure = {
  ...REFUSAL,
  reason: `${OTHER_USER}, and NAT hides the user of this connection`,
};

/** The client has closed its socket, so it has no owner. Many health checks close it at once. */
const CLIENT_GONE: TlsFailure = { ...REFUSAL };

const socket = loadFunction("socket", ["i32", "i32", "i32"]);
const send = loadFunction("send", ["i32", "bytes", "i64", "i32"]);
const receive = loadFunction("recv", ["i32", "bytes", "i64", "i32"]);
const parseHost = loadFunction("inet_pton", ["i32", "bytes", "bytes"]);

/** Stays open for the life of the process. It is negative if the kernel or a sandbox refuses it. */
const netlink = socket?.(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG) ?? -1;

/** Admits only this process's user and root to one listener. */
export class UserGate {
  readonly #options: ListenOptions;
  #isSupported = true;

  constructor(options: ListenOptions) {
    this.#options = options;
  }

  /**
   * Tests the query on the listener's own socket. If the kernel does not report that one either, the
   * gate admits every client.
   */
  probe(port: number): void {
    const hosts = [this.#options.host, ...LOOPBACKS];
    this.#isSupported = hosts.some((host) => findSocket({ host, port }, { host, port: 0 })?.isOpen);
    if (!this.#isSupported || linuxSandbox.disguisesUsers()) {
      this.#options.ownUserOnly?.onUnsupported();
    }
  }

  /** Returns the reason to refuse the client, or null to admit it. */
  refusalOf(accepted: AcceptedSocket): TlsFailure | null {
    if (!this.#isSupported) return null;
    const server = { host: accepted.localAddress ?? "", port: accepted.localPort ?? 0 };
    const client = { host: accepted.remoteAddress ?? "", port: accepted.remotePort ?? 0 };
    const found = findSocket(client, server);
    // A reset removes both ends of a connection. NAT hides only the client's end.
    if (found === null) return findSocket(server, client) === null ? CLIENT_GONE : USER_UNKNOWN;
    if (!found.isOpen) return CLIENT_GONE;
    return isOwnUserOrRoot(found.userId) ? null : REFUSAL;
  }

  /**
   * Passes a plaintext connection to the listener's owner, which also counts and logs a refused one.
   * The connection of a client that has gone is closed without a log entry.
   */
  accept(accepted: AcceptedSocket, stream: ByteStream): void {
    const refusal = this.refusalOf(accepted);
    if (refusal === null) return this.#options.onConnection(stream);
    if (refusal === CLIENT_GONE) return stream.destroy();
    const opening = new OpeningStream(stream.remoteAddress, this.#options, () => stream.destroy());
    this.#options.onConnection(opening);
    opening.refuse(stream, refusal);
  }
}

interface FoundSocket {
  readonly userId: number;
  /** False if its process has closed it. Such a socket can appear to belong to root. */
  readonly isOpen: boolean;
}

/** Returns the socket at `local` that is connected to `remote`, or null if there is none. */
function findSocket(local: HostAndPort, remote: HostAndPort): FoundSocket | null {
  const request = encodeRequest(local, remote);
  if (request === null || send?.(netlink, request, request.length, 0) !== request.length) {
    return null;
  }
  // The kernel queues its reply before `send` returns, and drops the bytes that do not fit.
  const bytes = new Uint8Array(REPLY.end);
  if (receive?.(netlink, bytes, bytes.length, MSG_DONTWAIT) !== bytes.length) return null;
  const reply = new DataView(bytes.buffer);
  if (reply.getUint16(HEADER.type, true) !== SOCK_DIAG_BY_FAMILY) return null;
  // If the connection has ended, the kernel can report a listener on the same port instead.
  const isSameSocket = reply.getUint16(REPLY.localPort) === local.port &&
    reply.getUint16(REPLY.remotePort) === remote.port;
  if (!isSameSocket) return null;
  return {
    userId: reply.getUint32(REPLY.user, true),
    isOpen: reply.getUint32(REPLY.inode, true) !== 0,
  };
}

/** Returns null if a host is not an IP address. */
function encodeRequest(local: HostAndPort, remote: HostAndPort): Uint8Array | null {
  const bytes = new Uint8Array(REQUEST.end);
  const request = new DataView(bytes.buffer);
  const family = local.host.includes(":") ? AF_INET6 : AF_INET;
  request.setUint32(HEADER.length, bytes.length, true);
  request.setUint16(HEADER.type, SOCK_DIAG_BY_FAMILY, true);
  request.setUint16(HEADER.flags, NLM_F_REQUEST, true);
  request.setUint8(REQUEST.family, family);
  request.setUint8(REQUEST.protocol, IPPROTO_TCP);
  request.setUint16(REQUEST.localPort, local.port);
  request.setUint16(REQUEST.remotePort, remote.port);
  request.setUint32(REQUEST.interface, LOOPBACK_INTERFACE, true);
  // A cookie with all bits set matches every socket.
  bytes.fill(0xff, REQUEST.cookie);
  const setHost = (offset: number, host: string): boolean =>
    parseHost?.(family, new TextEncoder().encode(`${host}\0`), bytes.subarray(offset)) === 1;
  const isValid = setHost(REQUEST.localHost, local.host) &&
    setHost(REQUEST.remoteHost, remote.host);
  return isValid ? bytes : null;
}
