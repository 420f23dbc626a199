// The playground: a visitor changes the scenario, elara runs it, and the animation follows.
//
// The address holds the scenario. So the browser's way back undoes a change, and a copied address
// shows the same run. If it names a lesson, the same scenario runs with the pattern and without it,
// and the switch chooses between the two animations.

import { make } from "../page/dom.js";
import { show } from "../page/main.js";
import { player } from "../page/player.js";
import { addressOf, placeAt } from "./address.js";
import { captionsOf, changedKeys, changesAt, switched, troubles } from "./changes.js";
import { Editor } from "./editor.js";
import { Engine, unpacked } from "./engine.js";
import { contents, introduce } from "./book.js";

/** How many seeds are tried in search of one that fails. */
const SEEDS = 50n;
const NOTICE_MS = 10_000;
const WAITING = "Simulating …";

/** @param {string} id */
const byId = (id) => /** @type {any} */ (document.getElementById(id));
/** @type {import("./book.js").Catalog} */
const catalog = await new Response(unpacked(byId("catalog").textContent)).json();
const lessons = new Map(catalog.lessons.map((lesson) => [lesson.name, lesson]));
const engine = new Engine(byId("program").textContent, byId("worker").textContent);
const editor = new Editor(byId("json"), byId("mistake"), edit);

/**
 * @typedef {{ name: string, text?: string, side?: number }} Place a scenario's name, its text if it
 *   is not as it was shipped, and in a lesson the run that the switch selects
 */
/** @typedef {import("./changes.js").Scenario} Scenario */
/** @typedef {import("./book.js").Ablation} Ablation */

/** @typedef {import("../page/data.js").RunPage} RunPage */
/**
 * The scenario on the screen and its runs. In a lesson, `data` is the run without the pattern.
 * `shown` also has the events, and is loaded when the visitor opens their list.
 * @type {Place & { data?: RunPage, runs?: RunPage[], shown?: import("../page/data.js").Page,
 *   scenario?: Scenario }}
 */
let current = { name: catalog.first };
/**
 * The latest version of this scenario whose lesson had its captions.
 * @type {typeof current | undefined}
 */
let captioned;
/**
 * The patterns that were off since this scenario was chosen: their switches stay where they are.
 * @type {Set<string>}
 */
const touched = new Set();
let running = new AbortController();
/** @type {import("../page/player.js").Choices} */
const choices = { speed: 1, selected: {} };
/** The time of the action that has led to this run. Undoing it goes back to that moment. */
let actedAt = 0;
/** The timer that removes the notice. */
let notice = 0;
/** The animations on the stage: the digests of their runs, and what stops them. */
let staged = { digests: "", ends: new AbortController() };

/**
 * Runs a scenario and shows what happened.
 *
 * @param {Place} place
 * @param {{ set?: string[], keep?: boolean, from?: number, isTyped?: boolean }} [how] options that
 *   change the scenario; whether the address follows; the time from which the animation plays;
 *   whether the text is from the editor
 * @returns {Promise<void>}
 */
async function go({ name, text, side }, { set = [], keep = true, from = 0, isTyped = false } = {}) {
  running.abort();
  const { signal } = (running = new AbortController());
  document.body.classList.add("running");
  document.body.classList.toggle("changing", keep);
  if (name !== current.name || !current.data) tell(WAITING);
  // With all patterns on, there is nothing to compare a lesson's scenario with.
  const without = set.findLast((option) => option.startsWith("without="));
  const hasAll = without ? without === "without=[]" : text !== undefined && hasAllPatterns(text);
  const lesson = hasAll ? undefined : lessons.get(name);
  const prepared =
    name === catalog.first && text === undefined && set.length === 0 && catalog.prepared;
  const want = lesson ? "comparison" : "run";
  const outline = Boolean(prepared) || !byId("details").open;
  const shown = prepared
    ? JSON.parse(prepared)
    : await engine.ask({ want, ...sourceOf({ name, text }), set, outline }, signal);
  if (shown.error) return refuse(shown.error, text);
  /** @type {RunPage[]} */
  const runs = lesson ? shown.runs : [shown];
  const data = runs[runs.length - 1];
  /** @type {Scenario} */
  const scenario = JSON.parse(data.scenario ?? "");
  if (name !== captioned?.name) captioned = undefined;
  // An option drops the captions. They are true again once the visitor has taken its change back.
  if (set.length > 0 && captioned && changedKeys(captioned.scenario ?? {}, scenario).length === 0)
    return go({ name, text: captioned.text, side }, { isTyped });
  if (set.length > 0) text = data.scenario;
  const before = selected()?.run.verdict ?? "";
  if (name !== current.name) touched.clear();
  // The switch may have moved while the simulator ran.
  if (name === current.name && keep) side = current.side;
  current = { name, text, side: lesson && side, data, runs, scenario };
  if (captionsOf(scenario)) captioned = current;
  if (!outline) current.shown = shown;
  if (keep) await remember(from, signal);
  if (signal.aborted) return;
  if (isTyped) editor.accept();
  else editor.show(text ?? data.scenario ?? "");
  introduce(lesson, catalog);
  stage(
    runs.map(({ animation }) => animation),
    runs.map(({ run }) => run.digest + text),
    from,
  );
  controls();
  redraw();
  tell(set.length > 0 ? difference(before, selected()?.run.verdict ?? "") : "");
  settle();
}

