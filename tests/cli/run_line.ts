/**
 * Runs a CLI command with a fake host and a fake cluster.
 *
 * @module
 */
import { catalogue } from "../../src/cli/catalogue.ts";
import type { Catalogue } from "../../src/cli/command.ts";
import { checkClientDates } from "../../src/cli/certificate_dates.ts";
import { LineSession } from "../../src/cli/line_session.ts";
import { detectRuntime } from "../../src/adapters/detect.ts";
import type { Runtime } from "../../src/base/runtime/runtime.ts";
import { FakeCluster } from "./fake_cluster.ts";
import { FakeHost } from "./fake_host.ts";

export interface Ran {
  readonly exit: number;
  readonly output: string;
  readonly errors: string;
  readonly host: FakeHost;
  readonly cluster: FakeCluster;
}

export interface World {
  readonly host?: FakeHost;
  readonly cluster?: FakeCluster;
  readonly runtime?: Runtime;
  /** The default is all commands, loaded on demand. */
  readonly catalogue?: Catalogue;
  /** The simulated time to load the client. */
  readonly loadMs?: number;
  /** Abort it to simulate Ctrl-C in the shell. */
  readonly signal?: AbortSignal;
}

/** Runs a command line against a cluster in memory. A string is split at spaces. */
export async function runLine(line: string | readonly string[], world: World = {}): Promise<Ran> {
  const words = typeof line === "string" ? line.split(" ") : line;
  const host = world.host ?? new FakeHost();
  const cluster = world.cluster ?? new FakeCluster();
  const detect = () =>
    world.runtime === undefined ? detectRuntime() : Promise.resolve(world.runtime);
  const session = new LineSession({
    checkClientDates,
    host,
    catalogue: world.catalogue ?? catalogue,
    program: { version: "1.2.3", commit: "abc", library: () => import("../../mod.ts") },
    detectRuntime: detect,
    detectDialingRuntime: detect,
    connect: () => {
      host.aheadMs += world.loadMs ?? 0;
      return Promise.resolve(cluster);
    },
  });
  const stop = world.signal === undefined ? {} : { signal: world.signal, isInShell: true };
  const { exit } = await session.run(words, { print: true, ...stop });
  const { standardOutput, standardError } = host;
  return { exit, output: standardOutput.text, errors: standardError.text, host, cluster };
}
