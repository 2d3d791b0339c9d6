/**
 * `raft learn`: the page to learn from, as a file.
 *
 * @module
 */
import { optional, settings, text, toggle } from "../../config/settings.ts";
import { declareCommand } from "../command.ts";

const FILE = "raft-learn.html";

/** `raft learn [FILE]` */
export const learn = declareCommand({
  name: "learn",
  confirms: true,
  summary: "Write a web page that teaches Raft",
  description: "A cluster that runs in the page itself, by the same rules as a real one: kill " +
    "nodes, cut them off, write, and wind time back. Five lessons end in a task each. The file " +
    "needs no server and no network. Every node that has --http shows the same page at /learn." +
    "\n\nTo publish it, put the file into any folder of any web server, under any name. A link " +
    "to a moment begins with the address of the page where it was copied: one from a file or " +
    "from 127.0.0.1 opens on that machine alone." +
    "\n\nAn existing file is not replaced without --overwrite. A FILE of - means standard output.",
  examples: {
    "raft learn": "then open raft-learn.html in a browser",
    "raft learn - > /var/www/html/raft.html": "publish it: links copied there open for others",
  },
  arguments: settings({
    file: optional(text({
      placeholder: "FILE",
      summary: `The file to write, ${FILE} unless named; - is standard output`,
    })),
  }),
  options: settings({ overwrite: toggle({ summary: "Replace the file if it exists" }) }),
  async run(context, { arguments: { file = FILE }, options: { overwrite } }) {
    const { page } = await import("../../pages/generated/learn_page.ts");
    const document = { file };
    if (file === "-") {
      await context.host.standardOutput.write(page);
      return { document, isPrinted: true };
    }
    const { checkFree } = await import("../../backup/saved_file.ts");
    await checkFree(await context.runtime(), { path: file, overwrite });
    await context.host.files.replace(file, page);
    return {
      document,
      text: `${file} is written: open it in a browser`,
      notes: [
        "to publish it, put it into any folder of any web server: links to a moment that are " +
        "copied there open for others, too",
      ],
    };
  },
});
