/**
 * Holds the `--http-token` token. A link can pass it as `#token=TOKEN`. The page then moves it to
 * the tab's session storage, so that screenshots and copied links do not reveal it.
 *
 * @module
 */
import { useLayoutEffect, useState } from "preact/hooks";

/** Returns the token, or "" if there is none, and its setter. */
export function useToken(): [string, (token: string) => void] {
  const [token, setToken] = useState(() => takeFromUrl() ?? loadToken());
  useLayoutEffect(() => saveToken(token), [token]);
  useLayoutEffect(() => {
    const update = () => {
      const linked = takeFromUrl();
      if (linked !== null) setToken(linked);
    };
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  return [token, setToken];
}

function takeFromUrl(): string | null {
  // Users paste the token into the link, so its plus signs are not encoded spaces.
  const token = new URLSearchParams(location.hash.slice(1).replaceAll("+", "%2B")).get("token");
  if (token === null) return null;
  const fields = new URLSearchParams(location.hash.slice(1));
  fields.delete("token");
  history.replaceState(null, "", `#${fields}`);
  return token;
}

/** Includes the path, because a proxy can serve several clusters on one origin. */
function storageKey(): string {
  return `raft-token ${location.pathname}`;
}

function loadToken(): string {
  try {
    return sessionStorage.getItem(storageKey()) ?? "";
  } catch {
    return "";
  }
}

function saveToken(token: string): void {
  try {
    sessionStorage.setItem(storageKey(), token);
  } catch {
    // If the browser blocks storage, the token lasts until the next reload.
  }
}
