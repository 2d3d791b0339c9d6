/**
 * A button that copies a link to the moment currently shown on the page. It warns the user if the
 * link works only on this host.
 *
 * @module
 */
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Command, copyText } from "./command.tsx";
import { isLocalUrl } from "./local_url.ts";

/** Limits only the display. The whole URL fragment is copied. */
const SHOWN_CHARACTERS_MAX = 20;

interface SharedLink {
  readonly link: URL;
  readonly isCopied: boolean;
}

interface ShareButtonProps {
  /** Stores the current moment in the page's URL and returns that URL. */
  readonly share: () => string;
  /** The CLI command that saves the page to a file. */
  readonly command: string;
}

export function ShareButton({ share, command }: ShareButtonProps): JSX.Element {
  const [shared, setShared] = useState<SharedLink | null>(null);
  const result = useRef<HTMLDivElement>(null);
  // The result would be off screen if the button is at the bottom of the window.
  useLayoutEffect(() => {
    result.current!.firstElementChild?.scrollIntoView({ block: "nearest" });
  }, [shared]);
  const copy = async () => {
    const link = share();
    setShared({ link: new URL(link), isCopied: await copyText(link) });
  };
  return (
    <>
      <button type="button" onClick={copy}>Copy link to this moment</button>
      <div class="shared" role="status" ref={result}>
        {shared !== null && <ShareResult {...shared} command={command} />}
      </div>
    </>
  );
}

function ShareResult(
  { link, isCopied, command }: SharedLink & { readonly command: string },
): JSX.Element {
  const done = isCopied ? "Copied" : "Copy the link from the browser's address bar";
  if (!isLocalUrl(link)) return <p>{done}. The link opens the page at this moment.</p>;
  const { hash, protocol } = link;
  const shown = hash.length > SHOWN_CHARACTERS_MAX
    ? `${hash.slice(0, SHOWN_CHARACTERS_MAX)}…`
    : hash;
  const file = protocol === "file:" ? "this file" : (
    <>
      the file that <code>{command}</code> writes
    </>
  );
  return (
    <>
      <p>
        {done}. <b>The link works only on this machine.</b>
      </p>
      <p>
        To publish the page, put {file}{" "}
        on any web server. Links copied from there work for other people too. To open this moment,
        append this to the URL of any copy:
      </p>
      <Command text={shown} clipboardText={hash} />
    </>
  );
}
