/** The state machine with which the guides run for the store `typed`. */
import { defineStateMachine } from "raft";

const anyInput = { "~standard": { version: 1, vendor: "guide", validate: (value) => ({ value }) } };

export default defineStateMachine({ greeting: "" })
  .command("greet", anyInput, (state, text) => state.greeting = text)
  .query("greeting", (state) => state.greeting);
