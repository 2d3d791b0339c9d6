/**
 * The entry point of the tutorial, which runs the real Raft core in a simulated cluster.
 *
 * @module
 */
import { render } from "preact";
import "../parts/theme.css";
import "../parts/controls.css";
import "./learn.css";
import { LearnPage } from "./learn_page.tsx";

render(<LearnPage />, document.body);
