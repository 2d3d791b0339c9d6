/**
 * Builds the list of trusted CAs (trust anchors) for the runtime.
 *
 * An intermediate CA may be listed without its root. Chain verification then stops at the
 * intermediate CA, and other certificates signed by the root are not trusted. The runtime does the
 * verification, and each runtime needs a different setup for such partial chains:
 *
 * - Deno stops at any listed certificate.
 * - Bun has the option `allowPartialTrustChain`.
 * - Node has that option too, but its listeners ignore it. Instead, the CA gets OpenSSL
 *   trust settings, as `openssl x509 -addtrust` writes them. OpenSSL stops at such a certificate.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import type { X509Certificate } from "node:crypto";
import { hasSigned, isRoot } from "./chain_validity.ts";
import { keyUsageAllows, type TlsSide, USES } from "./peer_certificate.ts";
import { readAuthorities } from "./tls_facts.ts";

export interface TrustAnchors {
  readonly ca: string;
  readonly allowPartialTrustChain?: true;
}

/** DER tags. */
const SEQUENCE = 0x30;
const OBJECT_IDENTIFIER = 0x06;

/** Returns the options that make this runtime trust exactly the CAs in a PEM text. */
export function trustAnchors(text: string): TrustAnchors {
  const authorities = readAuthorities(text);
  // With an empty list, the runtime would trust the public web CAs. Pass the text unchanged, and
  // `checkHandshake` rejects every peer.
  if (authorities.length === 0) return { ca: text };
  // Find the intermediate CAs whose issuer is not listed. If the issuer is listed, verification
  // continues up to the issuer, so that its constraints still apply.
  const tops = authorities.filter((one) =>
    !isRoot(one) && !authorities.some((other) => hasSigned(other, one))
  );
  const ca = authorities.map(({ raw }) => encodePem("CERTIFICATE", raw)).join("");
  if (tops.length === 0 || "Deno" in globalThis) return { ca };
  if ("Bun" in globalThis) return { ca, allowPartialTrustChain: true };
  return {
    ca: authorities.map((one) =>
      tops.includes(one) ? withTrustSettings(one) : encodePem("CERTIFICATE", one.raw)
    ).join(""),
  };
}

/**
 * The OpenSSL trust settings override the extended key usage, so they list only the uses that the
 * certificate already allows.
 */
function withTrustSettings({ raw }: X509Certificate): string {
  const uses = (Object.keys(USES) as TlsSide[]).filter((side) => keyUsageAllows(side, raw))
    .flatMap((side) => encodeShortDerValue(OBJECT_IDENTIFIER, USES[side].split(",").map(Number)));
  if (uses.length === 0) return encodePem("CERTIFICATE", raw);
  const settings = encodeShortDerValue(SEQUENCE, encodeShortDerValue(SEQUENCE, uses));
  return encodePem("TRUSTED CERTIFICATE", Uint8Array.from([...raw, ...settings]));
}

/** Encodes a DER value whose content is shorter than 128 bytes. */
function encodeShortDerValue(tag: number, content: readonly number[]): number[] {
  return [tag, content.length, ...content];
}

function encodePem(label: string, content: Uint8Array): string {
  const lines = Buffer.from(content).toString("base64").match(/.{1,64}/g)!;
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}
