/** Wrappers that override one part of a runtime. */
import type { File, FileSystem, Network, Runtime } from "../../src/base/runtime/runtime.ts";

export function withConnect(runtime: Runtime, connect: Network["connect"]): Runtime {
  const { name, version, clock, random, files, network } = runtime;
  const listen: Network["listen"] = (options) => network.listen(options);
  return { name, version, clock, random, files, network: { listen, connect } };
}

/** Wraps a file system so that every opened file is passed through `alter`. */
export function wrapFiles(files: FileSystem, alter: (file: File) => File): FileSystem {
  return {
    open: async (path, mode) => alter(await files.open(path, mode)),
    readDirectory: (path) => files.readDirectory(path),
    makeDirectory: (path) => files.makeDirectory(path),
    rename: (from, to) => files.rename(from, to),
    remove: (path) => files.remove(path),
    size: (path) => files.size(path),
    freeBytes: (path) => files.freeBytes(path),
    syncDirectory: (path) => files.syncDirectory(path),
    lock: (path) => files.lock(path),
    lockHolder: (path) => files.lockHolder(path),
  };
}

export function fileWith(file: File, own: Partial<File>): File {
  return {
    path: file.path,
    write: (parts, position) => file.write(parts, position),
    sync: (done) => file.sync(done),
    read: (target, position) => file.read(target, position),
    ...file.readNow && { readNow: file.readNow.bind(file) },
    size: () => file.size(),
    truncate: (bytes) => file.truncate(bytes),
    reserve: (bytes) => file.reserve(bytes),
    forget: (start, bytes) => file.forget(start, bytes),
    isInPlace: async () => await file.isInPlace?.() ?? null,
    watchWriteBacks: async () => await file.watchWriteBacks?.() ?? null,
    close: () => file.close(),
    ...own,
  };
}
