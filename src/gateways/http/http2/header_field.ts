/**
 * A header, and whether it may stand in a request (RFC 9113, 8.2 and 8.3): that is found when it is
 * read, as most are kept in a table and come again with every request.
 *
 * @module
 */

export interface HeaderField {
  readonly name: string;
  readonly value: string;
  readonly isValid: boolean;
}

/** They belong to a connection, which HTTP/2 has other means for. */
const FOREIGN = new Set([
  ...["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"],
]);
const OF_REQUEST = new Set([":method", ":scheme", ":path", ":authority"]);

const NAME = /^[!#$%&'*+\-.^_`|~0-9a-z]+$/;
const BAD_VALUE = /[\0\r\n]|^[ \t]|[ \t]$/;

/** The field with this name and this value. */
export function headerField(name: string, value: string): HeaderField {
  const isNamed = OF_REQUEST.has(name) || (NAME.test(name) && !FOREIGN.has(name));
  const isValid = isNamed && !BAD_VALUE.test(value) && (name !== "te" || value === "trailers");
  return { name, value, isValid };
}
