/**
 * The only access to `../shared/data` and `../shared/cases`: test data that is not part of the project.
 *
 * Missing data skips its tests with a notice. With SWARMD_TEST_REQUIRE_DATA=1, which `.ci/run` sets when the directory
 * exists, it is an error instead, and test/run.ts checks that every file that imports this module ran (data-audit.ts).
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isDataRequired } from './data-audit.ts';

const DATA_DIRECTORY = resolve(import.meta.dirname, '../../../shared/data');

function unavailable(path: string, problem: string): null {
  const message = `../shared/data/${path} ${problem}`;
  if (isDataRequired())
    throw new Error(`${message}, so its tests cannot run; restore it or update the tests`);
  console.log(`notice: ${message}; its tests are skipped`);
  return null;
}

/** The absolute path of a file or directory of the data, or null if it is missing. */
export function dataPath(path: string): string | null {
  const absolute = join(DATA_DIRECTORY, path);
  return existsSync(absolute) ? absolute : unavailable(path, 'is missing');
}

/** The absolute path of a directory of `../shared/cases`, or null if it is missing. */
export function casesPath(name: string): string | null {
  return dataPath(`../cases/${name}`);
}

/** The text of a file, or null if it is missing or empty. */
export function readData(path: string): string | null {
  const absolute = dataPath(path);
  if (absolute === null) return null;
  const text = readFileSync(absolute, 'utf8');
  return text.trim() === '' ? unavailable(path, 'is empty') : text;
}

/** The texts of a directory's files that end in `suffix`, by name; empty if there are none. */
export function readDataFiles(directory: string, suffix: string): ReadonlyMap<string, string> {
  const absolute = dataPath(directory);
  if (absolute === null) return new Map();
  const names = readdirSync(absolute).filter((name) => name.endsWith(suffix));
  if (names.length === 0) unavailable(directory, `has no *${suffix} files`);
  return new Map(names.toSorted().map((name) => [name, readData(`${directory}/${name}`) ?? '']));
}

/** The content of `vectors/NAME.json`, or null if it is missing or has no cases. */
export function readVectorFile<Content>(name: string): Content | null {
  const path = `vectors/${name}.json`;
  const text = readData(path);
  if (text === null) return null;
  const content = JSON.parse(text) as Content & { readonly cases?: readonly unknown[] };
  return (content.cases?.length ?? 0) === 0 ? unavailable(path, 'has no cases') : content;
}

/** The cases of `vectors/NAME.json`, or null if there are none. */
export function readVectors<Case>(name: string): readonly Case[] | null {
  return readVectorFile<{ readonly cases: readonly Case[] }>(name)?.cases ?? null;
}
