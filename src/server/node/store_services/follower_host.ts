/**
 * Gives a store what it needs from its node to serve reads on a follower. The SQL store uses this.
 *
 * @module
 */
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import { READ_POINT } from "../../../core/driver/requests/reads.ts";
import type { QuerySink } from "../../../core/driver/requests/requests.ts";
import type { FollowerHost, LeaderHost } from "../../../core/state_machine/leader_service.ts";

export function createFollowerHost(
  host: LeaderHost,
  driver: DriverLoop,
  { isClosed, electionTimeoutMs }: { isClosed: () => boolean; electionTimeoutMs: number },
): FollowerHost {
  return {
    ...host,
    // The state is incomplete while a snapshot is being restored. `refusalError` is set if the
    // state is known to be wrong.
    mayServe: () =>
      !isClosed() && !driver.isLeader && !driver.isRestoring && driver.reads.refusalError === null,
    // `leaderId` alone is not enough: a learner starts no election, so it keeps the id of a dead
    // leader. The last contact must therefore be recent too.
    hasLeader: () =>
      driver.consensus.leaderId !== null && driver.leaderContact.ageMs < electionTimeoutMs,
    confirmRead: (freshness, done) => {
      const sink: QuerySink = {
        queryAnswered: () => done(null),
        queryFailed: (_, error) => done(error),
      };
      const arrivedAtMs = host.clock.nowMs();
      // `READ_POINT` runs no query. It only waits until the state is as recent as `freshness`
      // requires.
      driver.query({ query: READ_POINT, sink, correlationId: 0, arrivedAtMs }, freshness);
    },
  };
}
