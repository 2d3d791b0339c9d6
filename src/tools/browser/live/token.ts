/**
 * The token of `--http-token`, behind the # of the address: browsers send that part to nobody.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";

/** The token, and what takes another one. */
export function useToken(): [string, (token: string) => void] {
  const [token, setToken] = useState(readToken);
  useEffect(() => {
    const update = () => setToken(readToken());
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  const keep = (token: string) => {
    // The page has it again when it is loaded anew.
    history.replaceState(null, "", `#${new URLSearchParams({ token })}`);
    setToken(token);
  };
  return [token, keep];
}

function readToken(): string {
  return new URLSearchParams(location.hash.slice(1)).get("token") ?? "";
}
