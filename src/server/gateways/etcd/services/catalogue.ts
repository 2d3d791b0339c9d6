/**
 * The combined table of all etcd API calls that this server handles.
 *
 * @module
 */
import type { EtcdCalls } from "../etcd_calls.ts";
import { AUTH_CALLS } from "./auth_service.ts";
import { CLUSTER_CALLS } from "./cluster_service.ts";
import { ELECTION_CALLS } from "./election_service.ts";
import { HEALTH_CALLS } from "./health_service.ts";
import { KEY_VALUE_CALLS } from "./key_value_service.ts";
import { LEASE_CALLS } from "./lease_service.ts";
import { LOCK_CALLS } from "./lock_service.ts";
import { MAINTENANCE_CALLS } from "./maintenance_service.ts";
import { RANGE_STREAM_CALLS } from "./range_stream.ts";
import { WATCH_CALLS } from "./watch_service.ts";

const services: readonly EtcdCalls[] = [
  AUTH_CALLS,
  CLUSTER_CALLS,
  ELECTION_CALLS,
  HEALTH_CALLS,
  KEY_VALUE_CALLS,
  LEASE_CALLS,
  LOCK_CALLS,
  MAINTENANCE_CALLS,
  RANGE_STREAM_CALLS,
  WATCH_CALLS,
];

export const etcdCalls: EtcdCalls = {
  unary: Object.assign({}, ...services.map(({ unary }) => unary)),
  streams: Object.assign({}, ...services.map(({ streams }) => streams)),
};
