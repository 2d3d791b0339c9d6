/**
 * Keeps a copy of the node's revocation file in the data directory. If the list is missing at the next
 * start, the node loads this copy, and so admits no revoked certificate or token.
 *
 * A revocation takes effect before it is saved, so a full disk cannot delay it.
 *
 * @module
 */
import { TLS_RELOAD_MS } from "../../../base/limits.ts";
import { saveRevokedIds } from "../../../core/storage/directory/tls_settings_file.ts";
import type { Dependencies } from "../dependencies.ts";
import type { NodeCertificate } from "../port/node_certificate.ts";
import { TaskScope } from "../../../base/runtime/task_scope.ts";

type Deps = Dependencies<"runtime" | "clock" | "logger" | "directory">;

export class RevocationCopy {
  readonly #deps: Deps;
  readonly #certificate: NodeCertificate;
  readonly #tasks: TaskScope;
  readonly #unsubscribe: () => void;
  #lastSave: Promise<void> = Promise.resolve();
  #isFailing = false;

  constructor(deps: Deps, certificate: NodeCertificate) {
    this.#deps = deps;
    this.#certificate = certificate;
    this.#tasks = new TaskScope(deps.clock);
    this.#unsubscribe = certificate.subscribe(() => void this.save());
  }

  /** Never rejects. After a failure, it retries in the background. */
  save(): Promise<void> {
    return this.#lastSave = this.#lastSave.then(() => this.#trySave());
  }

  /** Await this before releasing the lock of the data directory. */
  close(): Promise<void> {
    this.#unsubscribe();
    this.#tasks.close();
    return this.#isFailing ? this.save() : this.#lastSave;
  }

  async #trySave(): Promise<void> {
    const { directory, logger, runtime } = this.#deps;
    try {
      await saveRevokedIds(
        runtime.files,
        directory.path,
        this.#certificate.credentials.ownRevokedIds,
      );
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing) {
        logger.warn("Cannot save a copy of the revocation list, retrying; the list is in effect", {
          event: "revocation_list_not_saved",
          reason: (error as Error).message,
        });
      }
      this.#isFailing = true;
      this.#tasks.setTimer(() => void this.save(), TLS_RELOAD_MS);
    }
  }
}
