/**
 * Stores the `--http-token` token in the URL fragment, because browsers never send the fragment to
 * a server.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";

export function useToken(): [string, (token: string) => void] {
  const [token, setToken] = useState(readToken);
  useEffect(() => {
    const update = () => setToken(readToken());
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  const keep = (token: string) => {
    // Store the token in the URL so that it survives a page reload.
    history.replaceState(null, "", `#${new URLSearchParams({ token })}`);
    setToken(token);
  };
  return [token, keep];
}

function readToken(): string {
  return new URLSearchParams(location.hash.slice(1)).get("token") ?? "";
}
