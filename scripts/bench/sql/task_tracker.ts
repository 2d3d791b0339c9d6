/**
 * The application of the live SQL benchmark: a task tracker. Each user belongs to two projects, and
 * has one of four queries with a join. For every ten users, there are four projects and 200 tasks.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { Prng } from "../../../src/tools/simulator/prng.ts";

const TASKS_PER_USER = 20;
const ROWS_PER_INSERT = 2_000;

/** The first column is the time of a write, so a result shows the latest write that it contains. */
const PROJECT_QUERIES = [
  `SELECT t.updated_at, t.id, t.title, t.status FROM memberships m
   JOIN tasks t ON t.project_id = m.project_id WHERE m.user_id = ?
   ORDER BY t.updated_at DESC LIMIT 10`,
  `SELECT max(t.updated_at), p.name, count(t.id) FROM memberships m
   JOIN projects p ON p.id = m.project_id LEFT JOIN tasks t ON t.project_id = p.id
   WHERE m.user_id = ? GROUP BY p.id ORDER BY p.id`,
];
const ASSIGNEE_QUERIES = [
  `SELECT t.updated_at, t.title, t.priority, p.name FROM tasks t
   JOIN projects p ON p.id = t.project_id WHERE t.assignee_id = ?
   ORDER BY t.updated_at DESC LIMIT 10`,
  `SELECT max(t.updated_at), u.name, t.status, count(*) FROM users u
   JOIN tasks t ON t.assignee_id = u.id WHERE u.id = ? GROUP BY t.status ORDER BY t.status`,
];
const QUERIES = [...PROJECT_QUERIES, ...ASSIGNEE_QUERIES];

export interface TrackerOptions {
  readonly subscribers: number;
  readonly hasUuids: boolean;
}

export interface Write {
  readonly sql: string;
  /** The users whose results must show the time of the write. A deletion leaves no time. */
  readonly users: readonly number[];
}

/** Users, projects and tasks are numbered from 1. */
export class TaskTracker {
  readonly #prng = new Prng(1);
  readonly #userCount: number;
  readonly #hasUuids: boolean;
  /** The members of each project, by its number minus one. */
  readonly #members: number[][];
  #lastTask: number;
  #lastDeletedTask = 0;

  constructor({ subscribers, hasUuids }: TrackerOptions) {
    this.#userCount = subscribers;
    this.#hasUuids = hasUuids;
    this.#lastTask = TASKS_PER_USER * subscribers;
    const projectCount = Math.max(2, Math.floor(0.4 * subscribers));
    this.#members = Array.from({ length: projectCount }, () => []);
    for (let user = 1; user <= subscribers; user += 1) {
      const first = user % projectCount;
      const second = (first + 1 + this.#prng.range(0, projectCount - 2)) % projectCount;
      for (const at of [first, second]) this.#members[at]!.push(user);
    }
  }

  queryOf(user: number): { sql: string; args: (string | number)[] } {
    return { sql: QUERIES[user % QUERIES.length]!, args: [this.#key("user", user)] };
  }

  /** Yields the statements that create and fill the tables. */
  *setUp(): Generator<string> {
    const key = this.#hasUuids ? "TEXT" : "INTEGER";
    yield `CREATE TABLE users (id ${key} PRIMARY KEY, name TEXT)`;
    yield `CREATE TABLE projects (id ${key} PRIMARY KEY, name TEXT)`;
    yield `CREATE TABLE memberships (user_id ${key}, project_id ${key},
      PRIMARY KEY (user_id, project_id))`;
    yield `CREATE TABLE tasks (id ${key} PRIMARY KEY, project_id ${key}, assignee_id ${key},
      title TEXT, status TEXT, priority INTEGER, updated_at INTEGER)`;
    const named = (kind: string) => (number: number): string =>
      `(${this.#literal(kind, number)}, '${kind} ${number}')`;
    const membersOf = (project: number): string =>
      this.#members[project - 1]!
        .map((user) => `(${this.#literal("user", user)}, ${this.#literal("project", project)})`)
        .join();
    yield* inserts("users", this.#userCount, named("user"));
    yield* inserts("projects", this.#members.length, named("project"));
    yield* inserts("memberships", this.#members.length, membersOf);
    yield* inserts("tasks", this.#lastTask, (task) => this.#taskRow(task, 0));
    yield "CREATE INDEX tasks_by_project ON tasks (project_id)";
    yield "CREATE INDEX tasks_by_assignee ON tasks (assignee_id)";
  }

  /** Returns an insert, an update or a deletion of one task. `time` must grow with each call. */
  nextWrite(time: number): Write {
    // Only the first half of the initial tasks is deleted, and only the second is updated. The
    // time of a write therefore never disappears.
    const half = TASKS_PER_USER * this.#userCount / 2;
    const kind = this.#prng.pick(["insert", "insert", "update", "update", "delete"]);
    if (kind === "delete" && this.#lastDeletedTask < half) {
      const id = this.#literal("task", ++this.#lastDeletedTask);
      return { sql: `DELETE FROM tasks WHERE id = ${id}`, users: [] };
    }
    const task = kind === "insert" ? ++this.#lastTask : half + this.#prng.range(1, half);
    const sql = kind === "insert"
      ? `INSERT INTO tasks VALUES ${this.#taskRow(task, time)}`
      : `UPDATE tasks SET status = 'done', updated_at = ${time}
         WHERE id = ${this.#literal("task", task)}`;
    const { project, assignee } = this.#ownersOf(task);
    const isAffected = (user: number): boolean =>
      user % QUERIES.length < PROJECT_QUERIES.length || user === assignee;
    return { sql, users: this.#members[project - 1]!.filter(isAffected) };
  }

  /** Returns an ordinary read of one row. */
  nextRead(): string {
    const id = this.#literal("user", this.#prng.range(1, this.#userCount));
    return `SELECT name FROM users WHERE id = ${id}`;
  }

  #ownersOf(task: number): { project: number; assignee: number } {
    // The prime spreads consecutive tasks over the projects.
    const project = 1 + task * 7_919 % this.#members.length;
    const members = this.#members[project - 1]!;
    const turn = Math.floor(task / this.#members.length);
    return { project, assignee: members[turn % members.length]! };
  }

  #taskRow(task: number, time: number): string {
    const { project, assignee } = this.#ownersOf(task);
    const keys = [["task", task], ["project", project], ["user", assignee]] as const;
    const literals = keys.map(([kind, number]) => this.#literal(kind, number));
    return `(${literals}, 'Task number ${task}', 'open', ${1 + task % 5}, ${time})`;
  }

  #key(kind: string, number: number): string | number {
    if (!this.#hasUuids) return number;
    const hex = createHash("md5").update(`${kind} ${number}`).digest("hex");
    return hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }

  #literal(kind: string, number: number): string {
    return this.#hasUuids ? `'${this.#key(kind, number)}'` : `${number}`;
  }
}

function* inserts(table: string, count: number, rowOf: (at: number) => string): Generator<string> {
  for (let first = 1; first <= count; first += ROWS_PER_INSERT) {
    const length = Math.min(ROWS_PER_INSERT, count + 1 - first);
    yield `INSERT INTO ${table} VALUES ${Array.from({ length }, (_, at) => rowOf(first + at))}`;
  }
}
