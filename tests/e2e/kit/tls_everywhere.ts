/**
 * With `E2E_TLS=1`, all nodes and commands use mutual TLS unless a test opts out. The certificates
 * are created once per process and passed through the environment.
 *
 * @module
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";

/** The hosts by which tests reach a node. */
const HOSTS = ["localhost", "127.0.0.1", "127.0.0.2", "127.0.0.3", "::1"];

/** Nodes with a larger id share one certificate, which is valid for their hosts. */
const OWN_CERTIFICATES = 9;

const directory = process.env["E2E_TLS"] === "1" ? await makeCertificates() : null;

/** Variables that make a command use TLS if `E2E_TLS=1`. */
export const tlsVariables: Readonly<Record<string, string>> = directory === null
  ? {}
  : { RAFT_TLS_DIR: directory };

/** Variables that disable TLS for a command. */
export const plainVariables: Readonly<Record<string, string>> = { RAFT_TLS_DIR: "" };

/** The equivalent of `tlsVariables` for the library. */
export const tlsOption: { readonly tls?: { readonly directory: string } } = directory === null
  ? {}
  : { tls: { directory } };

/** Variables that select a node's own certificate. */
export function tlsVariablesOf(id: number): Readonly<Record<string, string>> {
  if (directory === null || id > OWN_CERTIFICATES) return tlsVariables;
  return { RAFT_TLS_DIR: join(directory, String(id)) };
}

async function makeCertificates(): Promise<string> {
  const made = mkdtempSync(join(tmpdir(), "raft-e2e-tls-"));
  process.once("exit", () => rmSync(made, { recursive: true, force: true }));
  // Import lazily, because this module is a third of all that a test file loads.
  const { TestAuthority } = await import("./certificates.ts");
  const authority = await TestAuthority.create();
  await authority.client(made, "tests", { units: ["operator"] });
  await authority.node(made, 0, { name: "any node", hosts: HOSTS });
  for (let id = 1; id <= OWN_CERTIFICATES; id += 1) {
    await authority.node(join(made, String(id)), id, { hosts: HOSTS, organization: "e2e" });
  }
  return made;
}
