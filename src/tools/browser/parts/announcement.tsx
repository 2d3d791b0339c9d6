/**
 * An ARIA live region for screen readers. If the text changes quickly, only the latest text is
 * announced.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

const PAUSE_MS = 4000;

export function Announcement({ text }: { readonly text: string }): JSX.Element {
  const [told, setTold] = useState({ text, atMs: -Infinity });
  useEffect(() => {
    if (text === told.text) return;
    const waitMs = Math.max(0, told.atMs + PAUSE_MS - performance.now());
    const timer = setTimeout(() => setTold({ text, atMs: performance.now() }), waitMs);
    return () => clearTimeout(timer);
  }, [text, told]);
  return <div class="unseen" role="status">{told.text}</div>;
}
