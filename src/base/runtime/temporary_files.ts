/**
 * The interface for temporary files on the real disk. It is separate from `Runtime`, because an
 * application's state machine uses the real disk even in a simulation. All calls are synchronous,
 * so they take no virtual time.
 *
 * @module
 */

/** All methods throw a `FileError` on failure. */
export interface TemporaryFiles {
  /** Creates an empty directory that only this user can access, and returns its path. */
  makeDirectory(): string;
  /** Removes a directory with its contents. */
  removeDirectory(path: string): void;
  /** Creates a file without a name, so the system deletes it even if the process is killed. */
  createFile(): TemporaryFile;
}

export interface TemporaryFile {
  append(bytes: Uint8Array): void;
  /** Fills `target`. The range must lie inside the file. */
  read(target: Uint8Array, position: number): void;
  close(): void;
}
