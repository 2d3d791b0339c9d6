/**
 * The routes that pass raw commands and queries to a custom state machine.
 *
 * @module
 */
import {
  BYTES_MEDIA,
  bytesReply,
  READ_PROBLEMS,
  type Route,
  route,
  sendCommand,
  sendQuery,
  WRITE_PROBLEMS,
} from "./route.ts";
import { headers, parameters } from "./schemas.ts";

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
  },
  problems: WRITE_PROBLEMS,
  async handle(call) {
    const { index, result } = await sendCommand(call, call.body);
    call.responseHeaders["raft-index"] = String(index);
    return bytesReply(result);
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
  },
  problems: [...READ_PROBLEMS, "too_large"],
  async handle(call) {
    const { index, result } = await sendQuery(call, call.body);
    call.responseHeaders["raft-index"] = String(index);
    return bytesReply(result);
  },
});

export const machineRoutes: readonly Route[] = [propose, query];
