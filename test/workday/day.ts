/** Plays one day in a new world, and checks the promises after each act. */
import { createCluster } from './acts/servers.ts';
import { createRepository } from './checkouts.ts';
import { knownFaultOf } from './known-faults.ts';
import { LAPTOPS, newModel } from './model.ts';
import type { Container } from './observation.ts';
import {
  ACTS,
  environmentOf,
  formatScript,
  type Plan,
  type Script,
  SIMPLEST_SETTING,
  type Step,
} from './plan.ts';
import { type Check, keyOf, type Rule, RULES } from './promises.ts';
import { settle } from './settle.ts';
import { Abandoned, type Stage, Turn } from './turn.ts';
import { Observer } from './world/observer.ts';
import { createWorld } from './world/world.ts';

export interface Fault {
  readonly rule: Rule;
  /** Tells it from the day's other faults. */
  readonly key: string;
  readonly detail: string;
  /** Its name in the list of known faults. */
  readonly known: string | undefined;
  /** The day up to the fault. */
  readonly script: Script;
  readonly transcript: readonly string[];
}

export interface Day {
  readonly steps: Step[];
  /** The acts in which a command failed, rightly or not. */
  refusals: number;
  readonly checks: Rule[];
  readonly faults: Fault[];
  /** The keys of breaches that last, such as a missing file. Each counts once. */
  readonly lasting: Set<string>;
}

/** `watch` gets every command and its output. Rejects if the test itself fails. */
export async function playDay(plan: Plan, watch: (text: string) => void = () => {}): Promise<Day> {
  const { managers, ...project } = { ...SIMPLEST_SETTING, ...plan.parts };
  const model = newModel(project);
  const scene = await createWorld([...model.servers, ...model.spares, ...LAPTOPS], project);
  const transcript: string[] = [];
  const stage: Stage = {
    scene,
    model,
    observer: new Observer(scene, model),
    record: (text) => {
      transcript.push(text);
      watch(text);
    },
    trace: (text) => text && watch(text.replace(/^/gm, '    | ')),
  };
  const closing = new AbortController();
  const visits = Promise.allSettled(
    model.environments.map((env) => stage.observer.visit(env, closing.signal)),
  );
  try {
    const morning = new Turn(stage, model.environments[0], '', []);
    await createCluster(morning, managers);
    transcript.splice(
      0,
      Infinity,
      `# ${model.servers.join(', ')} form a cluster. The laptops reach server1 by ssh.`,
    );
    await createRepository(morning);
    return await playSteps(plan, stage, transcript);
  } finally {
    closing.abort();
    await visits;
    scene.bed.remove();
  }
}

/** Plays a step, and returns what runs afterwards. It returns null if the day cannot go on. */
async function playStep(
  { act }: Step,
  turn: Turn,
  day: Day,
  report: (breach: Omit<Fault, 'script' | 'transcript'>) => void,
): Promise<readonly Container[] | null> {
  const { model } = turn;
  const troubleBefore = model.trouble;
  const knownAs = ({ rule, subject = '', detail, env = turn.env }: Check): string | undefined =>
    knownFaultOf({ rule, subject, detail, env, act, turn, trouble: (troubleBefore ?? model.trouble)?.kind });
  const isNew = (check: Check): boolean => !check.holds && !day.lasting.has(keyOf(check));
  let containers = null;
  try {
    await ACTS[act]?.play(turn, turn.env);
    if (!model.isOver) containers = await settle(turn, isNew);
  } catch (error) {
    if (!(error instanceof Abandoned)) throw error;
  }
  if (turn.wasRefused) day.refusals++;
  day.checks.push(...turn.checks.map(({ rule }) => rule));
  if (turn.remedy !== null) day.checks.push('bad remedy');
  const breaches = turn.checks.filter(isNew);
  for (const check of breaches) if (RULES[check.rule].after === 'lasts') day.lasting.add(keyOf(check));
  // After a breach that ends the day, the environment's other breaches may only be its effects.
  const fatal = breaches.filter(({ rule }) => RULES[rule].after === 'ends');
  const groups =
    fatal.length > 0
      ? Map.groupBy(fatal, ({ env = turn.env }) => env.branch)
      : Map.groupBy(breaches, (check) => knownAs(check) ?? keyOf(check));
  for (const [first] of groups.values()) {
    const check = first as Check;
    const rule = fatal.length > 0 && turn.remedy !== null ? 'bad remedy' : check.rule;
    report({
      rule,
      key: keyOf(check),
      detail: check.detail,
      known: knownAs(check) ?? knownAs({ ...check, rule }),
    });
  }
  if (fatal.length === 0) return containers;
  turn.stage.trace((await turn.stage.observer.reports()).status.output);
  return null;
}

async function playSteps(plan: Plan, stage: Stage, transcript: readonly string[]): Promise<Day> {
  const day: Day = { steps: [], refusals: 0, checks: [], faults: [], lasting: new Set() };
  let running: readonly Container[] | null = [];
  for (const step of plan.steps(stage.model)) {
    const turn: Turn = new Turn(stage, environmentOf(step, stage.model), `${step.act} ${step.seed}`, running);
    day.steps.push(step);
    turn.env.acts.push(step.act);
    stage.record(`\n# ${day.steps.length}. ${step.act}`);
    const script = { parts: plan.parts, steps: [...day.steps] };
    running = await playStep(step, turn, day, (breach) => {
      day.faults.push({ ...breach, script, transcript: [...transcript] });
      stage.trace(
        `BREACH (${breach.known ?? 'new'}) ${breach.rule}: ${breach.detail}\nscript: ${formatScript(script)}`,
      );
    });
    if (running === null) break;
  }
  return day;
}
