/** Tests the binary under nohup, and as process 1 of a container. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { eventually, TEST_TIMEOUT_MS } from "../kit/eventually.ts";
import { needsNamespaces } from "../kit/guides/guide_machines.ts";
import { assertExit, raftCommand, resultOf, runRaft, startRaft } from "../kit/run_raft.ts";
import { itWithKeys } from "../kit/shared_cluster.ts";

describe("under nohup", () => {
  itWithKeys("a locked job survives a hangup, with its descriptors", async (context) => {
    const { cluster, prefix, folder } = context;
    // The name `start` must not make the binary execute itself again, as it does for a node.
    for (const command of ["lock start", `once ${prefix}a --within 1h`, `elect ${prefix}b`]) {
      const script = `
        rm -f started go; mkfifo started go
        nohup raft ${command} -q -- sh -c ': > started; : < go; cat <&4' 4<<<done &
        : < started; kill -HUP $!; exec 5<> go; wait $!`;
      const result = await cluster.shell(script, folder);
      assertExit(result, 0);
      assert.equal(result.stdout, "done\n");
    }
  });

  it("a node reloads on SIGHUP", { timeout: TEST_TIMEOUT_MS }, async () => {
    using folder = temporaryFolder();
    const words = "start --id 1 --bootstrap --listen 127.0.0.1:0 --data data".split(" ");
    const node = startRaft(words, { command: ["nohup", ...raftCommand], folder: folder.path });
    const isLogged = (event: string) => {
      const look = () => node.output.stderr.join("").includes(`"event":"${event}"`) || null;
      return eventually({ what: event, look });
    };
    try {
      await isLogged("ready");
      node.signal("SIGHUP");
      await isLogged("config_not_reloaded");
      await isLogged("certificate_unchanged");
    } finally {
      await node.kill();
    }
  });
});

describe("with an ignored SIGCHLD", () => {
  itWithKeys("a locked job returns its exit code", async ({ cluster, prefix }) => {
    // The `raft` in the PATH is a shell script, which would restore the signal.
    const raft = raftCommand.join(" ");
    const script = `trap '' CHLD; exec ${raft} lock ${prefix}a -- sh -c 'exit 7'`;
    assertExit(await cluster.shell(script), 7);
  });
});

describe("process 1", () => {
  const options = { skip: needsNamespaces(), timeout: TEST_TIMEOUT_MS };

  /** Runs raft as process 1, beside the shell script `beside`. */
  function inContainer(beside: string): string[] {
    const namespaces = ["--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"];
    return ["unshare", ...namespaces, "sh", "-c", `(${beside}) & exec "$@"`, "-", ...raftCommand];
  }

  it("exits on a signal that its command does not handle", options, async () => {
    for (const [signal, exit] of [["TERM", 143], ["INT", 130]] as const) {
      using folder = temporaryFolder();
      // Opening the pipe waits until raft reads the value.
      const command = inContainer(`exec 3> value; kill -${signal} 1; exec sleep 600`);
      assertExit(await runRaft(["value"], { command: ["mkfifo"], folder: folder.path }), 0);
      const words = ["put", "key", "--file", "value"];
      assertExit(await resultOf(startRaft(words, { command, folder: folder.path }), words), exit);
    }
  });

  it("leaves the signal to a node, which stops cleanly", options, async () => {
    using folder = temporaryFolder();
    const command = inContainer("until [ -e ready ]; do sleep 0.05; done; kill 1");
    const words = "start --id 1 --bootstrap --listen 127.0.0.1:0 --data data --ready-file ready";
    assertExit(await runRaft(words.split(" "), { command, folder: folder.path }), 0);
  });
});
