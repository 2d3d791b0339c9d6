/**
 * TLS in front of the HTTP server. It is node:tls and not node:https, which on Bun neither tells
 * who the other side is nor takes another certificate. Everybody is let in: a certificate is judged
 * when its connection begins and told with each request, and what it opens is decided there.
 *
 * @module
 */
import * as net from "node:net";
import * as tls from "node:tls";
import { HTTP_REQUEST_MS_MAX } from "../../limits.ts";
import type { PeerCertificate, TlsOptions } from "../runtime.ts";
import { beginsWithTls } from "../tls_start.ts";
import { judgeSocket, serverOptions } from "./tls.ts";
import { readAuthorities } from "./tls_facts.ts";
import type { TlsFailure } from "./tls_reasons.ts";

const TLS_WANTED = "This port takes encrypted requests only: https://\n";
const PLAIN_ANSWER = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\n" +
  `Content-Length: ${TLS_WANTED.length}\r\nConnection: close\r\n\r\n${TLS_WANTED}`;

/** Listens for a server; each connection meets the certificates that are the latest then. */
export function createHttpsEntrance(
  enter: (socket: tls.TLSSocket, judgement: PeerCertificate | TlsFailure) => void,
  latest: () => Promise<TlsOptions>,
): net.Server {
  const encrypt = async (socket: net.Socket): Promise<void> => {
    const current = await latest();
    const options = { ...serverOptions(current), handshakeTimeout: HTTP_REQUEST_MS_MAX };
    const dialer = { side: "dialer", authorities: readAuthorities(current.ca) } as const;
    tls.createServer(options, (encrypted) => enter(encrypted, judgeSocket(encrypted, dialer)))
      .on("tlsClientError", (_, refused) => void refused.destroy())
      .emit("connection", socket);
  };
  return net.createServer((socket) => {
    const destroy = (): void => void socket.destroy();
    socket.on("error", destroy);
    socket.once("data", (first: Uint8Array) => {
      if (!beginsWithTls(first)) return void socket.end(PLAIN_ANSWER);
      socket.pause();
      socket.unshift(first);
      encrypt(socket).catch(destroy);
    });
  });
}
