/**
 * The database of the benchmark of a database's life, and its migrations. Each value is a function
 * of its row's id, so a query can check every byte.
 *
 * @module
 */

/** A row has about 700 bytes. This number also allows for the two indexes and for unused space. */
export const ROWS_PER_MIB = 1_200;

/** Scatters the entries of the indexes, as random values would. */
const HASH = "(id * 2654435761 % 4294967296)";
const OWNER = `${HASH} % 50000`;
const SLUG = `printf('%08x-document-%d', ${HASH}, id)`;
const TITLE = `printf('Report %d', ${HASH} % 1000003)`;
const BODY = `replace(printf('%.20c', '*'), '*', printf('Paragraph %08x has words. ', ${HASH}))`;

const KEPT_COLUMNS = "id, owner, slug, title, body, version";
const KEPT_DEFINITIONS = `id integer PRIMARY KEY NOT NULL, owner integer NOT NULL,
  slug text NOT NULL, title text NOT NULL, body text NOT NULL, version integer NOT NULL`;
const INDEXES: readonly string[] = [
  "CREATE INDEX documents_owner ON documents (owner)",
  "CREATE UNIQUE INDEX documents_slug ON documents (slug)",
];

export function creationOf(rowCount: number): string[] {
  return [
    `CREATE TABLE documents (${KEPT_DEFINITIONS}, note text)`,
    `WITH RECURSIVE ids(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids LIMIT ${rowCount})
     INSERT INTO documents
     SELECT id, ${OWNER}, ${SLUG}, ${TITLE}, ${BODY}, 1, 'A note that is dropped later' FROM ids`,
    ...INDEXES,
    // The application writes here. The table has no constraint that could hide a doubled write.
    "CREATE TABLE visits (number integer)",
  ];
}

export const CREATE_INDEX = "CREATE INDEX documents_title ON documents (title)";
export const DROP_COLUMN = "ALTER TABLE documents DROP COLUMN note";

/** drizzle-kit adds a constraint in this way. Drizzle's migrator adds the outer statements. */
export const REBUILD: readonly string[] = [
  "PRAGMA foreign_keys=off",
  "BEGIN DEFERRED",
  "PRAGMA foreign_keys=OFF",
  `CREATE TABLE __new_documents (${KEPT_DEFINITIONS}, CONSTRAINT positive CHECK(version > 0))`,
  `INSERT INTO __new_documents(${KEPT_COLUMNS}) SELECT ${KEPT_COLUMNS} FROM documents`,
  "DROP TABLE documents",
  "ALTER TABLE __new_documents RENAME TO documents",
  "PRAGMA foreign_keys=ON",
  ...INDEXES,
  "COMMIT",
  "PRAGMA foreign_keys=on",
];

/** True for a row that has its original values, and that both indexes contain. */
export const IS_INTACT = `(owner, slug, title, body) = (${OWNER}, ${SLUG}, ${TITLE}, ${BODY})
  AND id = (SELECT id FROM documents other INDEXED BY documents_slug WHERE slug = documents.slug)
  AND id = (SELECT id FROM documents other INDEXED BY documents_owner
    WHERE owner = documents.owner AND id = documents.id)`;

/** Returns conditions that divide the table into ranges of `size` rows. */
export function rangesOf(rowCount: number, size: number): string[] {
  const length = Math.ceil(rowCount / size);
  return Array.from({ length }, (_, at) => `id > ${at * size} AND id <= ${(at + 1) * size}`);
}
