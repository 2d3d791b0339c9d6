/**
 * The ids by which clients of etcd's API know leases: any integer of 64 bits but 0. Messages have
 * them in halves, for integers of ours end at 2^53.
 *
 * @module
 */

/** The low half and the high half of the two's complement. */
export function halvesOf(etcdId: bigint): readonly [low: number, high: number] {
  return [Number(BigInt.asUintN(32, etcdId)), Number(BigInt.asUintN(32, etcdId >> 32n))];
}

/** The id with these halves. */
export function joinHalves(low: number, high: number): bigint {
  return BigInt.asIntN(64, (BigInt(high) << 32n) | BigInt(low));
}

/** An id as `etcdctl` writes it, and takes it. */
export function formatEtcdId(etcdId: bigint): string {
  const isNegative = etcdId < 0n;
  const digits = (isNegative ? -etcdId : etcdId).toString(16);
  return isNegative ? `-${digits.padStart(15, "0")}` : digits.padStart(16, "0");
}

/** Reads what {@linkcode formatEtcdId} writes; null for what is no id. */
export function parseEtcdId(text: string): bigint | null {
  const found = /^(-?)([0-9a-f]{1,16})$/i.exec(text);
  if (found === null) return null;
  const size = BigInt(`0x${found[2]}`);
  const etcdId = found[1] === "" ? size : -size;
  return etcdId === 0n || BigInt.asIntN(64, etcdId) !== etcdId ? null : etcdId;
}
