/** The commands of a comparison, and how the result of each is read. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Side } from './sides.ts';

export interface StepResult {
  readonly stdout: string;
  readonly project: string;
  /** The side that ran the command. */
  readonly side: Side;
  readonly compose: Side;
}

export interface Step {
  readonly args: readonly string[];
  /** A line that is added to `.env` first. */
  readonly edit?: string;
  /** Compose's exit code, if not 0. */
  readonly code?: number;
  /** The lines that must be the same on both sides, in any order. */
  readonly read?: (result: StepResult) => string[] | Promise<string[]>;
  /** It starts and ends no container, so the facts are not collected until after the next step that does. */
  readonly isPassive?: true;
}

export const linesOf = ({ stdout }: StepResult): string[] =>
  stdout.split(/\r?\n/).filter((line) => line !== '');

function leavesOf(value: unknown, path: string): string[] {
  return typeof value === 'object' && value !== null && Object.keys(value).length > 0
    ? Object.entries(value).flatMap(([key, inner]) => leavesOf(inner, `${path}.${key}`))
    : [`${path}=${JSON.stringify(value)}`];
}

/** What the printed file means to Compose, whatever its syntax. */
async function meaningOf({ stdout, project, side, compose }: StepResult): Promise<string[]> {
  const directory = compose.directoryOf(project);
  const file = join(directory, `printed-by-${side.engines[0].host.name}.yaml`);
  writeFileSync(file, stdout.replaceAll(side.directoryOf(project), directory));
  const read = await compose.exec(project, ['-f', file, 'config', '--format=json']);
  rmSync(file);
  if (read.code !== 0) throw new Error(`Compose cannot read the output of config: ${read.stderr}`);
  return leavesOf(JSON.parse(read.stdout), '').filter((line) => !line.startsWith('.x-'));
}

export const UP: Step = { args: ['up', '-d'] };
export const DOWN: Step = { args: ['down'] };
export const DOWN_WITH_VOLUMES: Step = { args: ['down', '-v'] };

/** For the time after the first `up`. Later, swarmd's `logs` includes replaced tasks. */
export const QUERIES: readonly Step[] = [
  { args: ['config'], read: meaningOf, isPassive: true },
  { args: ['ps', '-a', '--format', '{{.Service}} {{.State}} {{.ExitCode}}'], read: linesOf, isPassive: true },
  { args: ['logs', '--no-log-prefix'], read: linesOf, isPassive: true },
];

/** Copies a file of the project to `SERVICE:PATH`, and back. */
export function copySteps(file: string, target: string): Step[] {
  const read = ({ side, project }: StepResult): string[] => [
    readFileSync(join(side.directoryOf(project), 'copied'), 'utf8'),
  ];
  return [
    { args: ['cp', file, target], isPassive: true },
    { args: ['cp', target, 'copied'], read, isPassive: true },
  ];
}

/** Builds with a value that no earlier build had, and looks for it in the engine's images. */
export function buildStep(argument: string, value: string): Step {
  const read = async ({ side }: StepResult): Promise<string[]> => {
    const images = await side.engines[0].callJson<{ Labels: { built?: string } | null }[]>({
      method: 'GET',
      path: '/images/json',
    });
    return images.flatMap(({ Labels }) => Labels?.built ?? []).filter((built) => built.endsWith(value));
  };
  return { args: ['build'], edit: `${argument}=${value}`, read, isPassive: true };
}
