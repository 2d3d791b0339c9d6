/**
 * Refuses to start a node that would give other machines or users access without a credential,
 * unless the option `insecure` allows it.
 *
 * @module
 */
import { type HostAndPort, isLoopbackHost, joinAddress } from "../../../base/address.ts";
import type { Note } from "../../../base/note_codes.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { checkPlaintextAllowed } from "../../../core/storage/directory/tls_settings_file.ts";
import { reliesOnLoopback } from "../port/port.ts";
import {
  disguisedUsersError,
  INSECURE_LEFT_OVER,
  openPortError,
  optionalTlsError,
  TLS_IS_OPTIONAL,
} from "../port/port_advice.ts";
import type { NodeOptions } from "./node_options.ts";

type PortsOptions =
  & Pick<NodeOptions, "listen" | "api" | "etcd">
  & Partial<Pick<NodeOptions, "dataPath" | "tls" | "tlsOptional" | "insecure">>;

/** True if other machines may be able to connect. A simulated network has no real ports. */
export function isOnNetwork(runtime: Pick<Runtime, "name">, { host }: HostAndPort): boolean {
  return !isLoopbackHost(host) && runtime.name !== "simulated";
}

/** Call this before the node creates any file. */
export async function checkOpenPorts(runtime: Runtime, options: PortsOptions): Promise<void> {
  const { listen, api, etcd, dataPath, tls } = options;
  if (!reliesOnLoopback(options)) return;
  const open = [listen, api, etcd].find((at) => at !== undefined && isOnNetwork(runtime, at));
  if (open === undefined && !runtime.sandbox?.disguisesUsers()) return;
  const address = joinAddress(open ?? listen);
  if (tls !== undefined) throw optionalTlsError(address);
  // A node that had credentials needs those again. A new secret would lock it out of its cluster.
  if (dataPath !== undefined) await checkPlaintextAllowed(runtime.files, dataPath);
  throw open === undefined ? disguisedUsersError(address) : openPortError(address);
}

/** Reports the options that are meant only for the time in which a cluster gets its credentials. */
export function migrationNotes({ tls, tlsOptional, insecure }: PortsOptions): Note[] {
  if (tls === undefined) return [];
  if (tlsOptional) return [{ code: "tls_optional", message: TLS_IS_OPTIONAL }];
  return insecure ? [{ code: "insecure_left_over", message: INSECURE_LEFT_OVER }] : [];
}