/** Runs the text of the editor. @param {string} text */
function edit(text) {
  const set = outdatesCaptions(text) ? ["lesson.with=[]", "lesson.without=[]"] : [];
  return go({ ...current, text }, { set, isTyped: true });
}

/**
 * Whether an edit changes the run of a shipped lesson and keeps its captions, which may then be
 * false. The captions in a user's own file are theirs to keep up to date.
 * @param {string} text
 */
function outdatesCaptions(text) {
  if (isOwn() || captioned?.name !== current.name) return false;
  try {
    const [before, after] = [captioned.text ?? captioned.data?.scenario ?? "", text].map((json) =>
      JSON.parse(json),
    );
    // A lesson has captions for the run with all patterns too.
    const changed = changedKeys(before, after).filter(
      (key) => key !== "without" || !hasAllPatterns(text),
    );
    return changed.length > 0 && captionsOf(before) === captionsOf(after);
  } catch {
    return false; // elara says what is wrong with it
  }
}

/** Whether the scenario is the user's own file. */
const isOwn = () => current.name === catalog.first && catalog.own !== null;

/** The scenario of a place, for a request. @param {Place} place */
function sourceOf({ name, text }) {
  if (text !== undefined) return { name: fileOf(name), text };
  return name === catalog.first && catalog.own
    ? { name, text: catalog.own }
    : { name: lessons.get(name)?.scenario ?? name };
}

/** Nothing runs any more, so the page takes changes again. */
function settle() {
  document.body.classList.remove("running", "changing");
  byId("controls").inert = byId("stage").inert = false;
}

/**
 * The side of a lesson that is shown. A shipped one opens with its pattern at work, and a user's
 * file with the run that it describes.
 */
const sideNow = () => current.side ?? Number(isOwn());
/** The run that the animation shows. */
const selected = () => current.runs?.[current.runs.length > 1 ? sideNow() : 0];

/**
 * Plays animations, unless they are playing already.
 *
 * @param {import("../page/player.js").Animation[]} animations
 * @param {string[]} digests those of the runs, with the text of their scenario
 * @param {number} from
 */
function stage(animations, digests, from) {
  if (staged.digests === `${current.name} ${sideNow()} ${digests}`) return;
  staged.ends.abort();
  staged.digests = "";
  if (animations.length === 0) return byId("stage").replaceChildren();
  const mark = () => (staged.digests = `${current.name} ${sideNow()} ${digests}`);
  staged.ends = new AbortController();
  const subject = lessons.get(current.name)?.subject;
  const onSwitch = async (/** @type {number} */ side) => {
    current.side = side;
    mark();
    tell("");
    redraw();
    history.replaceState(history.state, "", await addressOf(current));
  };
  /** @type {import("../page/player.js").PlayerOptions} */
  const options = { from, choices, onAction, onSwitch };
  if (current.text !== undefined) {
    const label = `Back to the ${subject ? "lesson" : "scenario"}`;
    options.exit = make("button", { type: "button", click: startOver }, label);
  }
  if (animations.length > 1)
    Object.assign(options, { labels: [`with ${subject}`, `without ${subject}`], side: sideNow() });
  // The keyboard stays on the button that has made the change, or on the one in its place.
  const focusable = () => [...byId("stage").querySelectorAll(".player, .panels button")];
  const focused = focusable().indexOf(document.activeElement);
  byId("stage").replaceChildren(player(animations, options, staged.ends.signal));
  if (focused >= 0) (focusable()[focused] ?? focusable()[0]).focus({ preventScroll: true });
  mark();
}

