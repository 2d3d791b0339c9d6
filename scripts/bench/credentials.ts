/**
 * The credentials of the clusters that use TLS. They are created at their first use, and deleted
 * when the process exits.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { binaryPath } from "./repository.ts";

export const CLUSTER_NAME = "bench";

let folder: string | undefined;

function pathOf(name: string): string {
  if (folder === undefined) {
    const created = folder = mkdtempSync(join(tmpdir(), "raft-bench-credentials-"));
    process.on("exit", () => rmSync(created, { recursive: true, force: true }));
  }
  return join(folder, name);
}

function runRaft(...args: readonly string[]): string {
  return execFileSync(binaryPath, args, { encoding: "utf8", stdio: "pipe" });
}

/** Returns the path of the cluster secret. */
export function secretFile(): string {
  const path = pathOf("secret");
  if (!existsSync(path)) runRaft("secret", "new", path);
  return path;
}

export interface HttpCredentials {
  readonly authToken: string;
  readonly caFile: string;
}

/** Returns what a writer needs for the HTTP API of a cluster with the secret. */
export function httpCredentials(): HttpCredentials {
  const secret = ["--secret-file", secretFile()];
  const caFile = pathOf("ca.crt");
  writeFileSync(caFile, runRaft("secret", "ca", ...secret));
  const claims = ["app", "--role", "writer", "--cluster", CLUSTER_NAME];
  const token = runRaft("tls", "token", ...claims, "-q", ...secret);
  return { authToken: token.trim(), caFile };
}

/** Returns a directory with `ca.crt`, and the certificates and keys of a node and of a client. */
export async function etcdCertificates(): Promise<string> {
  const directory = pathOf("etcd");
  if (existsSync(directory)) return directory;
  const { TestAuthority } = await import("../../tests/e2e/kit/certificates.ts");
  const authority = await TestAuthority.create();
  await authority.client(directory, "bench");
  await authority.node(directory, 0, { name: "any node", hosts: ["127.0.0.1"] });
  return directory;
}
