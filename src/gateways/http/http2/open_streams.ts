/**
 * The open streams of a connection by their ids. A client gives them odd ones, ascending, and
 * nearly always each: so they lie in a window, as the requests of this project's own client do.
 *
 * @module
 */
import { RequestWindow } from "../../../collections/request_window.ts";

export class OpenStreams<Stream extends { readonly id: number }> {
  readonly #window = new RequestWindow<Stream>();

  /** How many there are. */
  get size(): number {
    return this.#window.size;
  }

  /** The stream with an id; null where there is none. */
  get(id: number): Stream | null {
    return id % 2 === 0 ? null : this.#window.get((id + 1) / 2);
  }

  /** Takes one in, whose id is odd and greater than those of all before. */
  add(stream: Stream): void {
    this.#window.skipTo((stream.id + 1) / 2);
    this.#window.add(stream);
  }

  /** Forgets one. */
  delete({ id }: Stream): void {
    this.#window.take((id + 1) / 2);
  }

  /** All that are open now, in the order in which they began. */
  values(): Stream[] {
    return this.#window.requestIds().map((number) => this.#window.get(number)!);
  }
}
