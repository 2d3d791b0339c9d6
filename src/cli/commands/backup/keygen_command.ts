/**
 * The command `raft backup keygen`.
 *
 * @module
 */
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { keyFile, settings } from "../../flags/settings.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { keyIdOf } from "../../../server/backup/encryption/backup_keys.ts";
import { declareCommand } from "../../command.ts";
import { createKeyFile } from "../../key_file_writer.ts";

export const backupKeygen = declareCommand({
  name: "backup keygen",
  isConfirmationOnly: true,
  summary: "Create a key that encrypts backups",
  description: "Writes a key for --backup-key to a new file that only the owner can read. " +
    "Nothing can be restored without the key, so store a copy outside the cluster and the backup " +
    "destination.",
  examples: { "raft backup keygen backup.key": "create a key" },
  arguments: settings({ file: keyFile({ summary: "The key file to create" }) }),
  options: settings({}),
  async run(context, { arguments: { file } }) {
    if (file === "-") {
      throw new UsageError("Cannot write a key to standard output", { fix: ["pass a file name"] });
    }
    const age = await import("../../../server/backup/encryption/age_cipher.ts");
    const { files, clock } = await context.runtime();
    const identity = await age.generateIdentity();
    const cipher = await age.loadAgeCipher();
    const recipient = (await cipher.recipientOf(identity))!;
    const keyId = keyIdOf(recipient);
    const lines = [
      `# created: ${new Date(clock.wallMs()).toISOString()}`,
      `# public key: ${recipient}`,
      `# key id: ${keyId}`,
      identity,
    ];
    const why = "existing backups may need the keys in that file";
    await createKeyFile(files, file, { text: `${lines.join("\n")}\n`, why });
    context.warn(
      "warning: nothing can be restored without the key: store a copy outside the cluster and " +
        "outside the backup destination",
    );
    return {
      document: { file, keyId },
      text: `created the backup key ${keyId}: ${file}`,
      notes: [`start every server with --backup-key ${shellQuote(file)}`],
    };
  },
});
