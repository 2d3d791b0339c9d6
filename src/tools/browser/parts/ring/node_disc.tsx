/**
 * Draws one node of the ring. Its role is shown by shape, label and colour.
 *
 * @module
 */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { type DrawnNode, hasCurrentVote } from "../picture.ts";
import type { Point } from "./ring_layout.ts";
import { nodeSentence, nodeStatusLine, roleLabel } from "../sentences.ts";
import { termClass } from "../term_class.ts";

interface NodeDiscProps {
  readonly node: DrawnNode;
  /** Used to count the votes for this node. */
  readonly nodes: readonly DrawnNode[];
  readonly center: Point;
  readonly radius: number;
  readonly isSelected: boolean;
  readonly isTabStop: boolean;
}

/** Nodes below this radius use relatively larger text, so that it stays readable. */
const RADIUS_SMALL_PX = 40;
/** The maximum width of the node's last text line, in SVG units. */
const LINE_WIDTH_MAX = 70;
/** The approximate width of a character, as a fraction of the font size. */
const LETTER_WIDTH = 0.56;

export function NodeDisc(
  { node, nodes, center: { x, y }, radius, isSelected, isTabStop }: NodeDiscProps,
): JSX.Element {
  const { id, role, term, witnessState } = node;
  const votes = nodes.filter(({ isVoter }) => isVoter).map((voter) => hasCurrentVote(node, voter));
  const sentence = nodeSentence(node);
  const isSmall = radius < RADIUS_SMALL_PX;
  return useMemo(() => {
    const last = nodeStatusLine(node);
    const sizeMax = witnessState !== undefined ? 18 : isSmall ? 14.5 : 13;
    const size = Math.min(sizeMax, LINE_WIDTH_MAX / LETTER_WIDTH / last.length);
    const length = last.length * size * LETTER_WIDTH + 10;
    return (
      <g
        class={`node ${role} ${isSmall ? "small" : ""}${witnessState ? " witness" : ""}`}
        data-node={id}
        role="button"
        tabindex={isTabStop ? 0 : -1}
        aria-pressed={isSelected}
        aria-label={sentence}
        style={{ transform: `translate(${x}px, ${y}px)` }}
      >
        <g style={{ transform: `scale(${radius / 50})` }}>
          <circle class="mark" r="64" />
          <circle class="track" r="56.5" />
          {bodies[witnessState !== undefined && role === "learner" ? "follower" : role]}
          <text class="id" y="-14" font-size={Math.min(26, 110 / `${id}`.length)}>{id}</text>{" "}
          <text class="role" y="6">{roleLabel(node)}</text>
          {last.startsWith("term") && (
            <rect
              class={`term ${termClass(term)}`}
              x={-length / 2}
              y="13"
              width={length}
              height="20"
              rx="10"
            />
          )} <text class="last" y="27.5" font-size={size}>{last}</text>
          {role === "candidate" && <Votes votes={votes} />}
        </g>
      </g>
    );
  }, [sentence, x, y, radius, isSelected, isTabStop, votes.join()]);
}

/** Draws one mark per voter, filled if the voter voted for this candidate. */
function Votes({ votes }: { readonly votes: readonly boolean[] }): JSX.Element {
  const step = Math.min(17, 110 / votes.length);
  const sorted = [...votes].sort((a, b) => Number(b) - Number(a));
  return (
    <g class="votes">
      {sorted.map((isGiven, i) => (
        <path
          key={i}
          class={isGiven ? "given" : ""}
          d="M0-6.5 6.5 0 0 6.5-6.5 0Z"
          transform={`rotate(${step * (i - (votes.length - 1) / 2)}) translate(0 -70)`}
        />
      ))}
    </g>
  );
}

/** The node's shape for each role, centred on the origin with a radius of 50. */
const bodies: Readonly<Record<DrawnNode["role"], JSX.Element>> = {
  leader: (
    <>
      <circle class="halo" r="57" />
      <path class="crown" d="M-19-50-23-71-10-62 0-76 10-62 23-71 19-50Z" />
      <circle class="body" r="50" />
    </>
  ),
  candidate: <path class="body" d="M-24-42h48L49 0 24 42h-48L-49 0Z" />,
  follower: <circle class="body" r="50" />,
  learner: <rect class="body" x="-40" y="-40" width="80" height="80" rx="14" />,
  unreachable: <circle class="body" r="50" />,
};
