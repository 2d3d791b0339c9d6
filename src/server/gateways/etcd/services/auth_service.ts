/**
 * The service Auth of etcd's API, for those who ask whether it is on, and for whom: it never is, as
 * clients are known by their certificates here, and there are no users and roles.
 *
 * @module
 */
import {
  AuthenticateRequest,
  AuthStatusRequest,
  AuthStatusResponse,
  Empty,
} from "../../../../core/wire/etcd/cluster_messages.ts";
import { HeaderResponse } from "../../../../core/wire/etcd/key_value_messages.ts";
import { type EtcdCalls, unary, type UnaryCall } from "../etcd_calls.ts";
import { etcdError } from "../etcd_error.ts";
import { leftOut } from "./left_out.ts";

/** Calls that set up users and roles, with their paths in JSON. */
const LEFT_OUT = {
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

/** A call that succeeds with only a header, which is also how an empty list is encoded. */
function headerOnly(path: string): UnaryCall {
  return unary({
    request: Empty,
    response: HeaderResponse,
    json: [path],
    answer: (client) => Promise.resolve({ header: client.header() }),
  }) as UnaryCall;
}

/** Asks for one by its name. */
function noneOf(what: "userNotFound" | "roleNotFound", path: string): UnaryCall {
  const answer = (): Promise<never> => Promise.reject(etcdError(what));
  return unary({ request: Empty, response: Empty, json: [path], answer }) as UnaryCall;
}

/** The calls of the service. */
export const AUTH_CALLS: EtcdCalls = {
  unary: {
    // Clients that have a name and a password go on without where they are told this.
    "etcdserverpb.Auth/Authenticate": unary({
      request: AuthenticateRequest,
      response: HeaderResponse,
      json: ["auth/authenticate"],
      answer: () => Promise.reject(etcdError("authNotEnabled")),
    }),
    "etcdserverpb.Auth/AuthStatus": unary({
      request: AuthStatusRequest,
      response: AuthStatusResponse,
      json: ["auth/status"],
      answer: (client) => Promise.resolve({ header: client.header() }),
    }),
    "etcdserverpb.Auth/AuthDisable": headerOnly("auth/disable"),
    "etcdserverpb.Auth/UserList": headerOnly("auth/user/list"),
    "etcdserverpb.Auth/RoleList": headerOnly("auth/role/list"),
    "etcdserverpb.Auth/UserGet": noneOf("userNotFound", "auth/user/get"),
    "etcdserverpb.Auth/RoleGet": noneOf("roleNotFound", "auth/role/get"),
    ...Object.fromEntries(
      Object.entries(LEFT_OUT).map(([name, path]): [string, UnaryCall] => [
        `etcdserverpb.Auth/${name}`,
        leftOut("users", path),
      ]),
    ),
  },
};
