/** Builds the release archives, one for each platform. */
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { copyOps } from "./copy_ops.ts";
import { packFolder } from "./pack_folder.ts";
import type { Release, Target } from "./release.ts";

/** Windows gets a zip archive, because its users may not have tar. */
function zipFiles(release: Release, folder: string, files: readonly string[]): void {
  const name = basename(folder);
  for (const file of files) {
    utimesSync(join(folder, file), release.epochSeconds, release.epochSeconds);
  }
  const paths = files.map((file) => `${name}/${file}`);
  const archive = join(release.folder, `${name}.zip`);
  release.run(["zip", "-q", "-X", "-D", archive, ...paths], { cwd: join(folder, "..") });
}

/**
 * Builds the archive for a platform. It contains the executable, the licences, the example script
 * and `ops/`. A Linux archive also has the systemd unit next to the executable.
 */
export function makeArchive(release: Release, target: Target): void {
  const folder = join(release.scratch, `raft-${release.version}-${target}`);
  mkdirSync(folder);
  const binary = release.binary(target);
  const program = basename(binary);
  copyFileSync(binary, join(folder, program));
  chmodSync(join(folder, program), 0o755);
  writeFileSync(join(folder, "LICENSE"), readFileSync(join(release.root, "LICENSE")));
  writeFileSync(join(folder, "LICENSES.txt"), release.licenses(target));
  writeFileSync(
    join(folder, "cluster.sh"),
    readFileSync(join(release.root, "examples/cluster.sh")),
  );
  const opsFiles = copyOps(release, folder);
  if (target.startsWith("linux")) {
    const unit = readFileSync(join(release.root, "ops/raft.service"));
    writeFileSync(join(folder, "raft.service"), unit);
  }
  if (target.startsWith("windows")) {
    zipFiles(release, folder, ["LICENSE", "LICENSES.txt", "cluster.sh", ...opsFiles, program]);
  } else {
    const archive = join(release.folder, `${basename(folder)}.tar.gz`);
    packFolder(folder, { archive, epochSeconds: release.epochSeconds });
  }
}
