/**
 * The charts of the last hour's throughput and latency, which the page's server records.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import type { LiveLoad } from "../../../../wire/pages/live_view.ts";
import { Panel } from "../../parts/panel.tsx";
import { Chart } from "./chart.tsx";
import { untilVisible } from "../feed.ts";
import { formatCount, latencyText, rateText } from "../sampler.ts";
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
          <Chart
            title="Write throughput"
            samples={samples}
            span={SPAN}
            scaleMin={10}
            lines={[{
              name: "entries",
              isHighlighted: true,
              valueOf: (one) => one.entriesPerSecond,
            }]}
            caption={(sample) => rateText(sample?.entriesPerSecond)}
            format={formatCount}
          />
          <Chart
            title="Write latency"
            samples={samples}
            span={SPAN}
            scaleMin={1}
            lines={[{ name: "time", isHighlighted: true, valueOf: ({ commitMs }) => commitMs }]}
            caption={(sample) => latencyText(sample?.commitMs)}
            format={(value) => `${value} ms`}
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