/**
 * Branches the run that is shown. `src/tools/cli/playground/branch.rs` edits the scenario.
 *
 * @param {import("../page/inspector.js").Action} action
 * @param {number} seen the visitor has seen all events up to this time, so the action comes after
 */
async function onAction(action, seen) {
  // A second action would replace the first one, whose run is not there yet.
  if (document.body.classList.contains("changing")) return;
  running.abort();
  const { signal } = (running = new AbortController());
  document.body.classList.add("running", "changing");
  tell(WAITING);
  const branch = { ns: seen + 1, action };
  const set = selected() === current.data ? [] : ["without=[]", "expect=ok"];
  const request = { want: { branch }, ...sourceOf(current), set };
  const { text, error } = await engine.ask(request, signal);
  if (error) return refuse(error);
  await go({ ...current, text }, { from: branch.ns });
  const [doubt] = selected()?.run["unknown-because"] ?? [];
  if (doubt) tell(`In the end, not everything could be checked: ${doubt}.`);
}

function startOver() {
  choices.selected = {};
  return go({ name: current.name, side: current.side });
}

/** @param {string} text */
function hasAllPatterns(text) {
  try {
    return !JSON.parse(text).without?.length;
  } catch {
    return false; // elara says what is wrong with it
  }
}

/** What a change has changed. @param {string} before @param {string} now */
function difference(before, now) {
  /** @type {Record<string, string>} */
  const words = {
    ok: "all checks passed",
    violation: "a check failed",
    unknown: "the verdict is unknown",
  };
  const [reason] = now === "unknown" ? (selected()?.run["unknown-because"] ?? []) : [];
  const ending = reason ? `: ${reason}.` : ".";
  const text =
    before === now
      ? `In the end ${words[now]}, as before${ending}`
      : `Before this change ${words[before]}. Now ${words[now]}${ending}`;
  return selected()?.run.without.length && now !== "violation"
    ? [`${text} Chance decides too: `, link("look for a seed that fails", hunt)]
    : [text];
}

/** @param {string} text @param {() => void} click */
const link = (text, click) => make("button", { type: "button", class: "link", click }, text);

/** Runs one seed after the other until a claim is violated. */
async function hunt() {
  const first = BigInt(byId("seed").value);
  running.abort();
  const { signal } = (running = new AbortController());
  for (let seed = first + 1n; seed <= first + SEEDS; seed += 1n) {
    tell(`Seed ${seed} …`);
    const { verdict, error } = await engine.ask(
      { want: "verdict", ...sourceOf(current), set: [`seed=${seed}`] },
      signal,
    );
    if (error) return refuse(error);
    if (verdict === "violation") return change([`seed=${seed}`]);
  }
  settle();
  tell(
    `No claim was violated with any of ${SEEDS} seeds. ` +
      `Perhaps this scenario does not need the pattern.`,
  );
}

/** Says why there is no run. The last one stays. @param {string} problem @param {string} [text] */
function refuse(problem, text) {
  const [, line, column, message] = /^.*?:(\d+):(\d+): (.*)/.exec(problem) ?? [];
  if (line && text !== undefined) {
    unfold(true);
    editor.show(text);
    editor.blame({ line: Number(line), column: Number(column), message });
  }
  tell(problem, true);
  // A seed that is no number would disable the buttons beside it.
  controls();
  settle();
}

/** @param {boolean} open */
function unfold(open) {
  byId("editor").hidden = !open;
  byId("edit").setAttribute("aria-expanded", String(open));
}

/** @param {string | (string | Node)[]} text @param {boolean} [wrong] */
function tell(text, wrong = false) {
  byId("notice").replaceChildren(...[text].flat());
  byId("notice").classList.toggle("wrong", wrong);
  // It covers a part of the page, so it goes when it has been read, unless it asks for something.
  clearTimeout(notice);
  if (!wrong && text !== WAITING && !byId("notice").querySelector("button"))
    notice = setTimeout(() => byId("notice").replaceChildren(), NOTICE_MS);
}

/** A name that files can have. @param {string} name */
const fileOf = (name) =>
  `${name.replace(/\.json$/, "").replace(/[^\w.-]+/g, "-") || "scenario"}.json`;

