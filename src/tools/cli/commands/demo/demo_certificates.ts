/**
 * Generates the TLS certificates for `raft demo`: a CA, one certificate per node, and a client
 * certificate for the user.
 *
 * @module
 */
import type { UserFiles } from "../../../../base/runtime/process.ts";

const VALID_MS = 30 * 24 * 60 * 60 * 1000;

export function nodeTlsDirectory(path: string, id: number): string {
  return `${path}/node-${id}`;
}

/**
 * Writes a CA and certificates for the nodes and one operator. Returns the directory of the
 * operator's certificate, for use as `--tls-dir`.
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
  const order = { renew: false, command: "raft demo", secret: null, nowMs, validMs: VALID_MS };
  await writeAuthority(files, "demo", { ...order, out: path });
  for (let id = 1; id <= nodeCount; id += 1) {
    const out = nodeTlsDirectory(path, id);
    const holder = { name: `node-${id}`, kind: "node", newKey: false } as const;
    await writeCertificate(files, { ...order, ca: path, out }, holder);
  }
  const out = `${path}/you`;
  const holder = { name: "you", kind: "client", role: "operator", newKey: false } as const;
  await writeCertificate(files, { ...order, ca: path, out }, holder);
  return out;
}
