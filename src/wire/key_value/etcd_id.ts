/**
 * Helpers for the lease ids of the etcd API, which are non-zero signed 64-bit integers. Our
 * messages store such an id as two 32-bit halves, because their integer fields are limited to 53
 * bits.
 *
 * @module
 */

/** Splits an id into the lower and upper 32 bits of its two's complement. */
export function splitEtcdId(etcdId: bigint): readonly [low: number, high: number] {
  return [Number(BigInt.asUintN(32, etcdId)), Number(BigInt.asUintN(32, etcdId >> 32n))];
}

export function joinEtcdId(low: number, high: number): bigint {
  return BigInt.asIntN(64, (BigInt(high) << 32n) | BigInt(low));
}

/** Formats an id in the hexadecimal form that `etcdctl` prints and accepts. */
export function formatEtcdId(etcdId: bigint): string {
  const isNegative = etcdId < 0n;
  const digits = (isNegative ? -etcdId : etcdId).toString(16);
  return isNegative ? `-${digits.padStart(15, "0")}` : digits.padStart(16, "0");
}

/** Parses the output of {@linkcode formatEtcdId}. Returns null if `text` is not a valid id. */
export function parseEtcdId(text: string): bigint | null {
  const found = /^(-?)([0-9a-f]{1,16})$/i.exec(text);
  if (found === null) return null;
  const size = BigInt(`0x${found[2]}`);
  const etcdId = found[1] === "" ? size : -size;
  return etcdId === 0n || BigInt.asIntN(64, etcdId) !== etcdId ? null : etcdId;
}
