/**
 * Messages that explain why a member blocks an upgrade of the data format or the state machine
 * version.
 *
 * @module
 */
import type { UpgradeWait } from "../../consensus/change_refusal.ts";
import type { FormatWait } from "../../../wire/messages/node_status.ts";

const HOLDS_FORMAT = "it was started with --hold-format: restart it without that setting";
export const UNREACHABLE = "it is not connected: start it; remove it only if it is gone for good";
const STATES_UNCONFIRMED = "it waits until all servers report the same state: if this takes " +
  "more than a few seconds, see raft health";
const HOLDS_VERSION =
  "it was started with --hold-version (holdVersion in a program): restart it without that setting";

export function describeUpgradeWait(wait: UpgradeWait): FormatWait {
  const { id } = wait;
  switch (wait.cause) {
    case "unreachable":
      return { id, reason: UNREACHABLE, code: "unreachable" };
    case "older_release":
      return { id, reason: "it runs an older raft release: upgrade it" };
    case "holds_format":
      return { id, reason: HOLDS_FORMAT, code: "holds_format" };
    case "holds_version":
      return { id, reason: HOLDS_VERSION };
    case "states_unconfirmed":
      return { id, reason: STATES_UNCONFIRMED };
    case "migration_failed":
      return { id, reason: "a migration failed in its trial run: see raft health" };
    case "lacks_version": {
      const lack = `its state machine does not support version ${wait.version}`;
      return { id, reason: `${lack}: restart it with a release that does` };
    }
  }
}
