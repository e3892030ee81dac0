/** Finds the ignored `.env` files that `up` gives to a build, and a commit does not. Vite and Next.js read them. */
import { readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { hasCode, systemErrorCode } from '../../../base/errors.ts';
import { shellWord } from '../../../base/shell-word.ts';
import { contextPaths, type Listing, readIgnored } from '../../../builds/context.ts';
import { readDockerfile } from '../../../builds/dockerfile.ts';
import type { BuildRecipe } from '../../../model/images/recipe.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { Checkout } from './checkout.ts';

/** A source of `.`, `*` or `.env…`, which the destination follows. */
const COPIES_DOT_ENV =
  /^[ \t]*(?:COPY|ADD)\b(?!.*--from=).*[ \t"](?:\.\/?|(?:\.\/)?(?:\*|\.env[^\s"]*))(?:",|[ \t]+\S)/im;

/** @param isUnnamed whether the command lacks `--secret-file` for a path. */
export async function contextWarnings(
  checkout: Checkout,
  builds: StackPlan['builds'],
  isUnnamed: (path: string) => boolean = () => true,
): Promise<string[]> {
  const warnings: string[] = [];
  for (const { key, recipe } of builds) {
    const copied = 'error' in recipe ? [] : await copiedEnvFiles(recipe);
    const ignored = checkout
      .list(
        'ignored',
        copied.map((file) => checkout.pathOf(file)),
      )
      .filter(isUnnamed);
    if (ignored.length > 0)
      warnings.push(
        `${key} is built without ${ignored.join(', ')}, which git ignores; if the build needs it, add ${ignored.map((path) => `--secret-file ${shellWord(path)}`).join(' ')}`,
      );
  }
  return warnings;
}

const listEnvFiles: Listing = async (directory) =>
  (await readdir(directory, { withFileTypes: true })).filter(
    (entry) => !entry.isDirectory() && /^\.env(?:\.|$)/.test(entry.name),
  );

async function copiedEnvFiles(recipe: BuildRecipe): Promise<string[]> {
  const { context, dockerfile } = recipe;
  try {
    if (!COPIES_DOT_ENV.test(await readDockerfile(recipe))) return [];
    const excluded = await readIgnored(context, resolve(context, dockerfile));
    return await Array.fromAsync(contextPaths(context, excluded, listEnvFiles), (name) =>
      join(context, name),
    );
  } catch (error) {
    // The commit may have a context that this checkout lacks, or other patterns.
    if (systemErrorCode(error) === 'ENOENT' || hasCode(error, 'COMPOSE')) return [];
    throw error;
  }
}
