/** `bun test` loads this file first (bunfig.toml), so that no test runs an outdated program. */
import { bundleChildProgram, isChildProgramCurrent } from "./child_program.ts";

if (!isChildProgramCurrent()) await bundleChildProgram();
