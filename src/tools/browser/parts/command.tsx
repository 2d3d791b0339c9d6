/**
 * Displays a command line with a copy button.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

interface CommandProps {
  readonly text: string;
  /** The full text to copy if the displayed text is shortened. Default: `text`. */
  readonly clipboardText?: string;
}

export function Command({ text, clipboardText = text }: CommandProps): JSX.Element {
  return (
    <div class="command">
      <code>{text}</code>
      <CopyButton text={clipboardText} label={`Copy: ${text}`} />
    </div>
  );
}

export function CopyButton(
  { text, label }: { readonly text: string; readonly label: string },
): JSX.Element {
  const [isCopied, setCopied] = useState(false);
  useEffect(() => {
    if (!isCopied) return;
    const timer = setTimeout(() => setCopied(false), 2000);
    return () => clearTimeout(timer);
  }, [isCopied]);
  const copy = async () => setCopied(await copyText(text));
  return (
    <button type="button" class="quiet" aria-label={label} onClick={copy}>
      {isCopied ? "Copied" : "Copy"}
    </button>
  );
}

/** Returns false if the browser does not allow copying. */
export async function copyText(text: string): Promise<boolean> {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // The Clipboard API is unavailable over plain HTTP, and may be blocked in an iframe.
    return copyViaTextArea(text);
  }
}

function copyViaTextArea(text: string): boolean {
  const focused = document.activeElement;
  const area = document.createElement("textarea");
  area.value = text;
  // Without a fixed position, some browsers scroll to the end of the page.
  Object.assign(area.style, { position: "fixed", top: "0" });
  document.body.append(area);
  area.select();
  const isCopied = document.execCommand("copy");
  area.remove();
  if (focused instanceof HTMLElement) focused.focus();
  return isCopied;
}
