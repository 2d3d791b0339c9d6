/**
 * Computes the cluster's revocation list after a change, as a pure function.
 *
 * An id has at most two entries: one from an operator, and one from the file of a node. It is
 * revoked as long as either exists. A node removes only the entries from its own file. The entry
 * of a data directory that is no longer a member stays, so that neither a removal nor a restore
 * admits a credential again. An operator can remove such an entry.
 *
 * @module
 */
import { InvalidRequestError, RefusedError } from "../../../base/errors.ts";
import { REVOCATIONS_BYTES_MAX } from "../../../base/limits.ts";
import type { Member, Revocation, RevocationChange } from "../../../base/types.ts";
import { parseCredentialId, REVOKED_FILE } from "../../../wire/security/revocation_list.ts";
import { SHORTEN_LIST_FIX } from "../advice/revocation_advice.ts";

/** The X.509 length limit for a common name. */
const NAME_CHARACTERS_MAX = 64;

/** The three pointers of an encoded entry. */
const ENTRY_OVERHEAD_BYTES = 24;

/**
 * Returns the list after the change.
 *
 * @throws {InvalidRequestError} If an id is malformed.
 * @throws {RefusedError} If an operator removes an id that a member's file still lists, or if the
 *   list would be too large.
 */
export function planRevocations(
  before: readonly Revocation[],
  { add, remove }: RevocationChange,
  members: readonly Member[],
): Revocation[] {
  // The message omits the id, which may be a pasted token.
  if ([...add, ...remove].some(({ id }) => parseCredentialId(id) !== id)) {
    throw new InvalidRequestError("Cannot change the revocation list: an id is malformed");
  }
  let list = [...before];
  for (const entry of remove) list = withoutEntry(list, entry, members);
  for (const entry of add) {
    const name = [...entry.name].slice(0, NAME_CHARACTERS_MAX).join("");
    list = withEntry(list, { ...entry, name }, members);
    if (encodedBytes(list) > REVOCATIONS_BYTES_MAX) throw listFullError(before.length);
  }
  return list;
}

/** Joins the entries of several lists. If they do not fit in one, the first entries are kept. */
export function mergedRevocations(entries: readonly Revocation[]): Revocation[] {
  const list: Revocation[] = [];
  for (const entry of entries) {
    const isKnown = list.some(({ id, source }) =>
      id === entry.id && (source === "") === (entry.source === "")
    );
    if (!isKnown && encodedBytes([...list, entry]) <= REVOCATIONS_BYTES_MAX) list.push(entry);
  }
  return list;
}

/** Returns the member whose file lists the entry. */
export function listingMember(
  { source }: Revocation,
  members: readonly Member[],
): Member | undefined {
  return source === "" ? undefined : members.find(({ instanceId }) => instanceId === source);
}

function withEntry(
  list: Revocation[],
  entry: Revocation,
  members: readonly Member[],
): Revocation[] {
  const isByOperator = entry.source === "";
  const known = list.find(({ id, source }) => id === entry.id && (source === "") === isByOperator);
  if (known === undefined) return [...list, entry];
  // A node takes over the entry of a former member, so that its own file decides from now on.
  const isKept = isByOperator || listingMember(known, members) !== undefined;
  return isKept ? list : list.map((one) => one === known ? entry : one);
}

function withoutEntry(
  list: Revocation[],
  { id, source }: Revocation,
  members: readonly Member[],
): Revocation[] {
  if (source !== "") return list.filter((one) => one.id !== id || one.source !== source);
  const [holder] = list.flatMap((one) => one.id === id ? listingMember(one, members) ?? [] : []);
  if (holder === undefined) return list.filter((one) => one.id !== id);
  throw new RefusedError(
    `Cannot undo the revocation: node ${holder.id} lists the id in its own ${REVOKED_FILE}`,
    [],
    {
      fix: [`delete the id from the ${REVOKED_FILE} of every node, and try again after 10 seconds`],
    },
  );
}

function encodedBytes(list: readonly Revocation[]): number {
  const encoder = new TextEncoder();
  // A text ends with a zero byte, and is padded to whole words.
  const textBytes = (text: string): number => 8 * Math.ceil((encoder.encode(text).length + 1) / 8);
  return list.reduce(
    (sum, { id, name, source }) =>
      sum + ENTRY_OVERHEAD_BYTES + textBytes(id) + textBytes(name) + source.length / 2,
    0,
  );
}

function listFullError(count: number): RefusedError {
  return new RefusedError(
    `Cannot revoke more credentials: the cluster's list has ${count} entries, and no space for more`,
    [],
    {
      fix: [
        SHORTEN_LIST_FIX,
        "or rotate the secret or the CA, which invalidates every credential",
      ],
    },
  );
}
