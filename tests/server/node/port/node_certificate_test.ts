import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { NodeCertificate } from "../../../../src/server/node/port/node_certificate.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { detectRuntime } from "../../../../src/adapters/detect.ts";
import type {
  CertificateFacts,
  Runtime,
  TlsFacts,
  TlsOptions,
} from "../../../../src/base/runtime/runtime.ts";
import type { TlsSource } from "../../../../src/wire/security/credentials.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const NOW_MS = Date.UTC(2030, 0, 1);
const runtime = await detectRuntime();

/** A validity period, in milliseconds relative to now. */
type Span = readonly [number, number];

function factsOf(commonName: string, [fromMs, toMs]: Span): CertificateFacts {
  return {
    commonName,
    organization: "",
    units: [],
    hosts: ["10.0.0.3"],
    isForServers: true,
    startsAtMs: NOW_MS + fromMs,
    expiresAtMs: NOW_MS + toMs,
  };
}

/** The certificate's source, and a hook that runs while it is examined. */
interface Source {
  readonly tls?: TlsSource;
  readonly examined?: () => void;
}

/** Opens a certificate for node 3 with these validity periods for itself and its CA. */
async function opened(
  own: Span,
  authority: Span = [-DAY_MS, 3650 * DAY_MS],
  { tls = { ca: "", certificate: "", key: "" }, examined }: Source = {},
) {
  const factsFor = ({ ca, certificate }: TlsOptions): TlsFacts => ({
    isTrusted: ca === certificate,
    own: factsOf("node-3", own),
    expiresAtMs: NOW_MS + own[1],
    authority: factsOf("our CA", authority),
    signers: [factsOf("our CA", ca.includes(btoa("early")) ? [DAY_MS, 9 * DAY_MS] : authority)],
  });
  const world: Runtime = {
    name: "test",
    version: "",
    files: runtime.files,
    random: runtime.random,
    clock: {
      ...runtime.clock,
      wallMs: () => NOW_MS,
      setTimer: (callback, delayMs) => runtime.clock.setTimer(callback, delayMs),
      clearTimer: (timer) => runtime.clock.clearTimer(timer),
    },
    network: {
      ...runtime.network,
      examineTls: (tls) => {
        examined?.();
        return Promise.resolve(factsFor(tls));
      },
    },
  };
  const certificate = new NodeCertificate(world, { nodeId: 3, tls, logger: silentLogger });
  await certificate.open();
  return certificate;
}

describe("NodeCertificate", () => {
  it("warns weeks before it expires, and months before its CA expires", async () => {
    const cases: readonly [Span, Span | undefined, RegExp | null][] = [
      [[-60 * DAY_MS, 30 * DAY_MS], undefined, null],
      [[-75 * DAY_MS, 15 * DAY_MS], undefined, /certificate expires in 15 days, on 2030-01-16/],
      [[-360 * DAY_MS, 20 * DAY_MS], undefined, /expires in 20 days/],
      // Some certificates are valid for one day, and are renewed when a third of it is left.
      [[-16 * HOUR_MS, 8 * HOUR_MS], undefined, null],
      [[-20 * HOUR_MS, 4 * HOUR_MS], undefined, /expires in 4 hours/],
      [[0, 365 * DAY_MS], [-3000 * DAY_MS, 80 * DAY_MS], /authority "our CA" expires in 80 days/],
    ];
    for (const [own, authority, note] of cases) {
      const certificate = await opened(own, authority);
      const codes = certificate.notes.map(({ code }) => code);
      assert.deepEqual(codes, note === null ? [] : ["certificate"], String(own));
      if (note !== null) assert.match(certificate.notes[0]!.message, note);
      assert.equal(certificate.readings?.isDue, note !== null);
      certificate.close();
    }
  });

  it("rejects a certificate that is expired, not yet valid, or not valid for the address at which peers reach the node", async () => {
    const certificate = await opened([0, DAY_MS]);
    certificate.setAdvertised("10.0.0.3:7238");
    assert.throws(
      () => certificate.setAdvertised("10.0.0.4:7238"),
      /valid for 10\.0\.0\.3, not for/,
    );
    await assert.rejects(opened([-2 * DAY_MS, -DAY_MS]), /expired on 2029-12-31/);
    await assert.rejects(opened([DAY_MS, 2 * DAY_MS]), /not valid before 2030-01-02/);
  });

  it("lets the node start even if its CA certificate is expired or not yet valid", async () => {
    (await opened([0, DAY_MS], [DAY_MS, 2 * DAY_MS])).close();
    (await opened([0, DAY_MS], [-2 * DAY_MS, -DAY_MS])).close();
  });

  it("keeps the previous CAs on a reload if the new CAs do not include the issuer of the node's certificate", async () => {
    const directory = mkdtempSync(join(tmpdir(), "raft-certificate-"));
    const write = (name: string, text: string): void => {
      const label = name.endsWith(".key") ? "PRIVATE KEY" : "CERTIFICATE";
      const lines = [`-----BEGIN ${label}-----`, btoa(text), `-----END ${label}-----`, ""];
      writeFileSync(join(directory, name), lines.join("\n"));
    };
    for (const name of ["ca.crt", "node.crt", "node.key"]) write(name, "ours");
    let examined = (): void => {};
    const source = { tls: { directory }, examined: () => examined() };
    const certificate = await opened([0, 365 * DAY_MS], undefined, source);
    write("ca.crt", "theirs");
    await assert.rejects(certificate.reload(), /its issuer is not among the new trusted/);
    assert.match(certificate.notes[0]!.message, /the previous one remains in use/);
    write("node.crt", "theirs");
    assert.equal(await certificate.reload(), true);
    // A renewal requested during another renewal must load the newest files.
    const renewed = new Promise<boolean>((resolve) => {
      examined = () => {
        examined = () => {};
        for (const name of ["ca.crt", "node.crt"]) write(name, "last");
        resolve(certificate.reload());
      };
    });
    write("node.key", "other");
    await Promise.all([certificate.reload(), renewed]);
    assert.equal(await certificate.reload(), false);
    for (const name of ["ca.crt", "node.crt"]) write(name, "early");
    await assert.rejects(certificate.reload(), /its CA certificate "our CA" is not valid before/);
    certificate.close();
    rmSync(directory, { recursive: true });
  });
});
