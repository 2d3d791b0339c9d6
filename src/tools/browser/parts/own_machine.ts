/**
 * The addresses that are of no use to anybody else.
 *
 * @module
 */

/** The hosts that mean, wherever they are asked for, the machine that asks. */
const OWN_HOST =
  /^(?:(?:.+\.)?localhost\.?|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\]|\[::ffff:7f\w\w:\w+\])$/;

/** Whether an address leads nowhere on the machine of somebody else: a file, or loopback. */
export function isOnThisMachine({ protocol, hostname }: URL): boolean {
  return !protocol.startsWith("http") || OWN_HOST.test(hostname);
}
