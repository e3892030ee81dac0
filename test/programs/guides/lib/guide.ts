/** Runs the commands of a page on fresh servers, and compares their output with the page. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { projectRoot } from '../../../../tools/imports/check.ts';
import { makeTestBed } from '../../../e2e/lib/hosts.ts';
import { isShownBy, type Step, stepsOf } from './page.ts';
import { Scene } from './scene.ts';

type Hook = (scene: Scene) => Promise<unknown>;

export interface Guide {
  /** The path from the repository's root. */
  readonly page: string;
  readonly servers: number;
  /** The laptop has swarmd in its PATH. Its engine is not started. */
  readonly laptop?: boolean;
  readonly prepare: Hook;
  /** Each hook runs once, before the first command that contains its key. `KEY@2` means the second. */
  readonly before?: Readonly<Record<string, Hook>>;
  /** The real values of texts in the page's commands, files and output, such as ids and URLs. */
  readonly values?: Readonly<Record<string, string | ((scene: Scene) => string | Promise<string>)>>;
  /** Further commands that only look, and may therefore be repeated. */
  readonly reads?: RegExp;
}

/** A reader takes some seconds between commands, so those that only look are repeated until they match. */
const READS = /^curl |^swarmd (\w+ )?(ls|ps|ca|status|logs|inspect)\b/;

async function withValues(guide: Guide, scene: Scene, text: string): Promise<string> {
  let result = text;
  for (const [shown, value] of Object.entries(guide.values ?? {})) {
    if (!result.includes(shown)) continue;
    result = result.split(shown).join(typeof value === 'string' ? value : await value(scene));
  }
  return result;
}

function hooksOf(guide: Guide, steps: readonly Step[]): { step: Step; hook: Hook }[] {
  return Object.entries(guide.before ?? {}).map(([key, hook]) => {
    const [, part = key, nth = 1] = /^(.*)@(\d+)$/.exec(key) ?? [];
    const step = steps.filter(({ command }) => command.includes(part))[Number(nth) - 1];
    return { step: step ?? assert.fail(`${guide.page} has no command for the hook "${key}"`), hook };
  });
}

async function writeFiles(guide: Guide, scene: Scene, step: Step): Promise<void> {
  const machine = scene.on(step.machine);
  for (const { path, from, to } of step.edits) {
    let text = await withValues(guide, scene, to);
    if (from !== null) {
      const parts = `${await machine.sh(`cat ${path}`)}\n`.split(await withValues(guide, scene, from));
      assert.equal(parts.length, 2, `${path} must contain this once:\n${from}`);
      text = parts.join(text);
    }
    await machine.write(path, text);
  }
}

/** Returns how the command's result differs from the page, or null. */
async function runCommand(guide: Guide, scene: Scene, step: Step, waitMs: number): Promise<string | null> {
  const command = await withValues(guide, scene, step.command);
  const isRead = READS.test(command) || guide.reads?.test(command);
  const deadlineMs = performance.now() + (isRead ? waitMs : 0);
  const index = scene.outputs.length;
  for (let pauseMs = 250; ; pauseMs = Math.min(2 * pauseMs, 3_000)) {
    const { code, stdout } = await scene.on(step.machine).exec(`exec 2>&1\n${command}`);
    scene.outputs[index] = stdout;
    if (code === step.exitCode && isShownBy(await withValues(guide, scene, step.shown), stdout)) return null;
    if (performance.now() >= deadlineMs)
      return code === step.exitCode ? 'the page shows other output' : `exit code ${code}`;
    await delay(pauseMs);
  }
}

/** With `show`, it prints every real output, and fails only at the end. */
export async function runGuide(guide: Guide, show = false): Promise<void> {
  const steps = stepsOf(readFileSync(join(projectRoot, guide.page), 'utf8'));
  assert.ok(steps.length > 0, `${guide.page} has no commands`);
  const hooks = hooksOf(guide, steps);
  const names = Array.from({ length: guide.servers }, (_, index) => `server${index + 1}`);
  if (guide.laptop) names.push('laptop');
  const scene = new Scene(await makeTestBed({ hosts: names.length }), names);
  const mismatches: string[] = [];
  try {
    await scene.start();
    await guide.prepare(scene);
    for (const step of steps) {
      await writeFiles(guide, scene, step);
      for (const { hook } of hooks.filter((one) => one.step === step)) await hook(scene);
      const problem = await runCommand(guide, scene, step, show ? 10_000 : 60_000).catch(String);
      const verdict = problem === null ? '' : `^^^ MISMATCH: ${problem}\n`;
      const transcript = `${step.machine}$ ${step.command}\n${scene.outputs.at(-1)}${verdict}`;
      if (show) process.stdout.write(transcript);
      else assert.ok(problem === null, transcript);
      if (problem !== null) mismatches.push(step.command);
    }
  } finally {
    scene.bed.remove();
  }
  assert.ok(mismatches.length === 0, `${guide.page} differs at:\n${mismatches.join('\n')}`);
}
