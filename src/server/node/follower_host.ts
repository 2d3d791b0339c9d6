/**
 * The node's side of a store's `FollowerService`.
 *
 * @module
 */
import { AGENDA_FORMAT } from "../../base/types.ts";
import type { DriverLoop } from "../../core/driver/driver_loop.ts";
import { READ_POINT } from "../../core/driver/requests/reads.ts";
import type { QuerySink } from "../../core/driver/requests/requests.ts";
import type { FollowerHost, LeaderHost } from "../../core/state_machine/leader_service.ts";

export function createFollowerHost(
  host: LeaderHost,
  driver: DriverLoop,
  { isClosed, electionTimeoutMs }: { isClosed: () => boolean; electionTimeoutMs: number },
): FollowerHost {
  return {
    ...host,
    mayServe: () =>
      !isClosed() && !driver.isLeader && !driver.isRestoring && driver.reads.refusalError === null,
    // A learner starts no election, so it keeps the id of a dead leader.
    hasLeader: () =>
      driver.consensus.leaderId !== null && driver.leaderContact.ageMs < electionTimeoutMs,
    leaderAcceptsBatons: () => driver.consensus.configuration.format >= AGENDA_FORMAT,
    confirmRead: (freshness, done) => {
      const sink: QuerySink = {
        queryAnswered: () => done(null),
        queryFailed: (_, error) => done(error),
      };
      const arrivedAtMs = host.clock.nowMs();
      driver.query({ query: READ_POINT, sink, correlationId: 0, arrivedAtMs }, freshness);
    },
  };
}
