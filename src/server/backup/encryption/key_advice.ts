/**
 * Advice for problems with backup keys. These messages mention CLI flags and commands.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";

export const KEY_FILE_FIX: Words = {
  program: "pass the text of a key file from raft backup keygen as the option key, not its path",
  command: "check that --backup-key names a readable key file from raft backup keygen",
};

export const MISSING_KEYS_NOTE =
  "to check the encrypted files, set --backup-key to a key file that has their keys";

export function missingKeyFix(keyId: string): Words {
  return {
    program: `add the key ${keyId} from your stored copy to the text in the option key`,
    command: `add the key ${keyId} from your stored copy to the file that --backup-key names`,
  };
}

export function noKeyFileFix(keyId: string): Words {
  return {
    program: `pass the text of a key file that has the key ${keyId} as the option key`,
    command: `set --backup-key to a readable key file that has the key ${keyId}`,
  };
}

/** Returns the fix for a writer that has no key although the encryption marker exists. */
export function markerFix(marker: string): Words {
  const turnOff = `or delete ${marker} at the destination to allow plain backups again`;
  return { program: `set the option key, ${turnOff}`, command: `set --backup-key, ${turnOff}` };
}

export function plainFileAdvice(url: string, file: string): string {
  return `${url}/${file} is not encrypted. Check that every server and cron job has ` +
    "--backup-key and runs release 0.8.0 or later, and write a new backup: " +
    `raft backup run ${shellQuote(url)} --backup-key FILE`;
}

export function lacksKeyAdvice(url: string, reason: string): string {
  return `a restore from ${url} would fail on this node: ${reason}. If that key is lost, write ` +
    `a new backup: raft backup run ${shellQuote(url)} --backup-key FILE`;
}
