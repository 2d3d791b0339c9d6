/**
 * The errors that a request may end with in a simulated cluster.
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

/** What ends a node or a connection, and is told to no request. */
const OTHERS = [
  BadDataError,
  FileError,
  LockedError,
  NetworkError,
  ProtocolError,
  StateMachineError,
  StorageError,
];

/** Whether whoever sent a request has to expect this; everything else is a defect. */
export function isExpected(error: unknown): error is RaftError {
  return error instanceof RaftError && !OTHERS.some((type) => error instanceof type);
}