/**
 * Puts what is shown into the address, as a step that can be undone.
 * @param {number} from the time of the action that has led here, or 0
 * @param {AbortSignal} signal
 */
async function remember(from, signal) {
  const address = await addressOf(current);
  const changes = history.state?.changes ?? 0;
  if (address !== location.hash && !signal.aborted)
    history.pushState({ changes: changes + 1, from }, "", address);
  actedAt = from;
}

/** The page of the run, if the visitor has opened it. */
async function redraw() {
  const place = current;
  const { name, text, data, runs, scenario } = place;
  if (!data || !scenario || !byId("details").open) return byId("page").replaceChildren();
  const want = runs?.length === 2 ? "comparison" : "run";
  const shown = place.shown ?? (await engine.ask({ want, ...sourceOf(place) }));
  if (place !== current) return;
  if (shown.error) return tell(shown.error, true);
  place.shown = shown;
  const replay = `${catalog.program} run ${fileOf(name)}`;
  if (text !== undefined) for (const { run } of shown.runs ?? [shown]) run.replay = replay;
  const nodes = data.scene.lanes.filter((lane) => !lane.group).map((lane) => lane.name);
  /** @param {import("../page/data.js").Event} event */
  const onEvent = (event) =>
    changesAt(scenario, event, nodes).map(({ label, set = [], action }) => ({
      label,
      act: () => (action ? onAction(action, event["at-ns"]) : change(set)),
    }));
  show(byId("page"), shown, { onEvent, hasPlayer: true, side: sideNow() });
}

/** The file and the link have the run that is shown, so they wait for a text that has no run. */
function offerExports() {
  for (const id of ["save", "share"]) byId(id).disabled = !current.data || editor.isAhead;
}

/** What can be changed about the run that is shown. */
function controls() {
  const { name, text, data, scenario } = current;
  for (const id of ["seed", "earlier", "later"]) byId(id).disabled = !data;
  offerExports();
  const hadCaptions = !isOwn() || captioned !== undefined;
  byId("uncaptioned").hidden = !scenario?.lesson || captionsOf(scenario) !== "" || !hadCaptions;
  if (!data || !scenario) {
    for (const id of ["about", "patterns", "troubles"]) byId(id).replaceChildren();
    byId("scenario").value = byId("seed").value = "";
    return;
  }
  // The keyboard stays in the group that has made the change, and on its button if that is still
  // there.
  const focused = document.activeElement;
  const group = focused?.closest("#patterns, #troubles");
  byId("scenario").value = name;
  // Somebody's own.
  if (byId("scenario").value !== name && !lessons.has(name))
    byId("scenario").append(make("option", { value: name, selected: true }, name));
  // The picture explains a recorded failure.
  byId("about").textContent = scenario.failure ? "" : scenario.about;
  byId("seed").value = /^  "seed": (\d+)/m.exec(data.scenario ?? "")?.[1] ?? data.run.seed;
  byId("undo").disabled = !history.state?.changes;
  byId("reset").disabled = text === undefined;
  byId("patterns").replaceChildren(...patterns(scenario));
  byId("troubles").replaceChildren(
    ...troubles(scenario).map(({ text, omit }) =>
      make(
        "button",
        { type: "button", class: "trouble", title: "Leave it out", click: () => change(omit) },
        text,
      ),
    ),
    make("small", {}, "To add one, click a node, a link, a message or the plug in the animation."),
  );
  const buttons = [...(group?.querySelectorAll("button") ?? [])];
  if (group)
    (
      buttons.find((it) => it.textContent === focused?.textContent) ??
      buttons[0] ??
      byId("undo")
    ).focus();
}

/**
 * A switch for each pattern that this system can do without: first those that this scenario is
 * about.
 *
 * @param {Scenario} scenario
 */
