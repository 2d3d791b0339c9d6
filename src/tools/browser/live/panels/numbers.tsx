/**
 * The performance panel, with charts of throughput, commit latency and follower lag.
 *
 * @module
 */
import type { JSX } from "preact";
import { Panel } from "../../parts/panel.tsx";
import { Chart, type ChartProps } from "./chart.tsx";
import { formatCount, latencyText, rateText, type Sample, WINDOW_MS } from "../sampler.ts";

const SPAN = { minMs: 15_000, maxMs: WINDOW_MS };

interface NumbersProps {
  readonly samples: readonly Sample[];
  readonly selected: number | null;
  readonly command: string;
}

export function Numbers({ samples, selected, command }: NumbersProps): JSX.Element {
  const followers = [...(samples.at(-1)?.lags.keys() ?? [])];
  return (
    <Panel title="Performance" command={command} class="numbers">
      <div class="charts">
        <LoadCharts titles={["Committed", "Commit latency"]} samples={samples} span={SPAN} />
        {followers.length > 0 && (
          <Chart
            title="Follower lag"
            samples={samples}
            span={SPAN}
            scaleMin={10}
            lines={followers.map((id) => ({
              name: String(id),
              isHighlighted: id === selected,
              valueOf: ({ lags }: Sample) => lags.get(id) ?? null,
            }))}
            caption={lagText}
            format={formatCount}
          />
        )}
      </div>
    </Panel>
  );
}

interface LoadChartsProps extends Pick<ChartProps<Omit<Sample, "lags">>, "samples" | "span"> {
  readonly titles: readonly [throughput: string, latency: string];
}

export function LoadCharts({ titles, samples, span }: LoadChartsProps): JSX.Element {
  return (
    <>
      <Chart
        title={titles[0]}
        samples={samples}
        span={span}
        scaleMin={10}
        lines={[{
          name: "entries",
          isHighlighted: true,
          valueOf: ({ entriesPerSecond }) => entriesPerSecond,
        }]}
        caption={(sample) => rateText(sample?.entriesPerSecond)}
        format={formatCount}
      />
      <Chart
        title={titles[1]}
        samples={samples}
        span={span}
        scaleMin={1}
        lines={[{ name: "time", isHighlighted: true, valueOf: ({ commitMs }) => commitMs }]}
        caption={(sample) => latencyText(sample?.commitMs)}
        format={(value) => `${value} ms`}
      />
    </>
  );
}

function lagText(sample: Sample | undefined): string {
  const lags = [...sample?.lags ?? []].filter(([, lag]) => lag !== null);
  if (lags.length === 0) return "–";
  const [id, lag] = lags.reduce((worst, one) => one[1]! > worst[1]! ? one : worst);
  return lag === 0 ? "none" : `node ${id}: ${formatCount(lag)}`;
}
