/**
 * Builds the incident page: a single HTML file that embeds the incident timeline and needs no
 * server.
 *
 * @module
 */
import { page } from "./generated/incident_page.ts";

/**
 * Embeds the timeline in the page as JSON data, which browsers do not execute. `<` is escaped so
 * that the data cannot close its script element. Non-ASCII characters are escaped so that the data
 * is independent of the charset that a web server declares.
 */
export function incidentPage(timeline: object, emptyPage: string = page): string {
  const json = JSON.stringify(timeline).replace(
    /[^ -;=-~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
  const data = `<script type="application/json" id="story">${json}</script>`;
  return emptyPage.replace("<body>", () => `<body>\n${data}`);
}
