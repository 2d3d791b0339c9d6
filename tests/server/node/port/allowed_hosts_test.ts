import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { describe, it } from "node:test";
import { connect } from "node:tls";
import { Raft, RaftMonitor } from "../../../../mod.ts";
import { splitAddress } from "../../../../src/base/address.ts";
import { newSecret, openSecrets } from "../../../../src/wire/security/cluster_secret.ts";
import { temporaryFolder } from "../../../kit/temporary_folder.ts";

/** Each spelling of an allowed host, and the address that a client verifies. */
const SPELLINGS: Readonly<Record<string, string>> = {
  "fd00::1": "fd00::1",
  "[fd00::2]": "fd00::2",
  "FD00:0000:0:0:0:0:0:0003": "fd00::3",
  "[64:ff9b::10.0.0.4]": "64:ff9b::a00:4",
  "fe80::5%eth0": "fe80::5",
  "[fe80::6%eth0]": "fe80::6",
  "10.0.0.7": "10.0.0.7",
};

const secret = newSecret();
const { ca, certificate: cert, key } = await openSecrets(secret, "the secret");

function certificateAt(address: string): Promise<X509Certificate> {
  return new Promise((resolve, reject) => {
    const socket = connect({ ...splitAddress(address)!, ca, cert, key }, () => {
      resolve(new X509Certificate(socket.getPeerCertificate().raw));
      socket.destroy();
    }).on("error", reject);
  });
}

describe("the option allowedHosts", () => {
  const start = (dataPath: string, port: "api" | "etcd", allowedHosts: string[]): Promise<Raft> =>
    Raft.start({
      nodeId: 1,
      dataPath,
      listen: "127.0.0.1:0",
      formation: { kind: "bootstrap" },
      segmentBytes: 64 * 1024,
      tls: { secret },
      [port]: { host: "127.0.0.1", port: 0, allowedHosts },
    });

  const openMonitor = (allowedHosts: string[]): Promise<RaftMonitor> =>
    RaftMonitor.open({ listen: "127.0.0.1:0", tls: { secret }, allowedHosts });

  async function assertListsAddresses(address: string): Promise<void> {
    const certificate = await certificateAt(address);
    assert.deepEqual(Object.values(SPELLINGS).filter((ip) => !certificate.checkIP(ip)), []);
    assert.equal(certificate.checkIP("fd00::9"), undefined);
  }

  for (const port of ["api", "etcd"] as const) {
    it(`puts an IPv6 address of any spelling into the certificate of the ${port} port`, async () => {
      using folder = temporaryFolder();
      await using node = await start(folder.path, port, Object.keys(SPELLINGS));
      await node.ready("leader", { timeoutMs: 60_000 });
      await assertListsAddresses(node[`${port}Address`]!);
    });
  }

  it("puts an IPv6 address of any spelling into the certificate of a monitor", async () => {
    await using monitor = await openMonitor(Object.keys(SPELLINGS));
    await assertListsAddresses(monitor.address!);
  });

  it("rejects a port, and text that only resembles an IPv6 address", async () => {
    using folder = temporaryFolder();
    const hosts = ["[fd00::1]:8238", "lb.example:8238", "[fd00::1", "fd00::1::2", "[10.0.0.1]"];
    const expected = { code: "invalid_request", message: /a host in .*allowedHosts/ };
    for (const host of hosts) {
      await assert.rejects(start(folder.path, "api", [host]), expected, host);
      await assert.rejects(start(folder.path, "etcd", [host]), expected, host);
      await assert.rejects(openMonitor([host]), expected, host);
    }
  });
});
