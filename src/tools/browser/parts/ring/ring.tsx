/**
 * Draws the nodes of a cluster in a ring, with their roles, their election timers and the messages
 * between them.
 *
 * @module
 */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { Connections, PartitionSides } from "./connections.tsx";
import { MessageLegend } from "./message_mark.tsx";
import { MovingLayer } from "./moving_layer.tsx";
import { NodeDisc } from "./node_disc.tsx";
import { Ballots } from "./ballots.tsx";
import type { DrawnNode, Picture } from "../picture.ts";
import { layOutRing, radiusOf } from "./ring_layout.ts";
import { useWidth } from "../use_width.ts";
import "./ring.css";

export interface RingProps {
  readonly picture: Picture;
  readonly selected: number | null;
  readonly onSelect: (id: number) => void;
  /** The current time on the picture's clock. If set, messages and timers are animated. */
  readonly now?: () => number;
}

/** Above the maximum width, the drawing is scaled up. Below the minimum, it is not drawn. */
const [EXTENT_MIN_PX, EXTENT_MAX_PX] = [100, 640];

export function Ring({ picture, selected, onSelect, now }: RingProps): JSX.Element {
  const [frame, width] = useWidth<HTMLDivElement>();
  const { nodes } = picture;
  const layout = useMemo(
    () => layOutRing(nodes, Math.max(EXTENT_MIN_PX, Math.min(width, EXTENT_MAX_PX))),
    [width, JSON.stringify(nodes.map(nodeLayoutKey))],
  );
  const tabStop = nodes.some(({ id }) => id === selected) ? selected : nodes[0]?.id;
  return (
    <div class="ring">
      <div class="drawing" ref={frame}>
        {width >= EXTENT_MIN_PX && (
          <>
            <svg
              viewBox={`0 0 ${layout.width} ${layout.height}`}
              role="group"
              aria-label="Nodes"
              onClick={({ target }) => selectTargetNode(target, onSelect)}
              onKeyDown={(event) => handleNodeKey(event, onSelect)}
            >
              <PartitionSides layout={layout} />
              <Connections nodes={nodes} layout={layout} />
              {nodes.map((node) => (
                <NodeDisc
                  key={node.id}
                  node={node}
                  nodes={nodes}
                  center={layout.centers.get(node.id)!}
                  radius={radiusOf(node, layout)}
                  isSelected={node.id === selected}
                  isTabStop={node.id === tabStop}
                />
              ))}
              <Ballots nodes={nodes} layout={layout} />
            </svg>
            <MovingLayer picture={picture} layout={layout} scale={width / layout.width} now={now} />
          </>
        )}
      </div>
      <MessageLegend />
    </div>
  );
}

/** Returns the properties of a node that affect the layout. */
function nodeLayoutKey({ id, role, isVoter, reaches }: DrawnNode): unknown {
  return [id, isVoter, role === "unreachable" || reaches];
}

function nodeAt(target: EventTarget | null): SVGGElement | null {
  return (target as Element).closest<SVGGElement>("[data-node]");
}

function selectTargetNode(target: EventTarget | null, onSelect: RingProps["onSelect"]): void {
  const node = nodeAt(target);
  if (node !== null) onSelect(Number(node.dataset.node));
}

const steps: Readonly<Record<string, number>> = {
  ArrowRight: 1,
  ArrowDown: 1,
  ArrowLeft: -1,
  ArrowUp: -1,
};

function handleNodeKey(event: KeyboardEvent, onSelect: RingProps["onSelect"]): void {
  const [step, node] = [steps[event.key], nodeAt(event.target)];
  if (node === null || event.altKey || event.ctrlKey || event.metaKey) return;
  if (step !== undefined) {
    const stops = [...node.parentElement!.querySelectorAll<SVGGElement>("[data-node]")];
    stops.at((stops.indexOf(node) + step) % stops.length)!.focus();
  } else if (event.key === "Enter" || event.key === " ") selectTargetNode(node, onSelect);
  else return;
  event.preventDefault();
}
