/**
 * Reads keys and leases from a running etcd through its JSON gateway. Keys are read in pages, all
 * at the same revision.
 *
 * @module
 */
import { joinAddress } from "../../../base/address.ts";
import { ETCD_PAGE_BYTES, ETCD_RESPONSE_BYTES_MAX } from "../../../base/limits.ts";
import type { HttpReply, HttpRequestOptions } from "../../../base/runtime/process.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import { endOfRange, singleKeyRange } from "../../../client/key_value/key_range.ts";
import { AuthenticateRequest, AuthenticateResponse } from "../../../wire/etcd/cluster_messages.ts";
import {
  type KeyValue,
  RangeRequest,
  RangeResponse,
} from "../../../wire/etcd/key_value_messages.ts";
import {
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from "../../../wire/etcd/lease_messages.ts";
import type { KvKeys } from "../../../wire/key_value/kv_messages.ts";
import { fromJson, parseJson, toJson } from "../../../wire/protobuf/json.ts";
import type { MessageType, Sendable } from "../../../wire/protobuf/message_type.ts";
import { CommandFailure, type CommandFailureOptions, ExitCode } from "../../errors/exit_codes.ts";

const TIMEOUT_MS = 30_000;

/** The first page is small because the key sizes are not known yet. */
const KEYS_FIRST = 16;
const KEYS_MAX = 5_000;

/** The smallest possible key. etcd rejects an empty key. */
const FIRST_KEY = new Uint8Array(1);

/** An auth token expires after a few minutes, or when users or roles change. */
const TOKEN_EXPIRED = /invalid auth token|revision of auth store is old/;

export interface EtcdUser {
  readonly name: string;
  readonly password: string;
}

export interface EtcdSourceOptions extends Pick<HttpRequestOptions, "host" | "port" | "tls"> {
  readonly request: (options: HttpRequestOptions) => Promise<HttpReply>;
  readonly user?: EtcdUser | undefined;
}

export class EtcdSource {
  /** The etcd revision at which all keys are read. `countKeys` sets it. */
  revision = 0;
  readonly #options: EtcdSourceOptions;
  readonly #name: string;
  #keysPerPage = KEYS_FIRST;
  /** Null before the first login, and an empty string if authentication is disabled. */
  #authToken: Promise<string> | null = null;

  constructor(options: EtcdSourceOptions) {
    this.#options = options;
    this.#name = joinAddress(options);
  }

  /** Throws unless the address belongs to a reachable etcd of version 3.4 or later. */
  async checkVersion(): Promise<void> {
    const reply = await this.#httpRequest("/version");
    const version = /"etcdserver":\s*"(\d+)\.(\d+)[^"]*"/.exec(reply.text);
    if (version === null) {
      throw this.#sourceError("is not an etcd server", {
        exit: ExitCode.refused,
        why: [`it returned status ${reply.status} for GET /version`],
        fix: [
          "use etcd's client address (its --listen-client-urls)",
          "if etcd uses TLS, pass its CA certificate: --etcd-ca FILE",
        ],
      });
    }
    const [, major, minor] = version.map(Number);
    if (major! > 3 || (major === 3 && minor! >= 4)) return;
    throw this.#sourceError(`runs etcd ${major}.${minor}, which has no /v3 JSON API`, {
      exit: ExitCode.refused,
      fix: [
        "upgrade etcd to 3.4 or later, or run raft start --etcd and copy the keys with " +
        "etcdctl make-mirror",
      ],
    });
  }

  /** Returns the number of keys in the range, and sets `revision` to etcd's current revision. */
  async countKeys(keys: KvKeys): Promise<number> {
    const { count, header } = await this.#range({ ...toEtcdRange(keys), countOnly: true });
    this.revision = header?.revision ?? 0;
    return count;
  }

  /** Yields the keys of a range in ascending order, in pages of a few MiB. */
  async *pages(keys: KvKeys): AsyncGenerator<readonly KeyValue[], void> {
    let rest = toEtcdRange(keys);
    for (;;) {
      const { kvs, more } = await this.#fetchPage(rest);
      if (kvs.length > 0) yield kvs;
      if (!more || kvs.length === 0) return;
      rest = { ...rest, key: endOfRange(singleKeyRange(kvs.at(-1)!.key))! };
      const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      const fitting = Math.ceil(ETCD_PAGE_BYTES * kvs.length / bytes);
      this.#keysPerPage = Math.max(1, Math.min(fitting, 4 * this.#keysPerPage, KEYS_MAX));
    }
  }

  /** The TTLs are in seconds. The remaining TTL is negative if the lease no longer exists. */
  fetchLeaseTtl(id: bigint): Promise<LeaseTimeToLiveResponse> {
    const [request, response] = [LeaseTimeToLiveRequest, LeaseTimeToLiveResponse];
    return this.#callEtcdApi("lease/timetolive", { request, response }, { id });
  }

  async listLeaseIds(): Promise<readonly bigint[]> {
    const [request, response] = [LeaseLeasesRequest, LeaseLeasesResponse];
    const { leases } = await this.#callEtcdApi("lease/leases", { request, response }, {});
    return leases.map(({ id }) => id);
  }

  async #fetchPage(range: Pick<RangeRequest, "key" | "rangeEnd">): Promise<RangeResponse> {
    for (;;) {
      try {
        return await this.#range({ ...range, revision: this.revision, limit: this.#keysPerPage });
      } catch (error) {
        const isTooLong = error instanceof NetworkError && error.code === "EMSGSIZE";
        if (!isTooLong || this.#keysPerPage === 1) throw error;
        this.#keysPerPage = Math.ceil(this.#keysPerPage / 8);
      }
    }
  }

  #range(request: Sendable<RangeRequest>): Promise<RangeResponse> {
    return this.#callEtcdApi(
      "kv/range",
      { request: RangeRequest, response: RangeResponse },
      request,
    );
  }

  async #callEtcdApi<Request, Response>(
    path: string,
    types: { request: MessageType<Request>; response: MessageType<Response> },
    request: Sendable<Request>,
  ): Promise<Response> {
    const body = JSON.stringify(toJson(types.request, request));
    const { status, text } = await this.#requestAsUser(`/v3/${path}`, body);
    if (status === 200) return fromJson(types.response, parseJson(text));
    if (text.includes("user name is empty")) {
      throw this.#sourceError("requires a user name and password", {
        exit: ExitCode.denied,
        why: [parseErrorReason(text)],
        fix: ["pass a user that can read all keys: --etcd-user NAME --etcd-password FILE"],
      });
    }
    if (text.includes("permission denied")) {
      throw this.#sourceError("denied this user read access to the keys", {
        exit: ExitCode.denied,
        why: [parseErrorReason(text)],
        fix: ["use another --etcd-user, such as root, or a --prefix that this user can read"],
      });
    }
    const isCompacted = text.includes("has been compacted");
    throw this.#sourceError(`returned status ${status} for /v3/${path}`, {
      exit: ExitCode.failed,
      why: [parseErrorReason(text)],
      fix: isCompacted
        ? ["run the import again: etcd compacted the revision that was being read"]
        : [],
      isRetryable: isCompacted,
    });
  }

  async #requestAsUser(path: string, body: string): Promise<HttpReply> {
    const { user } = this.#options;
    if (user === undefined) return await this.#httpRequest(path, body);
    const token = this.#authToken ??= this.#signIn(user);
    const reply = await this.#httpRequest(path, body, await token);
    if (reply.status === 200 || !TOKEN_EXPIRED.test(reply.text)) return reply;
    // Log in again only if no concurrent request has already replaced the token.
    if (this.#authToken === token) this.#authToken = this.#signIn(user);
    return await this.#httpRequest(path, body, await this.#authToken);
  }

  async #signIn(user: EtcdUser): Promise<string> {
    const body = JSON.stringify(toJson(AuthenticateRequest, user));
    const { status, text } = await this.#httpRequest("/v3/auth/authenticate", body);
    if (status === 200) return fromJson(AuthenticateResponse, parseJson(text)).token;
    if (text.includes("authentication is not enabled")) return "";
    throw this.#sourceError(`rejected the login of user "${user.name}"`, {
      exit: ExitCode.denied,
      why: [parseErrorReason(text)],
      fix: ["check that the --etcd-password file contains only the password of --etcd-user"],
    });
  }

  async #httpRequest(path: string, body?: string, token = ""): Promise<HttpReply> {
    const { request, host, port, tls } = this.#options;
    const limits = { timeoutMs: TIMEOUT_MS, bytesMax: ETCD_RESPONSE_BYTES_MAX };
    const headers = token === "" ? {} : { authorization: token };
    try {
      return await request({ host, port, tls, path, headers, ...(body && { body }), ...limits });
    } catch (error) {
      if (!(error instanceof NetworkError) || error.code === "EMSGSIZE") throw error;
      throw this.#sourceError("is unreachable", {
        exit: ExitCode.unreachable,
        why: [error.message],
        fix: [
          "check that etcd is running, and that this is its client address",
          tls === undefined
            ? "if etcd uses TLS, pass its CA certificate: --etcd-ca FILE"
            : "check that etcd's certificate matches --etcd-ca and the host name in --from-etcd",
        ],
        isRetryable: true,
        cause: error,
      });
    }
  }

  #sourceError(what: string, options: CommandFailureOptions): CommandFailure {
    return new CommandFailure(`"${this.#name}" ${what}`, options);
  }
}

function parseErrorReason(text: string): string {
  const [, reason] = /"(?:message|error)":\s*"([^"\\]+)"/.exec(text) ?? [];
  return reason ?? text.trim();
}

function toEtcdRange({ key, end }: KvKeys): Pick<RangeRequest, "key" | "rangeEnd"> {
  return { key: key.length === 0 ? FIRST_KEY : key, rangeEnd: end };
}
