/**
 * The page of an incident, with its story in it: one text that needs no server.
 *
 * @module
 */
import { page } from "./generated/incident_page.ts";

/**
 * The story goes in as data, which no browser runs. Nothing in it can end its element, and it reads
 * the same in any encoding that a web server may name.
 */
export function storyPage(story: object, emptyPage: string = page): string {
  const json = JSON.stringify(story).replace(
    /[^ -;=-~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
  const data = `<script type="application/json" id="story">${json}</script>`;
  return emptyPage.replace("<body>", () => `<body>\n${data}`);
}
