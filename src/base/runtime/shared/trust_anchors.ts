/**
 * The trust anchors that a runtime is given. An intermediate authority may be listed without its
 * root: then chains end at it, and nothing else that the root has signed is trusted. The runtime
 * does the whole check, and each has its own means for that:
 *
 * - Deno ends a chain at whatever is listed.
 * - Bun has the option `allowPartialTrustChain`.
 * - Node has that from 20.18 on, and its listeners drop it. But its OpenSSL ends a chain at a
 *   certificate with trust settings, as `openssl x509 -addtrust` writes them.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import type { X509Certificate } from "node:crypto";
import { hasSigned, isRoot } from "./chain_validity.ts";
import { isFor, type Side, USES } from "./peer_certificate.ts";
import { readAuthorities } from "./tls_facts.ts";

/** Options of node:tls, and of Bun's own sockets. */
export interface TrustAnchors {
  readonly ca: string;
  readonly allowPartialTrustChain?: true;
}

/** Tags of DER. */
const SEQUENCE = 0x30;
const OBJECT_IDENTIFIER = 0x06;

/** How this runtime comes to trust the authorities of a PEM text, and no others. */
export function trustAnchors(text: string): TrustAnchors {
  const authorities = readAuthorities(text);
  // A runtime that is told of none trusts those of the web; judgeHandshake lets nobody in.
  if (authorities.length === 0) return { ca: text };
  // Where the one above is listed as well, its limits go on to hold.
  const tops = authorities.filter((one) =>
    !isRoot(one) && !authorities.some((other) => hasSigned(other, one))
  );
  const ca = authorities.map(({ raw }) => pemOf("CERTIFICATE", raw)).join("");
  if (tops.length === 0 || "Deno" in globalThis) return { ca };
  if ("Bun" in globalThis) return { ca, allowPartialTrustChain: true };
  return {
    ca: authorities.map((one) =>
      tops.includes(one) ? withTrustSettings(one) : pemOf("CERTIFICATE", one.raw)
    ).join(""),
  };
}

/** The settings take the place of its extended key usage, so they allow no more than that. */
function withTrustSettings({ raw }: X509Certificate): string {
  const uses = (Object.keys(USES) as Side[]).filter((side) => isFor(side, raw))
    .flatMap((side) => shortValue(OBJECT_IDENTIFIER, USES[side].split(",").map(Number)));
  if (uses.length === 0) return pemOf("CERTIFICATE", raw);
  const settings = shortValue(SEQUENCE, shortValue(SEQUENCE, uses));
  return pemOf("TRUSTED CERTIFICATE", Uint8Array.from([...raw, ...settings]));
}

/** A value of less than 128 bytes, in DER. */
function shortValue(tag: number, content: readonly number[]): number[] {
  return [tag, content.length, ...content];
}

function pemOf(label: string, content: Uint8Array): string {
  const lines = Buffer.from(content).toString("base64").match(/.{1,64}/g)!;
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}
