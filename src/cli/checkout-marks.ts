/** Identifies a project's checkout, without telling the cluster its path or its repository (ADR 169). */
import { spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, realpathSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';
import type { CliEnv } from './context.ts';

/** One mark outlasts a move, one a new clone in the same place, and one holds for a colleague's clone. */
export function checkoutMarks(cli: CliEnv, directory: string, file: string): string[] {
  try {
    const { ino, birthtimeNs } = statSync(directory, { bigint: true });
    const facts = [
      [hostname(), directory],
      ...(birthtimeNs > 0n ? [[`${ino} ${birthtimeNs}`]] : []),
      ...inRepository(cli, directory),
    ];
    return facts.map((one) => hash('sha256', JSON.stringify([...one, basename(file)])).slice(0, 16));
  } catch {
    return [];
  }
}

/** The path without its links; unchanged if it does not exist. */
export function withoutLinks(path: string): string {
  return existsSync(path) ? realpathSync(path) : path;
}

/**
 * The root of the checkout that has the directory; null if there is none. Like git, it searches from where the
 * directory's links lead. The result keeps those links if they lead to the root or above it.
 */
export function checkoutRoot(directory: string): string | null {
  const real = withoutLinks(directory);
  let root = real;
  for (; !existsSync(join(root, '.git')); root = dirname(root)) if (root === dirname(root)) return null;
  const linked = join(directory, relative(real, root));
  return withoutLinks(linked) === root ? linked : root;
}

/** What git prints in the checkout at `root`; undefined if there is none, or git fails. */
export function askGit({ env }: CliEnv, root: string | null, ...args: string[]): string | undefined {
  if (root === null) return undefined;
  const { status, stdout } = spawnSync('git', args, { cwd: root, env, encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}

/** The URL of the checkout's origin, without the token that it has in a CI job. */
export function originUrl(cli: CliEnv, root: string | null): string | undefined {
  return askGit(cli, root, 'config', '--get', 'remote.origin.url')?.replace(
    /(?<=^\w+:\/\/)[^/]*@|[?#].*/g,
    '',
  );
}

/** A second environment is a clone with another name, so the name is a part of the mark. */
function inRepository(cli: CliEnv, directory: string): string[][] {
  const root = checkoutRoot(directory);
  if (root === null) return [];
  // Its host and user depend on how a person has cloned it.
  const name = originUrl(cli, root)
    ?.replace(/(?:\.git)?\/?$/, '')
    .split(/[/:]/)
    .slice(-2)
    .join('/');
  const path = relative(withoutLinks(root), withoutLinks(directory));
  return name === undefined ? [] : [[name, path, basename(directory)]];
}
