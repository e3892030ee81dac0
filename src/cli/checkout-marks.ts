/** Identifies a project's checkout, without telling the cluster its path or its repository (ADR 169). */
import { hash } from 'node:crypto';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, join, relative } from 'node:path';

/** One mark outlasts a move, one a new clone in the same place, and one holds for a colleague's clone. */
export function checkoutMarks(directory: string, file: string): string[] {
  try {
    const { ino, birthtimeNs } = statSync(directory, { bigint: true });
    const facts = [
      [hostname(), directory],
      ...(birthtimeNs > 0n ? [[`${ino} ${birthtimeNs}`]] : []),
      ...inRepository(directory),
    ];
    return facts.map((one) => hash('sha256', JSON.stringify([...one, basename(file)])).slice(0, 16));
  } catch {
    return [];
  }
}

/** The root of the checkout that has the directory; null if there is none. */
export function checkoutRoot(directory: string): string | null {
  if (existsSync(join(directory, '.git'))) return directory;
  return directory === dirname(directory) ? null : checkoutRoot(dirname(directory));
}

/** A second environment is a clone with another name, so the name is a part of the mark. */
function inRepository(directory: string): string[][] {
  const root = checkoutRoot(directory);
  if (root === null) return [];
  const config = join(root, '.git', 'config');
  const [, url] =
    (existsSync(config) && /^\[remote "origin"\][^[]*?\burl = (.+)$/m.exec(readFileSync(config, 'utf8'))) ||
    [];
  // Its host and user depend on how a person has cloned it.
  const name = url
    ?.replace(/(?:\.git)?\/?$/, '')
    .split(/[/:]/)
    .slice(-2)
    .join('/');
  return name === undefined ? [] : [[name, relative(root, directory), basename(directory)]];
}
