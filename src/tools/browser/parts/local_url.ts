/**
 * Detects URLs that work only on the local host and therefore cannot be shared.
 *
 * @module
 */

/** Matches `localhost`, loopback addresses and the unspecified address. */
const LOCAL_HOST =
  /^(?:(?:.+\.)?localhost\.?|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\]|\[::ffff:7f\w\w:\w+\])$/;

export function isLocalUrl({ protocol, hostname }: URL): boolean {
  return !protocol.startsWith("http") || LOCAL_HOST.test(hostname);
}
