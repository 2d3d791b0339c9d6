import { FileError, type FileSystem } from "../../../../src/base/runtime/runtime.ts";

/** Returns a function that fails the next sync of the WAL. Systems report a failed write once. */
export function injectWalSyncErrors(files: FileSystem): () => void {
  let isErrorDue = false;
  const open = files.open.bind(files);
  files.open = async (path, mode, options) => {
    const file = await open(path, mode, options);
    if (!path.endsWith("-wal")) return file;
    const sync = file.sync.bind(file);
    file.sync = (done) => {
      const failure = isErrorDue ? new FileError("EIO", path, "a write has failed") : null;
      isErrorDue = false;
      sync((error) => done(failure ?? error));
    };
    return file;
  };
  return () => void (isErrorDue = true);
}
