/**
 * The charts of the last hour's throughput and latency, which the page's server records.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import type { LiveLoad } from "../../../../wire/pages/live_view.ts";
import { Panel } from "../../parts/panel.tsx";
import { LoadCharts } from "./numbers.tsx";
import { untilVisible } from "../feed.ts";
import { fetchFromNode } from "../fetch_from_node.ts";

const POLL_MS = 5_000;
const SPAN = { minMs: 60_000, maxMs: 3_600_000 };

export function LastHour(): JSX.Element {
  const load = useLoadHistory();
  // The page renders several times per second, but these charts change only with a new sample.
  return useMemo(() => {
    const samples = load?.samples.map((sample) => ({ ...sample, atMs: -sample.ageMs })) ?? [];
    return (
      <Panel title="The last hour" class="hour">
        <div class="charts">
          <LoadCharts
            titles={["Write throughput", "Write latency"]}
            samples={samples}
            span={SPAN}
          />
        </div>
      </Panel>
    );
  }, [load]);
}

function useLoadHistory(): LiveLoad | null {
  const [load, setLoad] = useState<LiveLoad | null>(null);
  useEffect(() => {
    const end = new AbortController();
    void (async () => {
      while (!end.signal.aborted) {
        const signal = AbortSignal.any([end.signal, AbortSignal.timeout(POLL_MS)]);
        try {
          const response = await fetchFromNode("live/load", { token: "", signal });
          if (response.ok) setLoad(await response.json());
        } catch {
          // The headline reports an unreachable server, and the charts keep their last data.
        }
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
        await untilVisible();
      }
    })();
    return () => end.abort();
  }, []);
  return load;
}
