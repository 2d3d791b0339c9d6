/**
 * The flags that select what an export command reads.
 *
 * @module
 */
import { configurable, keyFile, optional, text } from "../../flags/settings.ts";
import { storeSettings } from "../../flags/store_settings.ts";
import { atSetting } from "./at_setting.ts";

export const sourceSettings = {
  from: optional(text({
    placeholder: "FILE|DIR|URL",
    summary: "Read a snapshot file, a backup directory or s3://BUCKET/PREFIX",
    defaultNote: "the cluster",
  })),
  file: optional(text({
    placeholder: "NAME",
    summary: "The backup to read in that directory or bucket",
    defaultNote: "the latest",
  })),
  at: atSetting,
  ...storeSettings,
  ...configurable({
    backupKey: optional(keyFile({
      summary: "Key file that decrypts the backup in --from. The export itself is not encrypted",
    })),
  }),
};
