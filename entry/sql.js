export * from "#built/sql";
