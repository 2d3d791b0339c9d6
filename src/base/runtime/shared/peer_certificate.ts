/**
 * The names in a peer's certificate. The names of the subject come from the runtime; the extensions
 * are read from the bytes (DER), as Deno does not tell all of them, and as a list of names in one
 * text can be read in more than one way.
 *
 * @module
 */
import { CHAIN_CERTIFICATES_MAX } from "../../limits.ts";
import type { PeerCertificate } from "../runtime.ts";

/** The parts of a name, by their short words; several of a kind are a list. */
export type DistinguishedName = Readonly<Record<string, string | readonly string[] | undefined>>;

/** The parts that node:tls on Node and Deno, and Bun's own sockets, all tell. */
export interface RawCertificate {
  readonly subject: DistinguishedName;
  readonly issuer: DistinguishedName;
  readonly "valid_from": string;
  readonly "valid_to": string;
  /** The certificate itself, DER. */
  readonly raw: Uint8Array;
  /** The next one of its chain, where that was asked for. */
  readonly issuerCertificate?: Partial<RawCertificate>;
}

/** The ids of two extensions, 2.5.29.17 and 2.5.29.37, as DER writes them. */
const SUBJECT_ALTERNATIVE_NAME = "85,29,17";
const EXTENDED_KEY_USAGE = "85,29,37";

/** The kinds of names in a subject alternative name that are read here. */
const DNS_NAME = 0x82;
const IP_ADDRESS = 0x87;
/** The lengths of addresses: any other may stand in a certificate as well. */
const ADDRESS_BYTES: readonly number[] = [4, 16];

/** The uses of a key: serverAuth and clientAuth, 1.3.6.1.5.5.7.3.1 and .2, and any, 2.5.29.37.0. */
export const USES = { listener: "43,6,1,5,5,7,3,1", dialer: "43,6,1,5,5,7,3,2" } as const;
const ANY_USE = "85,29,37,0";

/** The side of a connection that somebody is on. */
export type Side = keyof typeof USES;

/** What the certificate says of its holder. What cannot be read of it is left out: see below. */
export function readPeerCertificate(
  certificate: Pick<RawCertificate, "subject" | "valid_to" | "raw">,
): PeerCertificate {
  const { subject, valid_to: expiry, raw } = certificate;
  const names = readExtension(raw, SUBJECT_ALTERNATIVE_NAME) ?? [];
  return {
    commonName: commonNameOf(subject),
    organization: listOf(subject["O"]).at(-1) ?? "",
    units: listOf(subject["OU"]),
    hosts: names.flatMap(({ tag, content }) => {
      if (tag === DNS_NAME) return [new TextDecoder().decode(content)];
      return tag === IP_ADDRESS && ADDRESS_BYTES.includes(content.length)
        ? [ipAddress(content)]
        : [];
    }),
    isForServers: isFor("listener", raw),
    expiresAtMs: Date.parse(expiry),
  };
}

/** A certificate and those that the runtime tells behind it. */
export function chainOf(first: Partial<RawCertificate> | null | undefined): RawCertificate[] {
  const chain: RawCertificate[] = [];
  for (let next = first; isShown(next); next = next.issuerCertificate) {
    // A root is its own issuer.
    if (chain.includes(next) || chain.length === CHAIN_CERTIFICATES_MAX) break;
    chain.push(next);
  }
  return chain;
}

function isShown(shown: Partial<RawCertificate> | null | undefined): shown is RawCertificate {
  return shown?.raw !== undefined;
}

/** The common name, the last one where there are several; "" for none. */
export function commonNameOf(name: DistinguishedName): string {
  return listOf(name["CN"]).at(-1) ?? "";
}

/** Whether a certificate, DER, may be shown on that side of a connection. */
export function isFor(side: Side, certificate: Uint8Array): boolean {
  const uses = readExtension(certificate, EXTENDED_KEY_USAGE)?.map(({ content }) => content.join());
  return uses === undefined || uses.includes(USES[side]) || uses.includes(ANY_USE);
}

/** Whether a certificate, DER, is of a version that has extensions. */
export function hasExtensions(certificate: Uint8Array): boolean {
  return partsOf(certificate).some(({ tag }) => tag === EXTENSIONS);
}

function listOf(value: string | readonly string[] | undefined): readonly string[] {
  return value === undefined ? [] : typeof value === "string" ? [value] : value;
}

function ipAddress(bytes: Uint8Array): string {
  if (bytes.length === 4) return bytes.join(".");
  const groups = Array.from(
    { length: bytes.length / 2 },
    (_, i) => (bytes[2 * i]! * 256 + bytes[2 * i + 1]!).toString(16),
  );
  // The one short way to write it.
  return new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1);
}

/** A value in DER: what kind it is of, and its bytes. */
interface Value {
  readonly tag: number;
  readonly content: Uint8Array;
}

/** The tag of the extensions among the parts of a certificate. */
const EXTENSIONS = 0xa3;

/** What is signed in a certificate. */
function partsOf(certificate: Uint8Array): readonly Value[] {
  const [whole] = valuesIn(certificate);
  const [signed] = valuesIn(whole?.content);
  return valuesIn(signed?.content);
}

/** What the extension lists, both that are read being lists; null where there is none. */
function readExtension(certificate: Uint8Array, id: string): readonly Value[] | null {
  const part = partsOf(certificate).find(({ tag }) => tag === EXTENSIONS);
  const [extensions] = valuesIn(part?.content);
  for (const { content } of valuesIn(extensions?.content)) {
    // Between the two may stand whether it is critical.
    const [name, ...rest] = valuesIn(content);
    if (name?.content.join() === id) return valuesIn(valuesIn(rest.at(-1)?.content)[0]?.content);
  }
  return null;
}

/**
 * The values that lie one behind the other in `bytes`; none where there is nothing. The handshake
 * has looked at the certificate, but not at what each extension holds: any authority's bytes must
 * be borne, as an error here would end the process.
 */
function valuesIn(bytes: Uint8Array | undefined): readonly Value[] {
  const values: Value[] = [];
  if (bytes === undefined) return values;
  for (let at = 0; at + 2 <= bytes.length;) {
    const tag = bytes[at]!;
    let length = bytes[at + 1]!;
    at += 2;
    if (length >= 0x80) {
      const end = at + length - 0x80;
      for (length = 0; at < end; at += 1) length = length * 256 + bytes[at]!;
    }
    values.push({ tag, content: bytes.subarray(at, at + length) });
    at += length;
  }
  return values;
}
