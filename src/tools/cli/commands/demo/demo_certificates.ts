/**
 * The certificates of a demo: an authority, one for each node, and one for whoever tries it.
 *
 * @module
 */
import type { UserFiles } from "../../../../base/runtime/process.ts";

/** A demo is over before that. */
const VALID_MS = 30 * 24 * 60 * 60 * 1000;

/** Where the certificate of a node is. */
export function nodeCertificates(path: string, id: number): string {
  return `${path}/node-${id}`;
}

/**
 * Makes the certificates in the directory `path`.
 *
 * @returns The directory for commands.
 */
export async function makeDemoCertificates(
  files: UserFiles,
  { path, nodeCount, nowMs }: {
    readonly path: string;
    readonly nodeCount: number;
    readonly nowMs: number;
  },
): Promise<string> {
  const { writeAuthority, writeCertificate } = await import("../tls/issued_files.ts");
  const order = { renew: false, command: "raft demo", nowMs, validMs: VALID_MS };
  await writeAuthority(files, "demo", { ...order, out: path });
  for (let id = 1; id <= nodeCount; id += 1) {
    const out = nodeCertificates(path, id);
    const holder = { name: `node-${id}`, kind: "node", newKey: false } as const;
    await writeCertificate(files, { ...order, ca: path, out }, holder);
  }
  const out = `${path}/you`;
  const holder = { name: "you", kind: "client", role: "operator", newKey: false } as const;
  await writeCertificate(files, { ...order, ca: path, out }, holder);
  return out;
}
