/**
 * Runs the real `docker-compose config` and compares it with the loader.
 *
 * Compose prints a compose file in which everything is resolved: variables, env files, merges, short syntaxes and
 * units. So the loader must make the same stack of the original files as of that output. Variables, labels and
 * commands are also compared with the output directly.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { SwarmdError } from '../../../src/base/errors.ts';
import { ok, refuse } from '../../../src/base/result.ts';
import { loadStack, type StackPlan } from '../../../src/stacks/compose/load-stack.ts';
import { withVariableFiles } from '../../../src/stacks/compose/variables.ts';
import { EXPOSE_LABEL } from '../../../src/model/network/expose.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';

const HOME = '/nonexistent';

export interface Project {
  /** Absolute paths. */
  readonly files: readonly [string, ...string[]];
  readonly envFiles?: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

/** Compose's JSON; null if it refuses the files. */
export function composeConfig({ files, envFiles = [], env }: Project): Promise<string | null> {
  const variables = ['/dev/null', ...envFiles].flatMap((file) => ['--env-file', file]);
  const flags = ['-p', 'stack', '--profile', '*', ...files.flatMap((file) => ['-f', file]), ...variables];
  const { promise, resolve, reject } = Promise.withResolvers<string | null>();
  const options = { env: { ...env, HOME, PATH: process.env['PATH'] }, cwd: dirname(files[0]) };
  execFile('docker-compose', [...flags, 'config', '--format', 'json'], options, (error, stdout) => {
    if (error === null) resolve(stdout);
    else if (typeof error.code === 'number') resolve(null);
    else reject(error);
  });
  return promise;
}

/** Loads the project's files, or `text` in their place. */
export function loadProject({ files, envFiles = [], env }: Project, text?: string): StackPlan | SwarmdError {
  const all: Record<string, string | undefined> = { ...env, HOME, PATH: process.env['PATH'] };
  const environment = (name: string): string | undefined =>
    Object.hasOwn(all, name) ? all[name] : undefined;
  const variables = withVariableFiles(
    { environment, formerEnvironment: environment },
    envFiles.map((file) => ({ file, content: readFileSync(file) })),
  );
  if (!variables.ok) return new SwarmdError('COMPOSE', variables.reason);
  try {
    return loadStack({
      ...variables.value,
      sources:
        text === undefined
          ? files.map((file) => ({ file, text: readFileSync(file, 'utf8') }))
          : [{ file: 'reference.json', text }],
      stack: 'stack',
      profiles: ['*'],
      isProject: true,
      directory: dirname(files[0]),
      home: HOME,
      readFile: (path) => {
        try {
          return ok(readFileSync(path));
        } catch {
          return refuse(`no such file: ${path}`);
        }
      },
    });
  } catch (error) {
    if (error instanceof SwarmdError && error.code === 'COMPOSE') return error;
    throw error;
  }
}

interface ReferenceService {
  readonly environment?: Record<string, string | null>;
  readonly labels?: Record<string, string>;
  readonly expose?: string[];
  readonly command?: string[] | null;
}

/** Fails unless `plan` is the stack that Compose's `output` describes. */
export function assertSameStack(project: Project, plan: StackPlan, output: string): void {
  const reference = loadProject(project, output);
  if (reference instanceof SwarmdError) assert.fail(`Compose's output is refused: ${reference.message}`);
  assert.deepEqual(comparable(plan), comparable(reference));
  const { services } = JSON.parse(output.replaceAll('$$', '$')) as {
    services: Record<string, ReferenceService>;
  };
  assert.equal(plan.services.length, Object.keys(services).length);
  for (const { name, task } of plan.services) {
    const {
      environment = {},
      labels = {},
      command,
      expose,
    } = services[name.slice('stack_'.length)] ?? assert.fail(name);
    const env = Object.entries(environment).map(([key, value]) => (value === null ? key : `${key}=${value}`));
    assert.deepEqual(task.container.env, env.filter((line) => !/^(constraint|affinity):/.test(line)).sort());
    assert.deepEqual(task.container.labels, {
      ...labels,
      [STACK_LABEL]: 'stack',
      ...(expose && { [EXPOSE_LABEL]: expose.toSorted().join() }),
    });
    assert.deepEqual(task.container.args ?? [], command ?? []);
  }
}

/** Lists whose order has no meaning, and which Compose sorts. */
const UNORDERED = new Set(['hosts', 'ports', 'dependsOn', 'secrets', 'configs', 'networks']);

function comparable({ services, networks, secrets, configs, builds }: StackPlan): unknown {
  const used = JSON.stringify([services, builds]);
  const isUsed = ({ name }: { readonly name: string }): boolean => used.includes(`"${name}"`);
  const stack = {
    services,
    networks,
    secrets: secrets.filter(isUsed),
    configs: configs.filter(isUsed),
    builds: Object.fromEntries(builds.map(({ key, recipe }) => [key, recipe])),
  };
  // Compose prints the default directory of a secret or config, and a mount's target without a trailing slash.
  const text = JSON.stringify(stack)
    .replaceAll(/"file":\{"name":"(\/run\/secrets)?\//g, '"file":{"name":"')
    .replaceAll(/("target":"[^"]+)\/"/g, '$1"');
  return JSON.parse(text, (key, value: unknown) =>
    UNORDERED.has(key) && Array.isArray(value) ? value.toSorted(byText) : value,
  );
}

function byText(a: unknown, b: unknown): number {
  return JSON.stringify(a) < JSON.stringify(b) ? -1 : 1;
}
