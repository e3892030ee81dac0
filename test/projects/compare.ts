/** Runs one project through the same commands on both sides, and compares the facts after each. */
import { appendFileSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '../support/wait.ts';
import {
  type Difference,
  describeDifference,
  differencesOf,
  type Facts,
  unmatchedLines,
} from './differences.ts';
import { escapingLinks, extensionsOf, hazardsOf } from './hazards.ts';
import { oneShotsOf, type ProjectModel } from './model.ts';
import { Observer } from './observer.ts';
import type { Side, Sides } from './sides.ts';
import { loadStandIns, replacePrograms } from './stand-ins.ts';
import { DOWN_WITH_VOLUMES, type Step } from './steps.ts';

/** On a busy machine, one observation can take all of the time to settle. */
const ATTEMPTS_MIN = 3;

export interface Project {
  /** The name of its directory. */
  readonly name: string;
  /** `down -v` follows them. */
  readonly steps: readonly Step[];
  write(directory: string): void;
}

export interface Outcome {
  readonly failures: string[];
  readonly announced: string[];
  /** Compose's facts after each step that is not passive. */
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

interface StepOutcome {
  /** swarmd's standard error. */
  readonly said: string;
  readonly failure?: string;
  readonly isFatal?: true;
}

async function runStep(sides: Sides, name: string, step: Step): Promise<StepOutcome> {
  const run = (side: Side) => {
    if (step.edit !== undefined) appendFileSync(join(side.directoryOf(name), '.env'), `${step.edit}\n`);
    return side.exec(name, step.args);
  };
  const [expected, actual] = await Promise.all([run(sides.compose), run(sides.swarmd)]);
  if (expected.code !== (step.code ?? 0))
    throw new NotComparable(`Compose fails at ${step.args.join(' ')}: ${expected.stderr.slice(-400)}`);
  const said = actual.stderr;
  if (actual.code !== expected.code)
    return { said, failure: `exit code ${actual.code}\n${actual.stdout}${said}`, isFatal: true };
  if (step.read === undefined) return { said };
  const common = { project: name, compose: sides.compose };
  const [wanted, found] = await Promise.all([
    step.read({ ...common, side: sides.compose, stdout: expected.stdout }),
    step.read({ ...common, side: sides.swarmd, stdout: actual.stdout }),
  ]);
  if (wanted.length === 0) throw new NotComparable(`Compose has no result for ${step.args.join(' ')}`);
  const lines = unmatchedLines(wanted, found);
  return lines.length === 0 ? { said } : { said, failure: lines.join('; ') };
}

/** When a container starts a second time, its tmpfs gets the mode 755 of the mount point. swarmd's new one has the file's. */
function tmpfsFacts({ services }: ProjectModel): string[] {
  return Object.entries(services).flatMap(([name, { tmpfs = [], user }]) =>
    (user === undefined ? [] : tmpfs).flatMap((entry) =>
      ['access', 'content'].map((kind) => `${name} ${kind} ${entry.replace(/:.*/, '')}`),
    ),
  );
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
  let sinceMs = Date.now();
  try {
    for (const [index, step] of [...project.steps, DOWN_WITH_VOLUMES].entries()) {
      const title = `step ${index} (${step.args.join(' ')})`;
      const { said, failure, isFatal } = await runStep(sides, project.name, step);
      if (failure !== undefined) outcome.failures.push(`${title}: ${failure}`);
      if (isFatal) break;
      if (step.isPassive) continue;
      if (step.args[0] === 'up') saidByUp = said;
      if (['start', 'restart'].includes(step.args[0] ?? ''))
        for (const fact of tmpfsFacts(model)) reported.add(fact);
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
      sinceMs = Date.now();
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
  let isRemoved = false;
  try {
    const outcome = await runSteps(sides, project, model, settleMs);
    isRemoved = outcome.failures.length === 0;
    return outcome;
  } finally {
    if (!isRemoved)
      await Promise.all([compose, swarmd].map((side) => side.exec(project.name, DOWN_WITH_VOLUMES.args)));
    for (const side of [compose, swarmd]) rmSync(side.directoryOf(project.name), { recursive: true });
  }
}
