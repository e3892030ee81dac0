/** Compares swarmd's build contexts with BuildKit's. One build takes many contexts, each with its own patterns. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { randomBelow } from '../../../src/base/random.ts';
import { findBuildx, runBuildx } from '../../../src/builds/buildx.ts';
import { contextPaths, readIgnored, withParents } from '../../../src/builds/context.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import type { Engine } from './engine.ts';

const DIRECTORIES = ['', 'a/', 'a/b/', 'a/b/a/', 'b/', '(dev)/', '.git/'];
const NAMES = ['c', 'k.pem', '.pem', '+x', '[id]', 'é😀', 'a b', '#1', '!n', '{a,b}', '^$|', 'C1'];
/** Half of all names in each directory. */
const PATHS = DIRECTORIES.flatMap((directory, offset) =>
  NAMES.filter((_, index) => index < 2 || (index + offset) % 2 === 0).map((name) => directory + name),
);

const WILDCARDS = [
  '*',
  '**',
  '***',
  '?',
  '??',
  '*.*',
  '.',
  '..',
  '',
  '[a-c]',
  '[^a]',
  '[!a]',
  '[[:upper:]]?',
];
const STARTS = ['', '', '', '', '', '**/', '**/', '/', './', ' ', '#', ' #', '**', '*/', '../', '/!'];
const ENDS = ['', '', '', '', '', '', '/', '/*', '/**', '**', '*', ' ', '\r', '/.', '/*/**', '\t'];

/** Each has up to 12 valid patterns, which are made from the paths so that they often match. */
export function generateDockerignores(seed: number, count: number): string[] {
  const random = seededRandom(seed);
  const oneIn = (bound: number): boolean => randomBelow(random, bound) === 0;
  const pick = (options: readonly string[]): string => options[randomBelow(random, options.length)] as string;
  const character = (one: string): string => {
    if (/[[\]]/.test(one)) return `\\${one}`;
    if (!oneIn(8)) return one;
    return pick(['?', '*', '**', `[${one}z]`.replace('[^', '[z^'), /[!-/]/.test(one) ? `\\${one}` : '\\w']);
  };
  const part = (name: string): string => (oneIn(5) ? pick(WILDCARDS) : Array.from(name, character).join(''));
  const line = (): string => {
    const names = pick(PATHS).split('/');
    const some = names.slice(oneIn(4) ? -1 : 0).slice(0, 1 + randomBelow(random, 4));
    const pattern = pick(STARTS) + some.map(part).join('/') + pick(ENDS);
    // An exception for the root is invalid.
    return (
      (oneIn(3) && /[^\s./!]/.test(pattern) && !pattern.includes('..') ? pick(['!', '!', '! ']) : '') +
      pattern
    );
  };
  const isValid = (text: string): boolean => !/^\s*[./]*![\s./]*$|!.*\.\./.test(text);
  return Array.from({ length: count }, () => {
    const lines = Array.from({ length: 1 + randomBelow(random, 12) }, line).filter(isValid);
    return (oneIn(10) ? '\uFEFF' : '') + (oneIn(4) ? pick(['*\n', '**\n', 'a\n']) : '') + lines.join('\n');
  });
}

export interface Difference {
  readonly dockerignore: string;
  readonly onlyDocker: readonly string[];
  readonly onlySwarmd: readonly string[];
}

/** Rejects if BuildKit refuses a pattern. */
export async function differencesFromBuildKit(
  engine: Engine,
  dockerignores: readonly string[],
): Promise<Difference[]> {
  const root = mkdtempSync(join(engine.host.directory, 'contexts-'));
  const contextOf = (index: number): string => join(root, `c${index}`);
  for (const [index, text] of dockerignores.entries())
    for (const path of [...PATHS, '.dockerignore']) {
      mkdirSync(dirname(join(contextOf(index), path)), { recursive: true });
      writeFileSync(join(contextOf(index), path), path === '.dockerignore' ? text : '');
    }
  await copyWithBuildKit(
    engine,
    root,
    dockerignores.map((_, index) => `c${index}`),
  );
  const differences: Difference[] = [];
  for (const [index, dockerignore] of dockerignores.entries()) {
    const paths = contextPaths(contextOf(index), await readIgnored(contextOf(index), null));
    const own = new Set((await Array.fromAsync(paths)).flatMap(withParents));
    const docker = new Set(readdirSync(join(root, `out/c${index}`), { recursive: true, encoding: 'utf8' }));
    const [onlyDocker, onlySwarmd] = [[...docker.difference(own)], [...own.difference(docker)]];
    if (onlyDocker.length + onlySwarmd.length > 0) differences.push({ dockerignore, onlyDocker, onlySwarmd });
  }
  rmSync(root, { recursive: true });
  return differences;
}

/** Copies each directory of `root` to `root/out`. */
async function copyWithBuildKit(engine: Engine, root: string, names: readonly string[]): Promise<void> {
  const env = { PATH: process.env['PATH'], HOME: root, DOCKER_HOST: `unix://${engine.socketPath}` };
  const user = { env, signal: new AbortController().signal };
  const argv = [
    ...((await findBuildx(user)) ?? []),
    ...['build', '--builder=default', '--progress=plain', `--output=${root}/out`],
    ...names.map((name) => `--build-context=${name}=${root}/${name}`),
    '-',
  ];
  const steps = names.map((name) => `COPY --from=${name} / /${name}/`);
  await runBuildx(user, argv, ['FROM scratch', ...steps].join('\n'), () => {});
}
