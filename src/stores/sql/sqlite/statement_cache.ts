/**
 * The prepared statements of one connection, by their text. The oldest are evicted first.
 *
 * @module
 */
import type { NativeStatement } from "../../../adapters/process/node_sqlite.ts";
import { trackGarbage } from "../../../adapters/process/script_host.ts";
import { MIB } from "./child_limits.ts";

const CACHE_BYTES_MAX = 2 * MIB;
const SHRUNK_BYTES_MAX = CACHE_BYTES_MAX / 16;

const estimateBytes = (sql: string): number => 4_096 + 32 * sql.length;

interface CachedStatement {
  readonly prepared: NativeStatement;
  /** The size of the first arguments. It stands for the last ones, which the statement retains. */
  readonly boundBytes: number;
}

export class StatementCache {
  readonly #statements = new Map<string, CachedStatement>();
  #bytes = 0;

  get(sql: string): NativeStatement | undefined {
    return this.#statements.get(sql)?.prepared;
  }

  add(sql: string, prepared: NativeStatement, boundBytes: number): void {
    this.shrink(CACHE_BYTES_MAX);
    // A substring would keep its whole script in memory.
    this.#statements.set(JSON.parse(JSON.stringify(sql)), { prepared, boundBytes });
    this.#bytes += estimateBytes(sql);
  }

  evict(sql: string): void {
    const cached = this.#statements.get(sql);
    // A nested statement may already have displaced it.
    if (cached === undefined) return;
    this.#statements.delete(sql);
    this.#bytes -= estimateBytes(sql);
    discardStatement(sql, cached.prepared, cached.boundBytes);
  }

  shrink(bytesMax: number = SHRUNK_BYTES_MAX): void {
    for (const sql of this.#statements.keys()) {
      if (this.#bytes <= bytesMax) return;
      this.evict(sql);
    }
  }

  close(): void {
    for (const { prepared } of this.#statements.values()) prepared.close?.();
  }
}

/**
 * Closes a prepared statement. If the runtime cannot, it counts the statement's memory as garbage.
 */
export function discardStatement(sql: string, prepared: NativeStatement, boundBytes: number): void {
  if (prepared.close === undefined) trackGarbage(estimateBytes(sql) + boundBytes);
  else prepared.close();
}
