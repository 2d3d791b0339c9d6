/**
 * Handles a local certificate that is expired or not yet valid according to this host's clock.
 *
 * A device can boot with a date in the past or with an expired certificate. Clock synchronization
 * or a renewal fixes this without an operator, but supervisors do not restart a node that exited
 * with code 8. A node therefore waits for a valid certificate instead of exiting.
 *
 * @module
 */
import { cliText } from "../base/advice.ts";
import { certificateDatesFix, clockFix } from "../base/advice/security_advice.ts";
import { CERTIFICATE_WAIT_POLL_MS, CERTIFICATE_WAIT_REMIND_MS } from "../base/limits.ts";
import type { HttpPages } from "../server/pages/http_pages.ts";
import type { Logger } from "../base/logger.ts";
import type { Runtime, TlsFacts } from "../base/runtime/runtime.ts";
import { validityProblem } from "../wire/security/certificate_expiry.ts";
import {
  Credentials,
  type CredentialsOptions,
  type TlsFiles,
} from "../wire/security/credentials.ts";
import { hostNamedBy, nameProblem } from "../wire/security/node_identity.ts";
import type { NodeId } from "../base/types.ts";
import type { CommandContext } from "./command.ts";
import { pause } from "../base/runtime/pause.ts";
import { onStopSignals } from "./terminal.ts";
import { tlsFilesOf } from "./tls_flags.ts";

export interface CertificateWaitOptions {
  readonly nodeId: NodeId;
  readonly logger: Logger;
  /** Resolves when the parent process releases the node, which ends the wait. */
  readonly stopRequested?: Promise<void> | undefined;
  readonly http: Pick<HttpPages, "detach"> | undefined;
}

interface CertificateProblem {
  readonly reason: string;
  readonly fix: readonly string[];
}

/**
 * Waits while the node's certificate is unusable only because of its validity dates. Returns false
 * if the node was stopped while waiting.
 */
export async function awaitValidCertificate(
  context: CommandContext,
  { nodeId, logger, stopRequested, http }: CertificateWaitOptions,
): Promise<boolean> {
  const files = tlsFilesOf(context.globals);
  if (files === undefined) return true;
  const runtime = await context.runtime();
  const { clock } = runtime;
  const check = (): Promise<CertificateProblem | null> =>
    findCertificateProblem(runtime, { files, nodeId });
  let problem = await check().catch(() => null);
  if (problem === null) return true;
  const waits = (why: string | null): void => {
    http?.detach(why);
    void context.host.notifyServiceManager(`STATUS=${why ?? "the node is starting"}`);
  };
  const stopping = new AbortController();
  const stop = (): void => stopping.abort();
  const release = onStopSignals(context, (signal) => {
    logger.info("Stopping", { event: "stop_signal", signal });
    stop();
  });
  stopRequested?.then(stop);
  let logged = { reason: "", atMs: 0 };
  while (problem !== null && !stopping.signal.aborted) {
    const { reason, fix } = problem;
    if (reason !== logged.reason || clock.nowMs() - logged.atMs >= CERTIFICATE_WAIT_REMIND_MS) {
      logged = { reason, atMs: clock.nowMs() };
      logger.warn("Startup is delayed until the node's certificate is valid", {
        event: "certificate_waiting",
        reason,
        fix: fix.join("; or "),
      });
      waits(`startup is delayed until the node's certificate is valid: ${reason}`);
    }
    await pause(CERTIFICATE_WAIT_POLL_MS, { clock, signal: stopping.signal });
    // Keep waiting on errors, because a renewal may replace the certificate before its key.
    problem = await check().catch(({ message }: Error) => ({
      reason: message,
      fix: ["install a certificate, key and CA file that match each other"],
    }));
  }
  release();
  if (stopping.signal.aborted) return false;
  logger.info("Stopped waiting for the certificate, continuing startup", {
    event: "certificate_wait_ended",
  });
  waits(null);
  return true;
}

/** Checks the dates of a client's certificate after the client failed to reach any node. */
export async function checkClientDates(
  runtime: Runtime,
  files: TlsFiles,
): Promise<CertificateProblem | null> {
  const facts = await readTlsFacts(runtime, files, { holder: "client" }).catch(() => null);
  const nowMs = runtime.clock.wallMs();
  const objection = facts === null ? null : validityProblem(facts, nowMs);
  if (objection === null) return null;
  return {
    reason: `the client certificate is not valid at the current time: ${objection.reason}`,
    fix: [
      clockFix(nowMs),
      "check the node's log: a node does not start until its own certificate is valid",
    ],
  };
}

async function findCertificateProblem(
  runtime: Runtime,
  { files, nodeId }: { readonly files: TlsFiles; readonly nodeId: NodeId },
): Promise<CertificateProblem | null> {
  const { serverIssuer } = await import("../server/node/port/server_issuer.ts");
  const issuer = serverIssuer(() => [], runtime.network.routes);
  const facts = await readTlsFacts(runtime, files, { holder: "node", issuer });
  if (facts === null || nameProblem(facts.own, nodeId) !== null) return null;
  const nowMs = runtime.clock.wallMs();
  const objection = validityProblem(facts, nowMs);
  if (objection === null) return null;
  const holder = hostNamedBy(facts.own) ?? nodeId;
  const fix = certificateDatesFix(holder, { ...objection, nowMs }).map(cliText);
  return { reason: objection.reason, fix };
}

/** Reads the files on every call, because the choice of CA certificate depends on the time. */
async function readTlsFacts(
  { clock, network, files: disk }: Runtime,
  files: TlsFiles,
  holder: Pick<CredentialsOptions, "holder" | "issuer">,
): Promise<TlsFacts | null> {
  const credentials = new Credentials(files, { ...holder, clock, network, files: disk });
  await credentials.read();
  return credentials.certificateFacts;
}
