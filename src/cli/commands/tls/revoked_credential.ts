/**
 * Finds the id of the certificate or token that the argument of `raft tls revoke` names. No message
 * contains the input, which may be a token.
 *
 * @module
 */
import { decodeLeniently } from "../../../base/text/decode_text.ts";
import { TLS_FILE_BYTES_MAX } from "../../../base/limits.ts";
import { orElse } from "../../../base/or_else.ts";
import { fromBase64 } from "../../../base/text/base64.ts";
import { FileError } from "../../../base/runtime/runtime.ts";
import { readPem } from "../../../wire/security/pem_file.ts";
import { parseCredentialId } from "../../../wire/security/revocation_list.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readStandardInput, readUpTo } from "../../terminal.ts";
import { type Certificate, parseCertificates } from "../../../server/x509/certificate.ts";

export interface RevokedCredential {
  readonly id: string;
  /** `id` if a bare id can be a token id or a serial number. */
  readonly kind: "certificate" | "token" | "id";
  /** The holder's name, or null if it is unknown. */
  readonly name: string | null;
  /** The certificate, followed by its intermediate certificates. Empty if there is none. */
  readonly chain: readonly Certificate[];
  /** The whole token, if the argument had one. */
  readonly token?: string;
}

/** A JSON Web Token. The group is its payload. */
const TOKEN = /eyJ[\w-]+\.([\w-]+)\.[\w-]*/g;

const CERTIFICATE_FILES = ["client.crt", "node.crt", "tls.crt"];

const FORMS_FIX = [
  "pass a certificate file or its directory, a file with a token, or - to read standard input",
  'or pass an id: "key:" and 64 hexadecimal digits for a certificate, or the 32 digits of a token id',
];

/**
 * Identifies the credential to revoke. `what` is an id, a token, `-`, a path, or the name of a
 * subdirectory of `ca`.
 */
export async function findCredential(
  { host }: CommandContext,
  { what, ca }: { readonly what: string; readonly ca: string },
): Promise<RevokedCredential> {
  if (what === "-") {
    const content = await readStandardInput(host, FORMS_FIX, TLS_FILE_BYTES_MAX);
    return credentialFromFile(content, "standard input");
  }
  const given = credentialFromText(what);
  if (given !== null) return given;
  const folders = what === "" ? [] : [what, `${ca}/${what}`];
  const paths = folders.flatMap((folder) => CERTIFICATE_FILES.map((name) => `${folder}/${name}`));
  for (const path of [what, ...paths]) {
    const content = await readUpTo(host.files.chunks(path), TLS_FILE_BYTES_MAX).catch((error) => {
      const absent = ["ENOENT", "EISDIR", "ENOTDIR", "ENAMETOOLONG"];
      if (error instanceof FileError && absent.includes(error.code)) return null;
      throw error;
    });
    if (content !== null) return credentialFromFile(content, `"${path}"`);
  }
  const shown = what.includes("eyJ") || what.length > 200 ? "the argument" : `"${what}"`;
  throw new CommandFailure(`Cannot revoke ${shown}: it is not an id, and there is no such file`, {
    exit: ExitCode.notFound,
    fix: FORMS_FIX,
  });
}

function credentialFromFile(content: Uint8Array, source: string): RevokedCredential {
  if (content.length > TLS_FILE_BYTES_MAX) {
    throw new CommandFailure(`Cannot revoke ${source}: it is too large for a credential`, {
      exit: ExitCode.badData,
      fix: FORMS_FIX,
    });
  }
  const pem = () => readPem(content, { path: source, wanted: "certificate" });
  const chain = orElse(() => parseCertificates(pem()), []);
  const [leaf, ...others] = chain.filter(({ isAuthority }) => !isAuthority);
  if (others.length > 0) throw multipleCredentialsError("certificates");
  if (leaf !== undefined) {
    const above = chain.filter((one) => one !== leaf);
    return { id: leaf.id, kind: "certificate", name: leaf.commonName, chain: [leaf, ...above] };
  }
  if (chain.length > 0) {
    throw new CommandFailure(`Cannot revoke ${source}: it is a CA certificate`, {
      exit: ExitCode.refused,
      fix: ["to stop trusting a CA, remove it from ca.crt on all nodes and clients"],
    });
  }
  const found = credentialFromText(decodeLeniently(content));
  if (found !== null) return found;
  throw new CommandFailure(`Cannot find a complete certificate, token or id in ${source}`, {
    exit: ExitCode.badData,
    fix: FORMS_FIX,
  });
}

function credentialFromText(text: string): RevokedCredential | null {
  const id = parseCredentialId(text.trim());
  if (id !== null) {
    return { id, kind: id.startsWith("key:") ? "certificate" : "id", name: null, chain: [] };
  }
  const [payload, ...others] = new Set(Array.from(text.matchAll(TOKEN), (match) => match[1]!));
  if (payload === undefined) return null;
  if (others.length > 0) throw multipleCredentialsError("tokens");
  const bytes = fromBase64(payload);
  const claims = typeof bytes === "number"
    ? null
    : orElse(() => JSON.parse(new TextDecoder().decode(bytes)), null);
  const { jti, sub }: Record<string, unknown> = claims ?? {};
  if (typeof jti === "string" && parseCredentialId(jti) === jti) {
    const name = typeof sub === "string" ? sub : null;
    return { id: jti, kind: "token", name, chain: [], token: text.match(TOKEN)![0] };
  }
  throw new CommandFailure("Cannot revoke the token: it is damaged, or has no token id", {
    exit: ExitCode.badData,
    fix: ["pass the whole token that raft tls token printed, or its id"],
  });
}

function multipleCredentialsError(what: string): CommandFailure {
  return new CommandFailure(`Cannot revoke several ${what} at once: nothing was changed`, {
    exit: ExitCode.refused,
    fix: ["run the command once for each of them"],
  });
}
