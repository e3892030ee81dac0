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
import { type Check, type Rule, RULES } from './promises.ts';
import { settle } from './settle.ts';
import { Abandoned, type Stage, Turn } from './turn.ts';
import { Observer } from './world/observer.ts';
import { createWorld } from './world/world.ts';

export interface Fault {
  readonly rule: Rule;
  readonly subject: string;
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
}

/** `watch` gets every command and its output. Rejects if the test itself fails. */
export async function playDay(plan: Plan, watch: (text: string) => void = () => {}): Promise<Day> {
  const { managers, ...project } = { ...SIMPLEST_SETTING, ...plan.parts };
  const model = newModel(project);
  const scene = await createWorld([...model.servers, ...model.spares, ...LAPTOPS]);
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
    return await playActs(plan, stage, transcript);
  } finally {
    closing.abort();
    await visits;
    scene.bed.remove();
  }
}

async function playActs(plan: Plan, stage: Stage, transcript: readonly string[]): Promise<Day> {
  const { model } = stage;
  const day: Day = { steps: [], refusals: 0, checks: [], faults: [] };
  const isNew = ({ holds, rule, subject = '' }: Check): boolean =>
    !holds && !day.faults.some((fault) => fault.rule === rule && fault.subject === subject);
  let before: readonly Container[] = [];
  for (const step of plan.steps(model)) {
    const env = environmentOf(step, model);
    const turn = new Turn(stage, env, `${step.act} ${step.seed}`, before);
    const trouble = model.trouble;
    day.steps.push(step);
    env.acts.push(step.act);
    stage.record(`\n# ${day.steps.length}. ${step.act}`);
    try {
      await ACTS[step.act]?.play(turn, env);
      if (!model.isOver) before = await settle(turn, isNew);
    } catch (error) {
      if (!(error instanceof Abandoned)) throw error;
    }
    if (turn.wasRefused) day.refusals++;
    day.checks.push(
      ...turn.checks.map(({ rule }) => rule),
      ...(turn.remedy === null ? [] : ['bad remedy' as const]),
    );
    // The other breaches of this act may only be effects of the one that ends the day.
    const last = turn.checks.find((check) => isNew(check) && RULES[check.rule].ends);
    const breaches =
      last === undefined
        ? turn.checks
        : [{ ...last, rule: turn.remedy === null ? last.rule : 'bad remedy' } as const];
    for (const { rule, subject = '', detail, env: harmed = env } of breaches.values().filter(isNew)) {
      const known = knownFaultOf({
        rule,
        subject,
        detail,
        env: harmed,
        act: step.act,
        turn,
        trouble: (trouble ?? model.trouble)?.kind,
      });
      const script = { parts: plan.parts, steps: [...day.steps] };
      day.faults.push({ rule, subject, detail, known, script, transcript: [...transcript] });
      stage.trace(`BREACH (${known ?? 'new'}) ${rule}: ${detail}\nscript: ${formatScript(script)}`);
    }
    if (last !== undefined) await turn.manager.try('swarmd status --all; swarmd ps -a');
    if (last !== undefined || model.isOver) break;
  }
  return day;
}
