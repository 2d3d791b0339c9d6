/**
 * Groups skipped tests by the tools that they need, and gives the command that installs the tools.
 *
 * @module
 */
import type { Skip, StageResult } from "./stage.ts";

/** The Debian package of each optional program. */
const PACKAGES: Readonly<Record<string, string>> = {
  bash: "bash",
  btrfs: "btrfs-progs",
  busybox: "busybox",
  capnp: "capnproto",
  chromium: "chromium",
  curl: "curl",
  dash: "dash",
  "dpkg-deb": "dpkg",
  etcdctl: "etcd-client",
  groff: "groff-base",
  gzip: "gzip",
  ip: "iproute2",
  jq: "jq",
  "mkfs.btrfs": "btrfs-progs",
  "mkfs.ext4": "e2fsprogs",
  "mkfs.xfs": "xfsprogs",
  mount: "mount",
  nft: "nftables",
  nginx: "nginx",
  openssl: "openssl",
  promtool: "prometheus",
  python3: "python3",
  script: "bsdutils",
  setpriv: "util-linux",
  shellcheck: "shellcheck",
  sqlite3: "sqlite3",
  strace: "strace",
  "systemd-analyze": "systemd",
  tar: "tar",
  umount: "mount",
  wget: "wget",
  "xfs_bmap": "xfsprogs",
  zip: "zip",
  zsh: "zsh",
};

/** What a skipped test needs, from a reason such as "needs bash and script". */
function needsOf({ reason }: Skip): string[] {
  return /^needs (.+)/.exec(reason)?.[1]?.split(" and ") ?? [];
}

function countOf(names: ReadonlySet<string>): string {
  return names.size === 1 ? "1 test" : `${names.size} tests`;
}

/** One line for each set of missing tools, one for all other reasons, and the install command. */
export function describeSkips(skips: readonly Skip[]): string[] {
  const byNeed = new Map<string, Set<string>>();
  const packages = new Set<string>();
  const others = new Set(skips.map(({ name }) => name));
  for (const skip of skips) {
    const needs = needsOf(skip);
    // Several runtimes can skip the same test. It counts once.
    if (needs.length === 0 || !others.delete(skip.name)) continue;
    const key = needs.join(", ");
    byNeed.set(key, (byNeed.get(key) ?? new Set()).add(skip.name));
    for (const need of needs) if (need in PACKAGES) packages.add(PACKAGES[need]!);
  }
  const lines = [...byNeed].map(([needs, names]) => `skipped ${countOf(names)}: missing ${needs}`);
  if (others.size > 0) lines.push(`skipped ${countOf(others)}: not for this runtime or platform`);
  if (packages.size > 0) {
    lines.push(`To install the missing tools: sudo apt-get install ${[...packages].join(" ")}`);
  }
  return lines;
}

/** One line for each skipped test. */
export function listSkips(results: ReadonlyMap<string, StageResult>): string[] {
  return [...results].flatMap(([stage, { skips }]) =>
    skips.map(({ name, reason }) => `skipped in ${stage}: ${name}${reason && `: ${reason}`}`)
  );
}
