/**
 * The page to learn from: the core of this project, in a simulated world.
 *
 * @module
 */
import { render } from "preact";
import "../parts/theme.css";
import "../parts/controls.css";
import "./learn.css";
import { LearnPage } from "./learn_page.tsx";

render(<LearnPage />, document.body);
