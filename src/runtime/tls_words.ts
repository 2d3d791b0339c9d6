/**
 * The phrases in which the adapters report a failed handshake, and which others look for: the
 * reason of the other side comes as a text alone.
 *
 * @module
 */

/** Of a certificate whose authority one side does not know. */
export const UNTRUSTED_AUTHORITY = "which is none of the trusted authorities";

/** Of a certificate that is not valid yet, or whose authority is not. */
export const CLOCK_QUESTION = "is the clock of a machine wrong?";

/** Of a certificate that has ended. */
export const EXPIRED_AT = "expired at";

/** Of one whose authority has. */
export const EXPIRED_AUTHORITY = "an authority whose own certificate has expired";

/** All that older nodes say of an authority that is not valid yet: the code of their runtime. */
const NOT_YET_VALID = "CERT_NOT_YET_VALID";

/** Whether a reason is one that time or a renewal mends. */
export function isAboutDates(reason: string): boolean {
  return [CLOCK_QUESTION, EXPIRED_AT, EXPIRED_AUTHORITY, NOT_YET_VALID].some((words) =>
    reason.includes(words)
  );
}
