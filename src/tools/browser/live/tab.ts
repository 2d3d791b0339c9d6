/**
 * The tab of the page, which says how the cluster is while another one is in front.
 *
 * @module
 */
import { useEffect } from "preact/hooks";
import type { Tone } from "./situation.ts";

/** Seen on light and on dark tabs. */
const colors: Readonly<Record<Tone, string>> = {
  well: "#1a9a6c",
  warning: "#d98a1f",
  waiting: "#d98a1f",
  alarm: "#d93a30",
};

/** Names the tab, and gives it a dot in the colour of the state. */
export function useTab(title: string, tone: Tone): void {
  useEffect(() => {
    document.title = `${title} · Raft`;
  }, [title]);
  useEffect(() => {
    const dot = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16">` +
      `<circle cx="8" cy="8" r="7" fill="${colors[tone]}"/></svg>`;
    const icon = document.querySelector<HTMLLinkElement>("link[rel=icon]")!;
    icon.href = `data:image/svg+xml,${encodeURIComponent(dot)}`;
  }, [tone]);
}
