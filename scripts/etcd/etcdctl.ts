/**
 * Runs the same etcdctl commands against etcd and against our node, and prints the differences.
 *
 * Usage: npx bun scripts/etcd/etcdctl.ts
 *
 * Needs the Debian packages etcd-server and etcd-client. Ids, times, sizes and revisions are
 * normalized. Exits with code 0 if there is no difference.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { healthy, startEtcdNodes } from "../../tests/e2e/kit/etcd_nodes.ts";
import { findFreePorts } from "../../tests/e2e/kit/free_ports.ts";
import { OwnProcess } from "../../tests/e2e/kit/own_process.ts";
import { resultOf } from "../../tests/e2e/kit/run_raft.ts";
import { exitOnSignal } from "../bench/exit_on_signal.ts";
import { readOptions } from "../command_line.ts";

/**
 * One command per line. Text after `<` is its stdin, with `/` for a newline. LEASE is replaced with
 * the latest granted lease, and FIRST with the first revision that a command printed.
 */
const COMMANDS = `
put a 1 -w json
put a 2 --prev-kv
put b one
put c two
get a
get a -w json
get a -w fields
get a z --limit 2 -w json
get a --from-key --count-only -w fields
get --prefix --keys-only c
get a --from-key --sort-by=VALUE --order=DESCEND --print-value-only
get a --rev=FIRST -w json
get a --rev=1000000
get nothing -w json
get a --consistency=s
put a --ignore-value
put nothing --ignore-value
put a x --ignore-lease
del b --prev-kv
del nothing
txn < value("a") = "x"//put r ok/get r//put r no//
txn -w json < mod("a") > "1000000"//put r ok//put r no/get a//
txn < version("missing") = "0"/create("missing") = "0"//put m 1///
txn < /put k 1/put k 2///
lease grant 100
put under lease --lease=LEASE
lease timetolive LEASE --keys
lease list
get under -w fields
lease keep-alive --once LEASE
lease revoke LEASE
get under
lease revoke LEASE
lease timetolive LEASE
lease keep-alive --once LEASE
put x y --lease=1234
lease grant 99999999999
lease grant 0
compact 1000000
compact FIRST
compact FIRST
get a --rev=1
watch a --rev=1
lock one echo held
endpoint health
endpoint hashkv
member list
alarm list
alarm disarm
defrag
move-leader 1234
--user a:b get a
`.trim().split("\n");

function normalize(text: string): string {
  return text
    .replace(
      /"(\w+)":"?\d+"?/g,
      (all, name) => /^(?:version|count|type|deleted)$/.test(name) ? all : `"${name}":N`,
    )
    .replace(/"(ClusterID|MemberID|Revision|RaftTerm|\w+Revision|Lease)" : \d+/g, '"$1" : N')
    .replace(/127\.0\.0\.1:\d+/g, "HOST")
    .replace(/\b[0-9a-f]{16}\b|(?<=lease |^)\d+(?=, started| |$)/gm, "ID")
    .replace(/(took|in|took =) [\d.]+[µmn]?s/g, "$1 T")
    .replace(/remaining\(\d+s\)/g, "remaining(N)")
    .replace(/(compacted revision) \d+|(HOST,) \d+/g, "$1$2 N")
    .replace(/\bnode1\b|\bn1\b/g, "NAME")
    .replace(/^\{"level".*\n/gm, "");
}

/** Runs all commands in order and returns their normalized output. */
async function outputsOf(endpoint: string): Promise<string[]> {
  let lease = "0";
  let first = "1";
  const outputs: string[] = [];
  for (const command of COMMANDS) {
    const [words, input] = command.split(" < ") as [string, string | undefined];
    const given = words.replace("LEASE", lease).replace("FIRST", first).split(" ");
    const child = new OwnProcess({
      command: ["etcdctl", "--endpoints", endpoint, "--command-timeout", "20s", ...given],
      environment: { ...process.env, ETCDCTL_API: "3" },
    });
    child.endInput(input?.replaceAll("/", "\n"));
    const { stdout, stderr, exit } = await resultOf(child, given);
    lease = /lease (\w+) granted/.exec(stdout)?.[1] ?? lease;
    if (first === "1") first = /"revision":(\d+)/.exec(stdout)?.[1] ?? first;
    outputs.push(normalize(`${stdout}${stderr}exit ${exit}`));
  }
  return outputs;
}

readOptions(import.meta.url, {});
exitOnSignal();
const folder = mkdtempSync(join(tmpdir(), "etcdctl-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
const [port, client, peer] = await findFreePorts(3) as [number, number, number];
const [node] = await startEtcdNodes(folder, [port]);
const [clients, peers] = [`http://127.0.0.1:${client}`, `http://127.0.0.1:${peer}`];
const data = join(folder, "etcd");
mkdirSync(data, { mode: 0o700 });
const etcd = new OwnProcess({
  command: [
    ...["etcd", "--name", "n1", "--data-dir", data, "--listen-client-urls", clients],
    ...["--advertise-client-urls", clients, "--listen-peer-urls", peers],
    ...["--initial-advertise-peer-urls", peers, "--initial-cluster", `n1=${peers}`],
  ],
});
const endpoints = [`127.0.0.1:${client}`, node!.endpoint];
await Promise.all(endpoints.map(healthy));
const [theirs, ours] = await Promise.all(endpoints.map(outputsOf)) as [string[], string[]];
const different = COMMANDS.flatMap((command, number) =>
  theirs[number] === ours[number]
    ? []
    : [`${command}\n  etcd: ${theirs[number]}\n  here: ${ours[number]}`]
);
console.log([...different, `${different.length} of ${COMMANDS.length} differ`].join("\n\n"));
await Promise.all([node!.process.kill(), etcd.kill()]);
process.exit(different.length === 0 ? 0 : 1);
