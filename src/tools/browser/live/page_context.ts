/**
 * The state that all panels of the live page share.
 *
 * @module
 */
import { type Context, createContext } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import type { LiveView, PageCommand } from "../../../wire/pages/live_view.ts";

export interface SharedState {
  readonly command: PageCommand | undefined;
  /** Increases each time that the cluster becomes readable, or gets another leader. */
  readonly recoveries: number;
  /** Increases with each call of `refresh`. */
  readonly refreshes: number;
  /** Makes all panels read their data again, so that they agree with each other. */
  readonly refresh: () => void;
}

export const PageContext: Context<SharedState> = createContext<SharedState>({
  command: undefined,
  recoveries: 0,
  refreshes: 0,
  refresh: () => {},
});

/** Returns the value for `PageContext`. `view` is the last response of the page's server. */
export function useSharedState(view: LiveView, isUnreachable: boolean): SharedState {
  const { command, health } = view;
  const [refreshes, setRefreshes] = useState(0);
  const hasQuorum = health.status === "healthy" || health.status === "degraded";
  const leaderId = isUnreachable || !hasQuorum ? null : view.leaderId;
  const seen = useRef({ leaderId, recoveries: 0 }).current;
  if (leaderId !== null && leaderId !== seen.leaderId) seen.recoveries += 1;
  seen.leaderId = leaderId;
  const { recoveries } = seen;
  return useMemo(
    () => ({ command, recoveries, refreshes, refresh: () => setRefreshes((count) => count + 1) }),
    [command, recoveries, refreshes],
  );
}
