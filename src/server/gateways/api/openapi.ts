/**
 * Generates the OpenAPI 3.1 document from the declarations of the routes and their zod schemas.
 *
 * @module
 */
import * as z from "zod/mini";
import { metadata } from "../../../client/key_value/json_schema.ts";
import { PROBES } from "./probes.ts";
import { PROBLEM_TYPE, type ProblemCode, PROBLEMS } from "./problems.ts";
import { RESPONSE_HEADERS, type ResponseDescription, type Route } from "./route.ts";
import { results } from "./schemas.ts";
import type { Fields } from "./validation.ts";

type JsonObject = Record<string, unknown>;

const COMMON_PROBLEMS: readonly ProblemCode[] = ["invalid_request", "denied", "shutdown"];

const PATH_PARAMETERS = [
  {
    name: "key",
    description: "The percent-encoded bytes of the key. Slashes need no encoding.",
    schema: { type: "string", minLength: 1 },
  },
  {
    name: "name",
    description: "The percent-encoded name of the lock. Slashes need no encoding.",
    schema: { type: "string", minLength: 1 },
  },
  {
    name: "query",
    description: "The percent-encoded name of the query.",
    schema: { type: "string", minLength: 1 },
  },
  { name: "id", description: "The id of the lease.", schema: { type: "integer", minimum: 1 } },
].map((parameter) => ({ ...parameter, in: "path", required: true }));

export function openApiDocument(routes: readonly Route[]): JsonObject {
  const paths: Record<string, JsonObject> = {};
  for (const route of routes) {
    (paths[route.path] ??= {})[route.method.toLowerCase()] = operationOf(route);
  }
  for (const [path, { operationId, summary, responses }] of PROBES) {
    paths[path] = {
      get: { operationId, summary, security: [], responses: responsesOf(responses) },
    };
  }
  const { schemas } = z.toJSONSchema(metadata, { metadata, uri: referenceTo, io: "input" });
  const components = Object.entries(schemas).map(([name, { $schema: _, $id: __, ...schema }]) => {
    return [name, schema];
  });
  return {
    openapi: "3.1.0",
    info: {
      title: "raft HTTP API",
      version: "1",
      description: "Any node serves any request. If the node uses TLS, the client needs a " +
        "certificate or a token, and the cluster's access rules apply.",
    },
    servers: [{ url: "/" }],
    security: [{}, { certificate: [] }, { token: [] }],
    paths,
    components: {
      schemas: Object.fromEntries(components),
      securitySchemes: {
        certificate: { type: "mutualTLS" },
        token: { type: "http", scheme: "bearer", bearerFormat: "JWT" },
      },
    },
  };
}

function referenceTo(id: string): string {
  return `#/components/schemas/${id}`;
}

function operationOf(route: Route): JsonObject {
  const { operationId, summary, body } = route;
  const responses = responsesOf(route.responses);
  const problem = { media: PROBLEM_TYPE, schema: results.problem };
  const codes = [...COMMON_PROBLEMS, ...route.problems];
  for (const status of new Set(codes.map((code) => PROBLEMS[code].status))) {
    const description = codes.filter((code) => PROBLEMS[code].status === status)
      .map((code) => `\`${code}\`: ${PROBLEMS[code].title}.`).join(" ");
    const own = route.responses[status];
    const asProblem = contentOf({ description, ...problem });
    // A status can be a problem or a result of the route. The content type shows which.
    responses[status] = own === undefined ? asProblem : {
      description: `${description} ${own.description}`,
      content: { ...asProblem["content"] as JsonObject, [own.media!]: {} },
    };
  }
  responses[401] = contentOf({
    description: "`denied`: No certificate and no valid token.",
    ...problem,
  });
  responses.default = contentOf({ description: "Any other error.", ...problem });
  return {
    operationId,
    summary,
    parameters: [
      ...PATH_PARAMETERS.filter(({ name }) => route.path.endsWith(`{${name}}`)),
      ...parametersOf(route.parameters, "query"),
      ...parametersOf(route.headers, "header"),
    ],
    ...(body && { requestBody: { ...contentOf(body), required: body.schema !== undefined } }),
    responses,
  };
}

function responsesOf(responses: Route["responses"]): JsonObject {
  return Object.fromEntries(
    Object.entries(responses).map(([status, content]) => [status, contentOf(content)]),
  );
}

function parametersOf(fields: Fields, location: "query" | "header"): JsonObject[] {
  const { properties = {}, required = [] } = z.toJSONSchema(fields, { metadata, io: "input" });
  return Object.entries(properties).map(([name, property]) => {
    const { description, ...schema } = property as JsonObject;
    return {
      name,
      in: location,
      description,
      schema,
      ...(required.includes(name) && { required: true }),
    };
  });
}

function contentOf({ description, media, schema, headers }: ResponseDescription): JsonObject {
  const type = schema && { schema: { $ref: referenceTo(metadata.get(schema)!.id!) } };
  const described = headers?.map((name) => {
    return [name, { description: RESPONSE_HEADERS[name], schema: { type: "string" } }];
  });
  return {
    description,
    ...(described && { headers: Object.fromEntries(described) }),
    ...(media !== undefined && { content: { [media]: type ?? {} } }),
  };
}
