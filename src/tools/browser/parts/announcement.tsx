/**
 * An announcement that tells a screen reader what changes on its own: politely, and the newest only
 * where much changes.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

/** What comes while somebody listens waits so long. */
const PAUSE_MS = 4000;

/** It is not drawn: the page shows the same in its own way. */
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
