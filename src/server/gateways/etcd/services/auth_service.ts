/**
 * etcd's Auth service. It always reports that authentication is disabled and that no users or roles
 * exist, because this server identifies clients by their certificates.
 *
 * @module
 */
import {
  AuthenticateRequest,
  AuthStatusRequest,
  AuthStatusResponse,
  Empty,
} from "../../../../wire/etcd/cluster_messages.ts";
import { HeaderResponse } from "../../../../wire/etcd/key_value_messages.ts";
import { type EtcdCalls, unary, type UnaryCall } from "../etcd_calls.ts";
import { etcdError } from "../etcd_error.ts";
import { unsupported } from "./unsupported.ts";

/** The values are the JSON gateway paths. */
const UNSUPPORTED = {
  AuthEnable: "auth/enable",
  UserAdd: "auth/user/add",
  UserDelete: "auth/user/delete",
  UserChangePassword: "auth/user/changepw",
  UserGrantRole: "auth/user/grant",
  UserRevokeRole: "auth/user/revoke",
  RoleAdd: "auth/role/add",
  RoleDelete: "auth/role/delete",
  RoleGrantPermission: "auth/role/grant",
  RoleRevokePermission: "auth/role/revoke",
};

/** A response with only a header also encodes an empty list. */
function headerOnly(path: string): UnaryCall {
  return unary({
    request: Empty,
    response: HeaderResponse,
    json: [path],
    handle: (client) => Promise.resolve({ header: client.responseHeader() }),
  }) as UnaryCall;
}

function notFound(what: "userNotFound" | "roleNotFound", path: string): UnaryCall {
  const handle = (): Promise<never> => Promise.reject(etcdError(what));
  return unary({ request: Empty, response: Empty, json: [path], handle }) as UnaryCall;
}

export const AUTH_CALLS: EtcdCalls = {
  unary: {
    // After this error, clients that have a password continue without authentication.
    "etcdserverpb.Auth/Authenticate": unary({
      request: AuthenticateRequest,
      response: HeaderResponse,
      json: ["auth/authenticate"],
      handle: () => Promise.reject(etcdError("authNotEnabled")),
    }),
    "etcdserverpb.Auth/AuthStatus": unary({
      request: AuthStatusRequest,
      response: AuthStatusResponse,
      json: ["auth/status"],
      handle: (client) => Promise.resolve({ header: client.responseHeader() }),
    }),
    "etcdserverpb.Auth/AuthDisable": headerOnly("auth/disable"),
    "etcdserverpb.Auth/UserList": headerOnly("auth/user/list"),
    "etcdserverpb.Auth/RoleList": headerOnly("auth/role/list"),
    "etcdserverpb.Auth/UserGet": notFound("userNotFound", "auth/user/get"),
    "etcdserverpb.Auth/RoleGet": notFound("roleNotFound", "auth/role/get"),
    ...Object.fromEntries(
      Object.entries(UNSUPPORTED).map(([name, path]): [string, UnaryCall] => [
        `etcdserverpb.Auth/${name}`,
        unsupported("users", path),
      ]),
    ),
  },
};
