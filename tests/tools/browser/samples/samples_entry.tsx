/**
 * A gallery page that shows the drawings in every state, for tests and development. It is not part
 * of any release.
 *
 * The URL fragment selects pictures by name. Append `~` to the name to animate them in a one-second
 * loop.
 *
 * @module
 */
import { type JSX, render } from "preact";
import { useState } from "preact/hooks";
import { Announcement } from "../../../../src/tools/browser/parts/announcement.tsx";
import { Logs } from "../../../../src/tools/browser/parts/logs.tsx";
import { Notice } from "../../../../src/tools/browser/parts/notice.tsx";
import { Panel } from "../../../../src/tools/browser/parts/panel.tsx";
import type { Picture } from "../../../../src/tools/browser/parts/picture.ts";
import { Ring } from "../../../../src/tools/browser/parts/ring/ring.tsx";
import { pictureSentence } from "../../../../src/tools/browser/parts/sentences.ts";
import { pictures } from "./pictures.ts";
import "../../../../src/tools/browser/parts/theme.css";
import "./samples.css";

interface SampleProps {
  readonly name: string;
  readonly picture: Picture;
  readonly runs: boolean;
}

function Sample({ name, picture, runs }: SampleProps): JSX.Element {
  const [selected, setSelected] = useState<number | null>(null);
  const choose = (id: number) => setSelected(id === selected ? null : id);
  const time = runs && { now: () => 500 + performance.now() % 1000 };
  return (
    <Panel title={name} command="raft status">
      <p>{pictureSentence(picture)}</p>
      <Ring picture={picture} selected={selected} onSelect={choose} {...time} />
      <Logs picture={picture} />
    </Panel>
  );
}

function Forms(): JSX.Element {
  const [isOn, setOn] = useState(false);
  return (
    <Panel
      title="Forms"
      command="raft member add 4 10.0.0.4:7238 --learner"
      actions={<button type="button" class="quiet">More</button>}
    >
      <div class="row">
        <button type="button" class="main">Propose</button>
        <button type="button">Kill</button>
        <button type="button" disabled>Restart</button>
        <button type="button" aria-pressed={isOn} onClick={() => setOn(!isOn)}>Pause</button>
      </div>
      <form class="row">
        <label>
          Value <input placeholder="x=1" />
        </label>
        <label>
          Speed{" "}
          <select>
            <option>as it is</option>
          </select>
        </label>
        <label>
          <input type="checkbox" /> Calm
        </label>
        <label>
          Time <input type="range" />
        </label>
      </form>
      <table class="list">
        <caption class="unseen">Members</caption>
        <thead>
          <tr>
            <th scope="col">Node</th>
            <th scope="col">Address</th>
            <th scope="col" class="number">Behind</th>
          </tr>
        </thead>
        <tbody>
          <tr>
            <th scope="row">1</th>
            <td>10.0.0.1:7238</td>
            <td class="number">12,345</td>
          </tr>
        </tbody>
      </table>
      <Notice kind="alarm">
        Node 3 is unreachable: run <code>raft doctor</code>
      </Notice>
      <Notice kind="note">
        Press <kbd>Space</kbd>, or read <a href="#healthy">more</a>
      </Notice>
      <Announcement text={isOn ? "Paused" : "Runs"} />
    </Panel>
  );
}

const [wanted = "", isRunning] = decodeURIComponent(location.hash.slice(1)).split("~");
const shown = Object.entries(pictures).filter(([name]) => name.startsWith(wanted));
render(
  <main>
    <h1>Drawings</h1>
    {shown.map(([name, picture]) => (
      <Sample key={name} name={name} picture={picture} runs={isRunning !== undefined} />
    ))}
    <Forms />
  </main>,
  document.body,
);
