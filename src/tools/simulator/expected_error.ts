/**
 * Defines which errors a request may fail with in a simulated cluster.
 *
 * @module
 */
import {
  BadDataError,
  ProtocolError,
  RaftError,
  StateMachineError,
  StorageError,
} from "../../base/errors.ts";
import { FileError, LockedError, NetworkError } from "../../base/runtime/runtime.ts";

/** Errors that stop a node or close a connection. They must never be returned for a request. */
const INTERNAL_ERRORS = [
  BadDataError,
  FileError,
  LockedError,
  NetworkError,
  ProtocolError,
  StateMachineError,
  StorageError,
];

/**
 * True for a `RaftError` that is not an internal error. Any other error from a request indicates a
 * bug.
 */
export function isExpectedError(error: unknown): error is RaftError {
  return error instanceof RaftError && !INTERNAL_ERRORS.some((type) => error instanceof type);
}
