/**
 * Checks that the generated code matches the schema. The check needs the `capnp` tool.
 *
 * @module
 */
import { runCommand } from "./run_command.ts";
import { oneFailed, onePassed, oneSkipped, type Stage, type StageResult } from "./stage.ts";

export async function checkSchema(
  cwd: string,
  env: Readonly<Record<string, string>> = {},
): Promise<StageResult> {
  const found = await runCommand(["capnp", "--version"], { cwd, env });
  if (found.code !== 0) return oneSkipped("schema", "needs capnp");
  const ended = await runCommand(["bun", "scripts/schema/generate_schema.ts", "--check"], {
    cwd,
    env,
  });
  return ended.code === 0 ? onePassed() : oneFailed(`${ended.output}\nschema: ${ended.ending}`);
}

export const schemaStage: Stage = {
  name: "schema",
  summary: "The generated code matches schema/*.capnp",
  tier: "extended",
  parts: ({ root }) => [() => checkSchema(root)],
};
