export * from "#built/client";
