/** Builds the Debian packages: the executable, and the files to run a node as a service. */
import { chmodSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { copyOps } from "./copy_ops.ts";
import type { Release, Target } from "./release.ts";

const architectures = { "linux-x64": "amd64", "linux-arm64": "arm64" } as const;

/** Debian sorts `~` first, so 1.0.0~rc.1 comes before 1.0.0. */
function debianVersion({ version }: Release): string {
  return version.replace("-", "~");
}

function controlFile(
  release: Release,
  { architecture, maintainer, kibibytes }: Readonly<
    Record<"architecture" | "maintainer" | "kibibytes", string>
  >,
): string {
  return `Package: raft
Version: ${debianVersion(release)}
Architecture: ${architecture}
Maintainer: ${maintainer}
Depends: adduser, libc6 (>= 2.17)
Recommends: procps
Installed-Size: ${kibibytes}
Section: database
Priority: optional
Description: replicated database for SQL, keys, locks and typed state
 One program is both a node of a Raft cluster and its client. The data stays
 available when a machine fails. Nodes can also serve libSQL and etcd clients.
`;
}

/** The files of a package by path, except the executable and its license notices. */
function filesOf(release: Release, maintainer: string): Record<string, string | Uint8Array> {
  const read = (path: string): string => readFileSync(join(release.root, path), "utf8");
  // The output is the same on every platform, so use the binary that the build host can run.
  const print = (...args: string[]): string => release.run([release.binary("linux-x64"), ...args]);
  const date = new Date(release.epochSeconds * 1000).toUTCString().replace("GMT", "+0000");
  // The manual, and the files that it links to.
  const manual = ["docs", "examples", "ops", "schema", ":(glob)*.md", "LICENSE"];
  // The protocol client runs only in a clone.
  const pages = release.run(["git", "ls-files", ...manual, ":!examples/protocol_client"]);
  return {
    "etc/raft/raft.env": read("scripts/release/debian/raft.env"),
    "usr/lib/systemd/system/raft.service": read("ops/raft.service"),
    "usr/share/man/man1/raft.1": print("man"),
    "usr/share/bash-completion/completions/raft": print("completion", "bash"),
    "usr/share/zsh/vendor-completions/_raft": print("completion", "zsh"),
    "usr/share/fish/vendor_completions.d/raft.fish": print("completion", "fish"),
    "usr/share/lintian/overrides/raft": read("scripts/release/debian/lintian-overrides"),
    "usr/share/doc/raft/copyright": `${read("LICENSE")}\n` +
      "LICENSES.txt beside this file has the licenses of the bundled dependencies.\n",
    "usr/share/doc/raft/changelog":
      `raft (${debianVersion(release)}) unstable; urgency=medium\n\n` +
      `  * CHANGELOG.md lists the changes.\n\n -- ${maintainer}  ${date}\n`,
    ...Object.fromEntries(
      pages.trim().split("\n").map((
        path,
      ) => [`usr/share/doc/raft/${path}`, readFileSync(join(release.root, path))]),
    ),
  };
}

function makePackage(release: Release, target: keyof typeof architectures & Target): void {
  const architecture = architectures[target];
  const folder = join(release.scratch, `debian-${architecture}`);
  // The author of the commit is listed as the maintainer.
  const maintainer = release.run(["git", "log", "--no-show-signature", "-1", "--format=%an <%ae>"])
    .trim();
  const write = (path: string, text: string | Uint8Array): void => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  };
  for (const [path, text] of Object.entries(filesOf(release, maintainer))) write(path, text);
  write("usr/share/doc/raft/LICENSES.txt", release.licenses(target));
  // The manual has a copy for its links, but minimal systems do not install /usr/share/doc.
  copyOps(release, join(folder, "usr/share/raft"));
  const zipped = ["man/man1/raft.1", "doc/raft/changelog"];
  release.run(["gzip", "-9n", ...zipped.map((path) => join(folder, "usr/share", path))]);
  // The file can hold tokens and S3 credentials. postinst assigns it to the group `raft`.
  chmodSync(join(folder, "etc/raft/raft.env"), 0o640);
  write("DEBIAN/conffiles", "/etc/raft/raft.env\n");
  for (const script of ["postinst", "prerm", "postrm"]) {
    copyFileSync(
      join(release.root, "scripts/release/debian", script),
      join(folder, "DEBIAN", script),
    );
    chmodSync(join(folder, "DEBIAN", script), 0o755);
  }
  mkdirSync(join(folder, "usr/bin"));
  copyFileSync(release.binary(target), join(folder, "usr/bin/raft"));
  chmodSync(join(folder, "usr/bin/raft"), 0o755);
  const [kibibytes = ""] = release.run(["du", "-sk", "--apparent-size", folder]).split("\t");
  write("DEBIAN/control", controlFile(release, { architecture, maintainer, kibibytes }));
  // dpkg-deb clamps file times to the commit time. xz would save a quarter, but takes minutes.
  release.run(["dpkg-deb", "--root-owner-group", "-Zgzip", "--build", folder, release.folder]);
}

export function makeDebianPackages(release: Release): void {
  makePackage(release, "linux-x64");
  makePackage(release, "linux-arm64");
}
