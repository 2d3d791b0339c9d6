/**
 * The routes that pass raw commands and queries to a custom state machine.
 *
 * @module
 */
import { failureKindOf } from "../../../../wire/messages/typed_failure.ts";
import {
  BYTES_MEDIA,
  bytesReply,
  READ_PROBLEMS,
  type Reply,
  type ResponseDescription,
  type Route,
  route,
  sendCommand,
  sendQuery,
  WRITE_PROBLEMS,
} from "../route.ts";
import { headers, parameters } from "../schemas.ts";

const FAILURE_STATUS = { error: 409, invalid: 400 } as const;

const HANDLER_FAILED: ResponseDescription = {
  description: "The handler of a typed state machine threw the `error` in the body.",
  media: BYTES_MEDIA,
};

/** The result of a custom state machine that is not in the typed format is a success. */
function resultReply(result: Uint8Array): Reply {
  const kind = failureKindOf(result);
  return { ...bytesReply(result), ...kind !== null && { status: FAILURE_STATUS[kind] } };
}

const propose = route({
  operationId: "propose",
  method: "POST",
  path: "/v1/propose",
  summary: "Apply a command of a custom state machine",
  machine: "custom",
  parameters: parameters.none,
  headers: headers.write,
  body: { description: "The command.", media: BYTES_MEDIA },
  responses: {
    200: {
      description: "The result that the state machine returned.",
      media: BYTES_MEDIA,
      headers: ["Raft-Index", "Idempotent-Replayed"],
    },
    409: HANDLER_FAILED,
  },
  problems: WRITE_PROBLEMS,
  async handle(call) {
    const { index, result } = await sendCommand(call, call.body);
    call.responseHeaders["raft-index"] = String(index);
    return resultReply(result);
  },
});

const query = route({
  operationId: "query",
  method: "POST",
  path: "/v1/query",
  summary: "Run a query of a custom state machine",
  machine: "custom",
  parameters: parameters.read,
  headers: headers.none,
  body: { description: "The query.", media: BYTES_MEDIA },
  responses: {
    200: {
      description: "The result that the state machine returned.",
      media: BYTES_MEDIA,
      headers: ["Raft-Index", "Raft-Age-Ms"],
    },
    400: {
      description: "A typed state machine found the query `invalid`.",
      media: BYTES_MEDIA,
    },
    409: HANDLER_FAILED,
  },
  problems: [...READ_PROBLEMS, "too_large"],
  async handle(call) {
    const { index, result } = await sendQuery(call, call.body);
    call.responseHeaders["raft-index"] = String(index);
    return resultReply(result);
  },
});

export const machineRoutes: readonly Route[] = [propose, query];
