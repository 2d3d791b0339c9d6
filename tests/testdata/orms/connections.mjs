/**
 * Opens one connection with each driver. `insert` inserts rows in one transaction through the
 * driver's usual API, and `query` runs a query outside a transaction.
 *
 * Every statement is prepared inside its transaction. Native libsql would run a statement that was
 * prepared earlier outside of the transaction.
 */
import process from "node:process";

const INSERT = "INSERT INTO parts (driver, number, part) VALUES (?, ?, ?)";
const valuesOf = ({ driver, number, part }) => [driver, number, part];

/** The columns of the table, in a form that TypeORM and MikroORM both accept. */
const columns = () => ({
  driver: { type: "text", primary: true },
  number: { type: "integer", primary: true },
  part: { type: "integer", primary: true },
});

export const connections = {
  async "@libsql/client"(url) {
    const { createClient } = await import("@libsql/client");
    const client = createClient({ url });
    const insert = async (rows) => {
      const transaction = await client.transaction("write");
      try {
        for (const row of rows) await transaction.execute({ sql: INSERT, args: valuesOf(row) });
        await transaction.commit();
      } finally {
        transaction.close();
      }
    };
    return { insert, query: (sql) => client.execute(sql) };
  },

  async "drizzle"(url) {
    const { sql } = await import("drizzle-orm");
    const { drizzle } = await import("drizzle-orm/libsql");
    const { integer, sqliteTable, text } = await import("drizzle-orm/sqlite-core");
    const parts = sqliteTable("parts", { driver: text(), number: integer(), part: integer() });
    const db = drizzle(url);
    const insert = (rows) =>
      db.transaction(async (transaction) => {
        for (const row of rows) await transaction.insert(parts).values(row);
      });
    return { insert, query: (statement) => db.run(sql.raw(statement)) };
  },

  async "kysely"(url) {
    const { LibsqlDialect } = await import("@libsql/kysely-libsql");
    const { Kysely, sql } = await import("kysely");
    const db = new Kysely({ dialect: new LibsqlDialect({ url }) });
    const insert = (rows) =>
      db.transaction().execute(async (transaction) => {
        for (const row of rows) await transaction.insertInto("parts").values(row).execute();
      });
    return { insert, query: (statement) => sql.raw(statement).execute(db) };
  },

  /** Needs `prisma generate`. */
  async "prisma"(url) {
    const { PrismaLibSql } = await import("@prisma/adapter-libsql");
    const { PrismaClient } = await import("@prisma/client");
    const db = new PrismaClient({ adapter: new PrismaLibSql({ url }) });
    const insert = (rows) =>
      db.$transaction(async (transaction) => {
        for (const data of rows) await transaction.parts.create({ data });
      }, { maxWait: 60_000, timeout: 60_000 });
    return { insert, query: (sql) => db.$executeRawUnsafe(sql) };
  },

  async "libsql"(url) {
    const { default: Database } = await import("libsql");
    const db = new Database(url);
    const insert = db.transaction((rows) => {
      for (const row of rows) db.prepare(INSERT).run(valuesOf(row));
    });
    return { insert, query: (sql) => db.exec(sql) };
  },

  async "@tursodatabase/serverless"(url) {
    const { connect } = await import("@tursodatabase/serverless");
    const db = connect({ url });
    const insert = db.transaction(async (rows) => {
      for (const row of rows) await (await db.prepare(INSERT)).run(valuesOf(row));
    });
    return { insert, query: (sql) => db.exec(sql) };
  },

  async "knex"(url) {
    const { default: Knex } = await import("knex");
    const { default: client } = await import("@libsql/knex-libsql");
    let connectionCount = 0;
    // A pool that replaces its connection would hide a broken one.
    const afterCreate = (connection, done) => {
      connectionCount += 1;
      if (connectionCount === 1) return done(null, connection);
      console.error("Knex has replaced its connection");
      process.exit(1);
    };
    const pool = { min: 1, max: 1, afterCreate };
    const knex = Knex({ client, connection: { filename: url }, pool, useNullAsDefault: true });
    const insert = (rows) =>
      knex.transaction(async (transaction) => {
        for (const row of rows) await transaction("parts").insert(row);
      });
    return { insert, query: (sql) => knex.raw(sql) };
  },

  async "typeorm"(url) {
    const { DataSource, EntitySchema } = await import("typeorm");
    const { default: driver } = await import("libsql");
    const Part = new EntitySchema({ name: "Part", tableName: "parts", columns: columns() });
    const source = await new DataSource({
      type: "better-sqlite3",
      driver,
      database: url,
      statementCacheSize: 0,
      entities: [Part],
    }).initialize();
    const insert = (rows) =>
      source.transaction(async (manager) => {
        for (const row of rows) await manager.insert(Part, row);
      });
    return { insert, query: (sql) => source.query(sql) };
  },

  async "mikro-orm"(url) {
    const { EntitySchema, MikroORM } = await import("@mikro-orm/libsql");
    const Part = new EntitySchema({ name: "Part", tableName: "parts", properties: columns() });
    const orm = await MikroORM.init({ dbName: url, entities: [Part] });
    const insert = (rows) =>
      orm.em.fork().transactional(async (manager) => {
        for (const row of rows) await manager.insert(Part, row);
      });
    return { insert, query: (sql) => orm.em.fork().execute(sql) };
  },
};
