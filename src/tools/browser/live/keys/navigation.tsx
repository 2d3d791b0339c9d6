/**
 * The links and the form with which the user moves between prefixes.
 *
 * @module
 */
import type { JSX } from "preact";
import { useContext } from "preact/hooks";
import type { KeyLink } from "../../../../wire/pages/live_keys.ts";
import { PageContext } from "../page_context.ts";
import { useRemembered } from "../remembered.ts";
import { linkTo, type Route } from "../route.ts";

/** Shows text from the store. `bdi` stops right-to-left text from reordering its neighbours. */
export function Name(
  { text, href }: { readonly text: string; readonly href?: string },
): JSX.Element {
  const name = <bdi class="name" dir="ltr">{text}</bdi>;
  return href === undefined ? name : <a href={href}>{name}</a>;
}

export function Breadcrumbs({ trail }: { readonly trail: readonly KeyLink[] }): JSX.Element {
  return (
    <nav class="trail" aria-label="Prefix">
      <a href={linkTo({ view: "keys" })}>All keys</a>
      {trail.map(({ id, label }) => (
        <Name key={id} text={label} href={linkTo({ view: "keys", prefix: id })} />
      ))}
    </nav>
  );
}

export function PrefixForm({ route }: { readonly route: Route }): JSX.Element {
  const { refresh } = useContext(PageContext);
  const [draft, setDraft] = useRemembered<string | null>(`prefix ${linkTo(route)}`, null);
  const prefix = draft ?? route.prefix;
  const submit = (event: Event) => {
    event.preventDefault();
    setDraft(null);
    const target = linkTo({ view: route.view, prefix });
    if (target === linkTo(route)) refresh();
    else location.hash = target;
  };
  return (
    <form class="row" role="search" onSubmit={submit}>
      <input
        type="search"
        data-focus="prefix"
        aria-label="Starts with"
        placeholder="Starts with"
        autocapitalize="off"
        autocomplete="off"
        spellcheck={false}
        value={prefix}
        onInput={({ currentTarget }) => setDraft(currentTarget.value)}
      />
      <button type="submit" class="main" data-focus="find">Find</button>
    </form>
  );
}
