/**
 * The session that the address asks for, and what only a browser has for it: frames, the address
 * itself, and a memory for what was solved.
 *
 * @module
 */
import { useEffect, useRef, useState } from "preact/hooks";
import { usePlaying } from "../parts/use_playing.ts";
import { lessons } from "./lessons.ts";
import { parseFragment, toFragment } from "./link.ts";
import { loadSolved, saveSolved } from "./progress.ts";
import { LearnSession } from "./learn_session.ts";
import { openTape, tapeFromText } from "./tape.ts";

/** What the parts of the page are given. */
export interface OpenSession {
  readonly session: LearnSession;
  /** The lessons that were solved in this browser. */
  readonly solved: ReadonlySet<string>;
  readonly speed: number;
  readonly setSpeed: (speed: number) => void;
  /** Why a shared moment could not be opened; null where that was no trouble. */
  readonly complaint: string | null;
  /** Does something with the session, and draws what came of it. */
  readonly change: (what: (session: LearnSession) => void) => void;
  /** Begins the lesson anew. */
  readonly restart: () => void;
  /** Puts this moment into the address of the page, and tells that address. */
  readonly share: () => string;
}

/** A session for an address, or one from the beginning with the reason why. */
function sessionFor(fragment: string): { session: LearnSession; complaint: string | null } {
  const { lesson: wanted, world } = parseFragment(fragment);
  const lesson = lessons.find(({ id }) => id === wanted) ?? lessons[0]!;
  const anew = () => new LearnSession(lesson, openTape(lesson.scenario));
  if (world === "") return { session: anew(), complaint: null };
  try {
    return { session: new LearnSession(lesson, tapeFromText(world)), complaint: null };
  } catch (error) {
    return { session: anew(), complaint: error instanceof Error ? error.message : String(error) };
  }
}

export function useSession(): OpenSession {
  const [opened, setOpened] = useState(() => sessionFor(location.hash));
  const [speed, setSpeed] = useState(0.5);
  const [, setDrawn] = useState(0);
  const redraw = () => setDrawn((drawn) => drawn + 1);
  const solved = useRef(loadSolved());
  const { session, complaint } = opened;
  const { id } = session.lesson;
  if (session.isSolved && !solved.current.has(id)) {
    solved.current = new Set([...solved.current, id]);
    saveSolved(solved.current);
  }
  useEffect(() => {
    const open = () => setOpened(sessionFor(location.hash));
    addEventListener("hashchange", open);
    return () => removeEventListener("hashchange", open);
  }, []);
  usePlaying(session.isPlaying, (elapsedMs) => {
    if (session.isPlaying) session.pass(speed * elapsedMs);
    redraw();
  });
  return {
    session,
    solved: solved.current,
    speed,
    setSpeed,
    complaint,
    change(what) {
      what(session);
      redraw();
    },
    restart() {
      history.replaceState(null, "", `#${id}`);
      setOpened(sessionFor(id));
    },
    share() {
      const fragment = toFragment({ lesson: id, world: session.tape.toText() });
      history.replaceState(null, "", `#${fragment}`);
      return location.href;
    },
  };
}
