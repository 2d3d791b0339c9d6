/**
 * Decides which keys and other data a viewer of the live page may read.
 *
 * The page's server reads keys with the node's own client, which is exempt from access rules. It
 * must therefore apply the rules itself. It reads them through that client too, because a witness
 * has no copy of them.
 *
 * @module
 */
import type { Caller } from "../../../wire/messages/hello.ts";
import type { KvAccessRule } from "../../../wire/key_value/kv_messages.ts";
import { rulesFor } from "../../../stores/key_value/key_value_rules.ts";
import { callerOf } from "../../node/clients/caller.ts";
import {
  credentialsRequiredMessage,
  CROSS_ORIGIN,
  dataCredentialsMessage,
  TOKEN_NAME,
} from "../page_advice.ts";
import type { PageGuard } from "../page_guard.ts";
import type { PageRequest } from "../page_server.ts";

export interface Viewer {
  /** The identities that the request has proved. Empty if the request is refused. */
  readonly callers: readonly Caller[];
  readonly hasToken: boolean;
  /** Null if there is at least one identity. */
  readonly refusal: string | null;
}

const EVERY_KEY = [new Uint8Array(0)];

export async function authenticateViewer(request: PageRequest, guard: PageGuard): Promise<Viewer> {
  // A browser attaches a certificate or a cached password to requests that other sites make.
  if (request.isCrossOrigin) return { callers: [], hasToken: false, refusal: CROSS_ORIGIN };
  const hasToken = await guard.hasToken(request);
  const callers: Caller[] = hasToken ? [{ name: TOKEN_NAME, role: "reader" }] : [];
  const { certificate } = request;
  const problem = certificateProblem(request);
  if (certificate && !("reason" in certificate) && problem === undefined) {
    callers.push(callerOf(certificate)!);
  }
  const refusal = callers.length > 0
    ? null
    : credentialsRequiredMessage(guard.acceptsToken, problem);
  return { callers, hasToken, refusal };
}

/**
 * Identifies the viewer of SQL data or typed state. The token counts only if the node's options
 * allow it.
 */
export async function authenticateDataViewer(
  request: PageRequest,
  guard: PageGuard,
): Promise<Viewer> {
  if (guard.tokenReadsData || request.isCrossOrigin) {
    return await authenticateViewer(request, guard);
  }
  const viewer = await authenticateViewer({ ...request, authorization: "" }, guard);
  return {
    ...viewer,
    refusal: viewer.refusal && dataCredentialsMessage(certificateProblem(request)),
  };
}

/**
 * True if the viewer may see error texts. An error text can quote any data, so access rules
 * restrict it to operators.
 */
export async function maySeeErrorTexts(
  request: PageRequest,
  guard: PageGuard,
  mayHaveRules: () => Promise<boolean>,
): Promise<boolean> {
  const { callers } = await authenticateDataViewer(request, guard);
  if (callers.some(({ role }) => role === "operator")) return true;
  return callers.length > 0 && !await mayHaveRules();
}

function certificateProblem({ certificate, hostProblem }: PageRequest): string | undefined {
  return certificate && "reason" in certificate ? certificate.reason : hostProblem;
}

/**
 * Returns the key prefixes that the viewer may read. Every rule allows reading, whatever the role
 * of the caller.
 */
export async function readablePrefixes(
  { callers }: Viewer,
  readRules: () => Promise<readonly KvAccessRule[]>,
): Promise<readonly Uint8Array[]> {
  if (callers.length === 0) return [];
  if (callers.some(({ role }) => role === "operator")) return EVERY_KEY;
  const rules = await readRules();
  if (rules.length === 0) return EVERY_KEY;
  const own = new Set(callers.flatMap((caller) => rulesFor(caller, rules)));
  return [...own].map(({ prefix }) => prefix);
}

/**
 * True if the viewer may see the store's changes. The changes cover the whole store, so the viewer
 * must be allowed to read every key.
 */
export async function maySeeChanges(
  viewer: Viewer,
  readRules: () => Promise<readonly KvAccessRule[]>,
): Promise<boolean> {
  return hasAnyPrefix(new Uint8Array(0), await readablePrefixes(viewer, readRules));
}

/** True if `name`, and therefore every key that starts with it, has one of the prefixes. */
export function hasAnyPrefix(name: Uint8Array, prefixes: readonly Uint8Array[]): boolean {
  return prefixes.some((prefix) => prefix.every((byte, at) => name[at] === byte));
}
