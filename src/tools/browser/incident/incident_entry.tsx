/**
 * The entry point of the incident page. src/server/pages/incident_page.ts embeds the incident timeline
 * in the page as JSON.
 *
 * @module
 */
import { render } from "preact";
import "../parts/theme.css";
import "../parts/controls.css";
import "./incident.css";
import { IncidentPage } from "./incident_page.tsx";

const report = JSON.parse(document.getElementById("story")!.textContent!);
render(<IncidentPage report={report} />, document.body.appendChild(document.createElement("div")));
