/**
 * Checks, on a running node, whether its backup keys fit the files at the destination.
 *
 * @module
 */
import { cliText } from "../../../base/advice.ts";
import type { Note } from "../../../base/note_codes.ts";
import { type Chunk, readChunkKeyId, readChunkOrFail } from "../archive/archive_chunk.ts";
import { listRecent } from "../archive/archive_listing.ts";
import { errorWithFix } from "./backup_keeper.ts";
import type { Backup } from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { keyRequiredError } from "../destination/encryption_marker.ts";
import { readKeyId } from "../destination/file_head.ts";
import { KEY_FILE_FIX, plainFileAdvice } from "../encryption/key_advice.ts";

export class KeyCheck {
  /** A problem with this node's own key setting, or null. */
  settingNote: Note | null = null;
  /** True if this node would refuse to write backups because of its key setting. */
  refusesWrites = false;
  /** True if this node has a key, or the destination has the encryption marker. */
  expectsEncryption = false;
  readonly #io: DestinationIo;
  readonly #destinationName: string;
  #lastBackup: { readonly file: string; readonly keyId: string | null } | null = null;

  constructor(io: DestinationIo, destinationName: string) {
    this.#io = io;
    this.#destinationName = destinationName;
  }

  async checkSetting(clusterName: string, hasMarker: boolean): Promise<void> {
    const { keys } = this.#io;
    this.expectsEncryption = keys.isConfigured || hasMarker;
    let message = null;
    if (keys.isConfigured) {
      const { problem, writeProblem } = await keys.inspect();
      this.refusesWrites = writeProblem !== null;
      const effect = this.refusesWrites ? ", so this node cannot write backups" : "";
      message = problem && `${problem}${effect}; ${cliText(KEY_FILE_FIX)}`;
    } else {
      this.refusesWrites = hasMarker;
      if (hasMarker) message = errorWithFix(keyRequiredError(clusterName));
    }
    this.settingNote = message === null ? null : { code: "backup_key", message };
  }

  /**
   * Returns a note if the latest backup or the newest chunk is plain.
   *
   * @throws {BackupKeyError} If a restore would lack the key of one of them.
   */
  async checkNewestFiles(backup: Backup, hasArchive: boolean): Promise<Note | null> {
    const io = this.#io;
    if (this.#lastBackup?.file !== backup.file) {
      this.#lastBackup = { file: backup.file, keyId: await readKeyId(io, backup) };
    }
    const { keyId } = this.#lastBackup;
    if (keyId !== null) await io.keys.requireKey(backup.file, keyId);
    const recent = hasArchive ? await listRecent(io, backup.clusterId, backup.index) : [];
    // Earlier chunks may remain from a time when the archive was switched on.
    const chunk = recent.findLast(({ index }) => index >= backup.index);
    const isChunkPlain = chunk !== undefined && await this.checkChunk(chunk, backup) === null;
    const plainFile = keyId === null ? backup.file : isChunkPlain && chunk.file;
    if (plainFile === false) return null;
    return { code: "backup_key", message: plainFileAdvice(this.#destinationName, plainFile) };
  }

  /**
   * Returns the chunk's key id, or null if it is plain.
   *
   * @throws {BackupKeyError} If a restore from `backup` would lack that key.
   */
  async checkChunk(chunk: Chunk, backup: Backup): Promise<string | null> {
    const keyId = await readChunkKeyId(this.#io, chunk);
    if (keyId === null || chunk.index <= backup.index) return keyId;
    // Only the checksum of the whole chunk shows whether an unknown id is merely damaged.
    await this.#io.keys.requireKey(chunk.file, keyId).catch(() => readChunkOrFail(this.#io, chunk));
    return keyId;
  }
}
