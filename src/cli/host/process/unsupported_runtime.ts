/**
 * Stops the CLI on an unsupported runtime, before the CLI loads a module that would fail there.
 *
 * @module
 */
import process from "node:process";
import { InvalidRequestError } from "../../../base/errors.ts";
import { checkRuntimeVersion } from "../../../adapters/supported_versions.ts";

/** A service manager does not restart a node that exits with this code. */
const USAGE_EXIT_CODE = 2;

export function exitIfRuntimeUnsupported(): void {
  try {
    checkRuntimeVersion();
  } catch (error) {
    if (!(error instanceof InvalidRequestError)) throw error;
    console.error(`error: ${error.message}\n  fix:  ${error.fix.join("\n        ")}`);
    process.exit(USAGE_EXIT_CODE);
  }
}
