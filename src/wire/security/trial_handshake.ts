/**
 * Tests a certificate with a TLS connection from this process to itself. That finds what no list of
 * rules covers, such as a constraint of a CA or an unknown critical extension.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { HANDSHAKE_TIMEOUT_MS } from "../../base/limits.ts";
import type { ByteStream, Listener, Runtime, TlsOptions } from "../../base/runtime/runtime.ts";

const HOST = "127.0.0.1";

/** The dialer sends this text, and the listener returns it if it accepts the dialer. */
const PING = "ping";

/**
 * Returns why the handshake fails, or null if both sides accept the certificate. `host` is one of the
 * certificate's hosts.
 */
export async function trialHandshakeProblem(
  { network, clock }: Pick<Runtime, "network" | "clock">,
  tls: TlsOptions,
  host: string,
): Promise<string | null> {
  const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
  const streams: ByteStream[] = [];
  const closeStreams = (): void => streams.forEach((stream) => stream.destroy());
  const onConnection = (stream: ByteStream): void => {
    streams.push(stream);
    stream.start({ data: () => void stream.write(encode(PING)), closed: () => {} });
  };
  let listener: Listener | undefined;
  const timer = clock.setTimer(closeStreams, HANDSHAKE_TIMEOUT_MS);
  try {
    listener = await network.listen({ host: HOST, port: 0, tls, refusal: encode, onConnection });
    const stream = await network.connect({
      host: HOST,
      port: listener.port,
      timeoutMs: HANDSHAKE_TIMEOUT_MS,
      tls: { ...tls, serverName: host.replace("*", "any") },
    });
    streams.push(stream);
    stream.write(encode(PING));
    const reply = await firstText(stream);
    return reply === PING ? null : reply;
  } catch (error) {
    return errorMessage(error);
  } finally {
    clock.clearTimer(timer);
    closeStreams();
    await listener?.close();
  }
}

function firstText(stream: ByteStream): Promise<string> {
  return new Promise((resolve, reject) =>
    stream.start({
      data: (chunk) => resolve(new TextDecoder().decode(chunk)),
      closed: (error) => reject(error ?? new Error("the connection was closed")),
    })
  );
}
