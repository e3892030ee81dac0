/** Runs one project through the same commands on both sides, and compares the facts after each. */
import { appendFileSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../support/wait.ts';
import { type Difference, describeDifference, differencesOf, type Facts } from './differences.ts';
import { escapingLinks, extensionsOf, hazardsOf } from './hazards.ts';
import { oneShotsOf, type ProjectModel } from './model.ts';
import { Observer } from './observer.ts';
import type { Side, Sides } from './sides.ts';
import { loadStandIns, replacePrograms } from './stand-ins.ts';

/** On a busy machine, one observation can take all of the time to settle. */
const ATTEMPTS_MIN = 3;

export interface Step {
  readonly args: readonly string[];
  /** A line that is added to `.env` first. */
  readonly edit?: string;
  /** Compose's exit code, if not 0. The command's output is then compared too. */
  readonly code?: number;
}

export interface Project {
  /** The name of its directory. */
  readonly name: string;
  readonly steps: readonly Step[];
  write(directory: string): void;
}

export interface Outcome {
  readonly failures: string[];
  readonly announced: string[];
  /** Compose's facts after each step. */
  readonly facts: Facts[];
  /** How many of swarmd's nodes ran a part of the project. */
  nodes: number;
}

/** The project must not run here, or does not run under Compose with stand-ins. */
export class NotComparable extends Error {}

async function prepare(side: Side, compose: Side, project: Project): Promise<ProjectModel> {
  const directory = side.directoryOf(project.name);
  mkdirSync(directory, { recursive: true });
  project.write(directory);
  const [link] = escapingLinks(directory);
  if (link !== undefined) throw new NotComparable(`a link leaves the project: ${link}`);
  const config = await compose.exec(project.name, ['config', '--format=json', '--no-env-resolution']);
  if (config.code !== 0) throw new NotComparable(`Compose refuses it: ${config.stderr}`);
  const model = JSON.parse(
    config.stdout.replaceAll(compose.directoryOf(project.name), directory),
  ) as ProjectModel;
  const hazards = hazardsOf(model, directory);
  hazards.push(...extensionsOf((await compose.exec(project.name, ['config'])).stdout));
  if (hazards.length > 0) throw new NotComparable(`it could reach this machine: ${hazards.join(', ')}`);
  if (Object.values(model.services).some(({ image }) => image?.includes('@')))
    throw new NotComparable('a stand-in cannot have the digest of an image');
  if (oneShotsOf(model).some((name) => model.services[name]?.environment?.['STAND_IN_EXIT'] === undefined))
    throw new NotComparable('it waits for a service to end, and stand-ins end only with STAND_IN_EXIT');
  replacePrograms(model, directory);
  return model;
}

/** Runs a step on both sides. Returns swarmd's standard error, and how the commands' results differ. */
async function runStep(sides: Sides, name: string, step: Step): Promise<{ said: string; failure?: string }> {
  const run = (side: Side) => {
    if (step.edit !== undefined) appendFileSync(join(side.directoryOf(name), '.env'), `${step.edit}\n`);
    return side.exec(name, step.args);
  };
  const [expected, actual] = await Promise.all([run(sides.compose), run(sides.swarmd)]);
  if (expected.code !== (step.code ?? 0))
    throw new NotComparable(`Compose fails at ${step.args.join(' ')}: ${expected.stderr.slice(-400)}`);
  const said = actual.stderr;
  if (actual.code !== expected.code)
    return { said, failure: `exit code ${actual.code}\n${actual.stdout}${said}` };
  if (step.code !== undefined && actual.stdout !== expected.stdout)
    return {
      said,
      failure: `printed ${JSON.stringify(actual.stdout)}, not ${JSON.stringify(expected.stdout)}`,
    };
  return { said };
}

async function runSteps(
  sides: Sides,
  project: Project,
  model: ProjectModel,
  settleMs: number,
): Promise<Outcome> {
  const compose = new Observer(sides.compose, project.name, model);
  const swarmd = new Observer(sides.swarmd, project.name, model);
  const outcome: Outcome = { failures: [], announced: [], facts: [], nodes: 0 };
  const reported = new Set<string>();
  let saidByUp = '';
  try {
    for (const [index, step] of project.steps.entries()) {
      const title = `step ${index} (${step.args.join(' ')})`;
      const sinceMs = Date.now();
      const { said, failure } = await runStep(sides, project.name, step);
      if (failure !== undefined)
        return { ...outcome, failures: [...outcome.failures, `${title}: ${failure}`] };
      if (step.args[0] === 'up') saidByUp = said;
      const deadlineMs = performance.now() + settleMs;
      let attempts = 0;
      // Compose returns before its containers are ready, so only a difference that lasts counts.
      const settled = async (): Promise<Difference[] | undefined> => {
        const [expected, actual] = await Promise.all([
          compose.observe(index, sinceMs),
          swarmd.observe(index, sinceMs),
        ]);
        const found = differencesOf(expected, actual, saidByUp).filter(({ fact }) => !reported.has(fact));
        const mayRetry = ++attempts < ATTEMPTS_MIN || performance.now() < deadlineMs;
        if (found.some((one) => one.announcement === undefined) && mayRetry) return undefined;
        outcome.facts.push(expected);
        return found;
      };
      for (const one of await waitFor(title, settled, { timeoutMs: settleMs + 60_000, everyMs: 500 })) {
        reported.add(one.fact);
        outcome[one.announcement === undefined ? 'failures' : 'announced'].push(
          `${title}: ${describeDifference(one)}`,
        );
      }
      outcome.nodes = swarmd.hosts.size;
    }
    return outcome;
  } finally {
    await Promise.all([compose.close(), swarmd.close()]);
  }
}

/** Each fact is reported once, at the first step after which it still differs when `settleMs` have passed. */
export async function compareProject(sides: Sides, project: Project, settleMs: number): Promise<Outcome> {
  const { compose, swarmd } = sides;
  const model = await prepare(compose, compose, project);
  await prepare(swarmd, compose, project);
  await loadStandIns(model, compose.engines[0], swarmd.engines);
  try {
    return await runSteps(sides, project, model, settleMs);
  } finally {
    await Promise.all([compose, swarmd].map((side) => side.exec(project.name, ['down', '-v'])));
    for (const side of [compose, swarmd]) rmSync(side.directoryOf(project.name), { recursive: true });
  }
}
