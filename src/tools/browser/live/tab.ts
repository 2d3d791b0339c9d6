/**
 * Shows the cluster's health in the title and icon of the browser tab.
 *
 * @module
 */
import { useEffect } from "preact/hooks";
import type { SituationTone } from "./situation.ts";

/** Icon colours that are visible in both light and dark browser themes. */
const colors: Readonly<Record<SituationTone, string>> = {
  well: "#1a9a6c",
  warning: "#d98a1f",
  waiting: "#d98a1f",
  alarm: "#d93a30",
};

/** Sets the title of the browser tab, and colours its icon by `tone`. */
export function useTabStatus(title: string, tone: SituationTone): void {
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
