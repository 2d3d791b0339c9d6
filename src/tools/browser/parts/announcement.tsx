/**
 * An ARIA live region for screen readers. If the text changes quickly, only the latest text is
 * announced.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

const THROTTLE_MS = 4000;

export function Announcement({ text }: { readonly text: string }): JSX.Element {
  const [last, setLast] = useState({ text, atMs: -Infinity });
  useEffect(() => {
    if (text === last.text) return;
    const waitMs = Math.max(0, last.atMs + THROTTLE_MS - performance.now());
    const timer = setTimeout(() => setLast({ text, atMs: performance.now() }), waitMs);
    return () => clearTimeout(timer);
  }, [text, last]);
  return <div class="unseen" role="status">{last.text}</div>;
}
