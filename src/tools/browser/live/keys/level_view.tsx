/**
 * Lists the keys and prefixes directly below a prefix, one page at a time.
 *
 * @module
 */
import type { JSX } from "preact";
import type { LiveLevel } from "../../../../wire/pages/live_keys.ts";
import { linkTo } from "../route.ts";
import { DocumentLoader, type KeysProps } from "./loaded.tsx";
import { Breadcrumbs, Name } from "./navigation.tsx";

const FOLDER = "M1 3h5l2 2h7v8H1Z";
const FILE = "M3.5 1.5h6l3 3v10h-9Z";

export function LevelView(props: KeysProps): JSX.Element {
  const { view, prefix, after } = props.route;
  const emptyText = after !== ""
    ? "There are no more keys."
    : prefix === ""
    ? "The store is empty."
    : "No key matches.";
  const render = ({ trail, entries, more }: LiveLevel) => (
    <section class="panel" aria-label="Keys">
      <Breadcrumbs trail={trail} />
      {entries.length === 0 ? <p class="none">{emptyText}</p> : (
        <ul class="level">
          {entries.map(({ id, label, isPrefix }) => (
            <li key={id} class={isPrefix ? "prefix" : "key"}>
              <svg viewBox="0 0 16 16" role="img" aria-label={isPrefix ? "Prefix" : "Key"}>
                <path d={isPrefix ? FOLDER : FILE} />
              </svg>
              <Name
                text={label}
                href={linkTo({ view, [isPrefix ? "prefix" : "key"]: id })}
              />
            </li>
          ))}
        </ul>
      )}
      <p class="row pages">
        {after !== "" && <a href={linkTo({ view, prefix })}>First page</a>}
        {more && (
          <a href={linkTo({ view, prefix, after: entries.at(-1)!.id })} data-focus="next">
            Next page
          </a>
        )}
      </p>
    </section>
  );
  return <DocumentLoader {...props} path="live/keys" fields={{ prefix, after }} render={render} />;
}
