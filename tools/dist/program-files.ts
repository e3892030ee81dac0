/** The files that the program reads at run time through `readProgramFile`; package.json's `files` must ship them too. */
import { globSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './project.ts';

const PATTERNS = [
  'catalogue/*',
  'completions/*',
  'examples/hello/compose.yml',
  'examples/swarmd.service',
  'packaging/**',
  'schemas/*',
];

/** Their paths, relative to the project's root. */
export function programFiles(): string[] {
  return globSync(PATTERNS, { cwd: root })
    .filter((path) => statSync(join(root, path)).isFile())
    .toSorted();
}
