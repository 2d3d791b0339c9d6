/**
 * Signs and verifies the bearer tokens of the HTTP API.
 *
 * A token is a JSON Web Token (RFC 7519) that is signed with the key of a certificate authority.
 * Nodes therefore need no additional key or replicated state, and removing a CA also invalidates
 * its tokens.
 *
 * @module
 */
import { importPKCS8, importX509 } from "jose/key/import";
import { SignJWT } from "jose/jwt/sign";
import { jwtVerify } from "jose/jwt/verify";
import * as z from "zod/mini";
import type { Caller } from "../../../wire/messages/hello.ts";

/** The only algorithm. A token cannot select another one. */
const ALGORITHM = "ES256";

/** Distinguishes our tokens from any others that the same key signs (RFC 8725, section 3.11). */
const TYPE = "raft+jwt";

/** The signature has 64 bytes. The unused bits of its last character must be zero. */
const COMPACT_FORM = /^[\w-]+\.[\w-]+\.[\w-]{85}[AQgw]$/;

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

const claimsSchema = z.object({
  jti: z.string().check(z.regex(/^[\da-f]{32}$/)),
  sub: z.string().check(z.minLength(1)),
  aud: z.string(),
  exp: z.number().check(z.minimum(0), z.maximum(8.64e12)),
  iat: z.optional(z.number()),
  role: z.optional(z.enum(["reader", "writer", "operator"])),
});

export interface TokenClaims extends Caller {
  /** 32 hexadecimal digits. The id is not secret, and is enough to revoke the token. */
  readonly id: string;
  readonly cluster: string;
  /** When the token was issued. Absent in the tokens of releases before 0.13.0. */
  readonly startsAtMs?: number;
  readonly expiresAtMs: number;
}

/**
 * Returns a JSON Web Token with the claims, signed with the key. Returns null if the key, which is
 * in PKCS #8 PEM format, is not on the curve P-256.
 */
export async function signToken(claims: TokenClaims, privateKey: string): Promise<string | null> {
  const { id: jti, name: sub, cluster: aud, role, startsAtMs, expiresAtMs } = claims;
  const key = await importPKCS8(privateKey, ALGORITHM).catch(() => null);
  if (key === null) return null;
  const exp = Math.floor(expiresAtMs / 1000);
  const issued = startsAtMs !== undefined && { iat: Math.floor(startsAtMs / 1000) };
  return await new SignJWT({ jti, sub, aud, exp, ...issued, ...(role !== null && { role }) })
    .setProtectedHeader({ alg: ALGORITHM, typ: TYPE })
    .sign(key);
}

/**
 * Returns the claims if one of the CAs in the PEM text `authorities` signed the token, and else
 * null. The caller must check the expiry, the cluster and the revocation list.
 */
export async function readSignedToken(
  token: string,
  authorities: string,
): Promise<TokenClaims | null> {
  if (!COMPACT_FORM.test(token)) return null;
  // The fixed date disables the library's expiry check, and rejects a token with a start time.
  const options = { algorithms: [ALGORITHM], typ: TYPE, currentDate: new Date(0) };
  for (const certificate of authorities.match(CERTIFICATE) ?? []) {
    try {
      const { payload } = await jwtVerify(token, await importX509(certificate, ALGORITHM), options);
      const { jti, sub, aud, exp, iat, role = null } = claimsSchema.parse(payload);
      const issued = iat !== undefined && { startsAtMs: iat * 1000 };
      return { id: jti, name: sub, role, cluster: aud, ...issued, expiresAtMs: exp * 1000 };
    } catch {
      // This CA has another kind of key, or did not sign the token.
    }
  }
  return null;
}
