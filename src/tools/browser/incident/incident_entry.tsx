/**
 * The page of an incident. Its story is put into it as data (src/server/pages/story_page.ts).
 *
 * @module
 */
import { render } from "preact";
import "../parts/theme.css";
import "../parts/controls.css";
import "./incident.css";
import { IncidentPage } from "./incident_page.tsx";

const story = JSON.parse(document.getElementById("story")!.textContent!);
render(<IncidentPage story={story} />, document.body.appendChild(document.createElement("div")));
