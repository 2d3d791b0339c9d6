/**
 * Connects a `LearnSession` to the browser. It opens the session that the URL specifies, advances
 * it on animation frames, and stores which lessons are solved.
 *
 * @module
 */
import { useEffect, useRef, useState } from "preact/hooks";
import { usePlaying } from "../parts/use_playing.ts";
import { lessons } from "./lessons.ts";
import { loadSolvedLessons, saveSolvedLessons } from "./progress.ts";
import { LearnSession } from "./learn_session.ts";
import { Tape, tapeFromText } from "./tape.ts";

export interface OpenSession {
  readonly session: LearnSession;
  readonly solved: ReadonlySet<string>;
  readonly speed: number;
  readonly setSpeed: (speed: number) => void;
  readonly linkError: string | null;
  /** Applies a change to the session and redraws the page. */
  readonly updateSession: (what: (session: LearnSession) => void) => void;
  readonly restart: () => void;
  /** Stores the recording and the current time in the page's URL, and returns that URL. */
  readonly share: () => string;
}

/**
 * The URL fragment is a lesson id, optionally followed by `/` and the output of `Tape.toText`. If
 * that recording is invalid, the lesson starts from the beginning with an error.
 */
function sessionFromFragment(
  fragment: string,
): { session: LearnSession; linkError: string | null } {
  const [wanted, world = ""] = fragment.replace(/^#/, "").split("/");
  const lesson = lessons.find(({ id }) => id === wanted) ?? lessons[0]!;
  const fresh = () => new LearnSession(lesson, new Tape(lesson.scenario));
  if (world === "") return { session: fresh(), linkError: null };
  try {
    return { session: new LearnSession(lesson, tapeFromText(world)), linkError: null };
  } catch (error) {
    return { session: fresh(), linkError: error instanceof Error ? error.message : String(error) };
  }
}

export function useSession(): OpenSession {
  const [opened, setOpened] = useState(() => sessionFromFragment(location.hash));
  const [speed, setSpeed] = useState(0.5);
  const [, setDrawn] = useState(0);
  const redraw = () => setDrawn((drawn) => drawn + 1);
  const solved = useRef(loadSolvedLessons());
  const { session, linkError } = opened;
  const { id } = session.lesson;
  if (session.isSolved && !solved.current.has(id)) {
    solved.current = new Set([...solved.current, id]);
    saveSolvedLessons(solved.current);
  }
  useEffect(() => {
    const open = () => setOpened(sessionFromFragment(location.hash));
    addEventListener("hashchange", open);
    return () => removeEventListener("hashchange", open);
  }, []);
  usePlaying(session.isPlaying, (elapsedMs) => {
    if (session.isPlaying) session.advance(speed * elapsedMs);
    redraw();
  });
  return {
    session,
    solved: solved.current,
    speed,
    setSpeed,
    linkError,
    updateSession(what) {
      what(session);
      redraw();
    },
    restart() {
      history.replaceState(null, "", `#${id}`);
      setOpened(sessionFromFragment(id));
    },
    share() {
      history.replaceState(null, "", `#${id}/${session.tape.toText()}`);
      return location.href;
    },
  };
}
