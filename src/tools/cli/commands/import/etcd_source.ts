/**
 * Reads keys and leases from a running etcd through its JSON gateway. Keys are read in pages, all
 * at the same revision.
 *
 * @module
 */
import { joinAddress } from "../../../../base/address.ts";
import { ETCD_PAGE_BYTES, ETCD_RESPONSE_BYTES_MAX } from "../../../../base/limits.ts";
import type { HttpReply, HttpRequestOptions } from "../../../../base/runtime/process.ts";
import { NetworkError } from "../../../../base/runtime/runtime.ts";
import { endOfRange, keyRange } from "../../../../core/state_machine/key_value/key_range.ts";
import {
  AuthenticateRequest,
  AuthenticateResponse,
} from "../../../../core/wire/etcd/cluster_messages.ts";
import {
  type KeyValue,
  RangeRequest,
  RangeResponse,
} from "../../../../core/wire/etcd/key_value_messages.ts";
import {
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from "../../../../core/wire/etcd/lease_messages.ts";
import type { KvKeys } from "../../../../core/wire/messages/kv_messages.ts";
import { fromJson, parseJson, toJson } from "../../../../core/wire/protobuf/json.ts";
import type { MessageType, Sendable } from "../../../../core/wire/protobuf/message_type.ts";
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
  /** The etcd revision at which all keys are read. `count` sets it. */
  revision = 0;
  readonly #options: EtcdSourceOptions;
  readonly #name: string;
  #limit = KEYS_FIRST;
  /** Null before the first login, and an empty string if authentication is disabled. */
  #token: Promise<string> | null = null;

  constructor(options: EtcdSourceOptions) {
    this.#options = options;
    this.#name = joinAddress(options);
  }

  /** Throws unless the address belongs to a reachable etcd of version 3.4 or later. */
  async check(): Promise<void> {
    const reply = await this.#request("/version");
    const version = /"etcdserver":\s*"(\d+)\.(\d+)[^"]*"/.exec(reply.text);
    if (version === null) {
      throw this.#failure("is not an etcd server", {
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
    throw this.#failure(`runs etcd ${major}.${minor}, which has no /v3 JSON API`, {
      exit: ExitCode.refused,
      fix: [
        "upgrade etcd to 3.4 or later, or run raft start --etcd and copy the keys with " +
        "etcdctl make-mirror",
      ],
    });
  }

  /** Returns the number of keys in the range, and sets `revision` to etcd's current revision. */
  async count(keys: KvKeys): Promise<number> {
    const { count, header } = await this.#range({ ...rangeOf(keys), countOnly: true });
    this.revision = header?.revision ?? 0;
    return count;
  }

  /** Yields the keys of a range in ascending order, in pages of a few MiB. */
  async *pages(keys: KvKeys): AsyncGenerator<readonly KeyValue[], void> {
    let rest = rangeOf(keys);
    for (;;) {
      const { kvs, more } = await this.#page(rest);
      if (kvs.length > 0) yield kvs;
      if (!more || kvs.length === 0) return;
      rest = { ...rest, key: endOfRange(keyRange(kvs.at(-1)!.key))! };
      const bytes = kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      const fitting = Math.ceil(ETCD_PAGE_BYTES * kvs.length / bytes);
      this.#limit = Math.max(1, Math.min(fitting, 4 * this.#limit, KEYS_MAX));
    }
  }

  /** The TTLs are in seconds. The remaining TTL is negative if the lease no longer exists. */
  lease(id: bigint): Promise<LeaseTimeToLiveResponse> {
    const [request, response] = [LeaseTimeToLiveRequest, LeaseTimeToLiveResponse];
    return this.#call("lease/timetolive", { request, response }, { id });
  }

  async leases(): Promise<readonly bigint[]> {
    const [request, response] = [LeaseLeasesRequest, LeaseLeasesResponse];
    const { leases } = await this.#call("lease/leases", { request, response }, {});
    return leases.map(({ id }) => id);
  }

  async #page(range: Pick<RangeRequest, "key" | "rangeEnd">): Promise<RangeResponse> {
    for (;;) {
      try {
        return await this.#range({ ...range, revision: this.revision, limit: this.#limit });
      } catch (error) {
        const isTooLong = error instanceof NetworkError && error.code === "EMSGSIZE";
        if (!isTooLong || this.#limit === 1) throw error;
        this.#limit = Math.ceil(this.#limit / 8);
      }
    }
  }

  #range(request: Sendable<RangeRequest>): Promise<RangeResponse> {
    return this.#call("kv/range", { request: RangeRequest, response: RangeResponse }, request);
  }

  async #call<Request, Response>(
    path: string,
    types: { request: MessageType<Request>; response: MessageType<Response> },
    request: Sendable<Request>,
  ): Promise<Response> {
    const body = JSON.stringify(toJson(types.request, request));
    const { status, text } = await this.#requestAsUser(`/v3/${path}`, body);
    if (status === 200) return fromJson(types.response, parseJson(text));
    if (text.includes("user name is empty")) {
      throw this.#failure("requires a user name and password", {
        exit: ExitCode.denied,
        why: [reasonIn(text)],
        fix: ["pass a user that can read all keys: --etcd-user NAME --etcd-password FILE"],
      });
    }
    if (text.includes("permission denied")) {
      throw this.#failure("denied this user read access to the keys", {
        exit: ExitCode.denied,
        why: [reasonIn(text)],
        fix: ["use another --etcd-user, such as root, or a --prefix that this user can read"],
      });
    }
    const isCompacted = text.includes("has been compacted");
    throw this.#failure(`returned status ${status} for /v3/${path}`, {
      exit: ExitCode.failed,
      why: [reasonIn(text)],
      fix: isCompacted
        ? ["run the import again: etcd compacted the revision that was being read"]
        : [],
      isRetryable: isCompacted,
    });
  }

  async #requestAsUser(path: string, body: string): Promise<HttpReply> {
    const { user } = this.#options;
    if (user === undefined) return await this.#request(path, body);
    const token = this.#token ??= this.#signIn(user);
    const reply = await this.#request(path, body, await token);
    if (reply.status === 200 || !TOKEN_EXPIRED.test(reply.text)) return reply;
    // Log in again only if no concurrent request has already replaced the token.
    if (this.#token === token) this.#token = this.#signIn(user);
    return await this.#request(path, body, await this.#token);
  }

  async #signIn(user: EtcdUser): Promise<string> {
    const body = JSON.stringify(toJson(AuthenticateRequest, user));
    const { status, text } = await this.#request("/v3/auth/authenticate", body);
    if (status === 200) return fromJson(AuthenticateResponse, parseJson(text)).token;
    if (text.includes("authentication is not enabled")) return "";
    throw this.#failure(`rejected the login of user "${user.name}"`, {
      exit: ExitCode.denied,
      why: [reasonIn(text)],
      fix: ["check that the --etcd-password file contains only the password of --etcd-user"],
    });
  }

  async #request(path: string, body?: string, token = ""): Promise<HttpReply> {
    const { request, host, port, tls } = this.#options;
    const limits = { timeoutMs: TIMEOUT_MS, bytesMax: ETCD_RESPONSE_BYTES_MAX };
    const headers = token === "" ? {} : { authorization: token };
    try {
      return await request({ host, port, tls, path, headers, ...(body && { body }), ...limits });
    } catch (error) {
      if (!(error instanceof NetworkError) || error.code === "EMSGSIZE") throw error;
      throw this.#failure("is unreachable", {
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

  #failure(what: string, options: CommandFailureOptions): CommandFailure {
    return new CommandFailure(`"${this.#name}" ${what}`, options);
  }
}

function reasonIn(text: string): string {
  const [, reason] = /"(?:message|error)":\s*"([^"\\]+)"/.exec(text) ?? [];
  return reason ?? text.trim();
}

function rangeOf({ key, end }: KvKeys): Pick<RangeRequest, "key" | "rangeEnd"> {
  return { key: key.length === 0 ? FIRST_KEY : key, rangeEnd: end };
}