function patterns(scenario) {
  const { ablations = [] } =
    catalog.systems.find(({ name }) => name === scenario.system.kind) ?? {};
  const off = ablations.filter(({ pattern }) => scenario.without.includes(pattern));
  off.forEach(({ pattern }) => touched.add(pattern));
  const near = new Set([...touched, ...scenario.ablations.flatMap((pair) => pair.off)]);
  const toggle = (/** @type {Ablation} */ { pattern, about }) =>
    make(
      "button",
      {
        type: "button",
        class: "switch",
        role: "switch",
        "aria-checked": String(!scenario.without.includes(pattern)),
        title: about,
        click: () => change(switched(scenario, pattern)),
      },
      pattern,
    );
  const others = ablations.filter(({ pattern }) => !near.has(pattern)).map(toggle);
  /** @type {HTMLElement} */
  const more = link(`${others.length} more`, () => {
    more.replaceWith(...others);
    others[0].focus();
  });
  return [
    ...ablations.filter(({ pattern }) => near.has(pattern)).map(toggle),
    ...off.map(({ pattern }) =>
      link(`Switch ${pattern} on again`, () => change(switched(scenario, pattern))),
    ),
    ...(near.size > 0 && others.length > 0 ? [more] : others),
    // The page of a violation says itself what took the place of a pattern.
    ...(current.data?.scene.off.length
      ? []
      : off.map(({ pattern, about }) => make("p", {}, `Without ${pattern}: ${about}`))),
  ];
}

/**
 * Changes the scenario that is shown. Then nobody expects its old verdict, nor does the explanation
 * of a recorded failure hold.
 *
 * @param {string[]} set
 */
function change(set) {
  return go(current, {
    set: [...set, "expect=ok", ...(current.scenario?.failure ? ['about=""'] : [])],
  });
}

/** The scenarios, folder by folder. */
function scenarioOptions() {
  /** @type {Record<string, HTMLElement[]>} */
  const folders = { "": [] };
  for (const { name, about } of catalog.scenarios) {
    (folders[name.split("/").slice(0, -1).join("/")] ??= []).push(
      make("option", { value: name, title: about }, name),
    );
  }
  const { "": top, ...others } = folders;
  return [
    ...top,
    ...Object.entries(others).map(([label, options]) => make("optgroup", { label }, ...options)),
  ];
}

/** Shows what the address says. */
async function visit() {
  // The run in progress and the controls belong to the previous address.
  running.abort();
  document.body.classList.add("running");
  document.body.classList.remove("changing");
  byId("controls").inert = byId("stage").inert = true;
  const { signal } = (running = new AbortController());
  const place = await placeAt(location.hash || (await addressOf({ name: catalog.first }))).catch(
    () => undefined,
  );
  if (signal.aborted) return;
  const from = place?.name === current.name ? actedAt : 0;
  actedAt = history.state?.from ?? 0;
  if (place && (place.name !== current.name || !current.data)) {
    // The text of a lesson can be read while the simulator runs.
    current = { name: place.name };
    choices.selected = {};
    introduce(lessons.get(place.name), catalog);
    stage([], [], 0);
    editor.show("");
    controls();
    redraw();
  }
  if (place) return go(place, { keep: false, from });
  tell("A part of this address was lost on its way. Ask for it again, or choose a scenario.", true);
  controls();
  settle();
}

function save() {
  const file = fileOf(current.name);
  const url = URL.createObjectURL(
    new Blob([selected()?.scenario ?? ""], { type: "application/json" }),
  );
  make("a", { href: url, download: file }).click();
  tell(`The same run on your machine: ${catalog.program} run ${file}`);
}

async function share() {
  const copied = navigator.clipboard?.writeText(location.href).then(
    () => true,
    () => false,
  );
  const place = !engine.packed
    ? "While this playground runs, a browser on this machine"
    : location.protocol === "file:"
      ? "Whoever has this file too"
      : "Whoever opens it";
  tell(
    (await copied)
      ? `The address is copied. ${place} sees this run.`
      : "The link is the address of this page: copy it there.",
  );
}

/** @param {bigint} by */
const move = (by) => change([`seed=${BigInt(byId("seed").value) + by}`]);

byId("scenario").onchange = () => go({ name: byId("scenario").value });
byId("skip").onclick = () => byId("stage").querySelector(".player")?.focus();
byId("reset").onclick = startOver;
byId("seed").onchange = () => change([`seed=${byId("seed").value.trim()}`]);
byId("earlier").onclick = () => move(-1n);
byId("later").onclick = () => move(1n);
byId("undo").onclick = () => history.back();
byId("edit").onclick = () => unfold(byId("editor").hidden);
byId("json").oninput = offerExports;
byId("share").onclick = share;
byId("save").onclick = save;
byId("details").ontoggle = redraw;
window.onpopstate = visit;
// For the browser's console: await simulate({ want: "verdict", name: "patterns/11-paxos", set:
// ["seed=7"] })
Object.assign(window, { simulate: engine.ask.bind(engine) });

contents(catalog.lessons);
byId("scenario").replaceChildren(...scenarioOptions());
await visit();
