/**
 * The files that the builds of a commit see (ADR 179).
 * Invariant: a kept file is in a context only if its user has named it, and if it is no secret of the project. So
 * `COPY . .` puts no password into an image unasked.
 */
import { join } from 'node:path/posix';
import type { SourceValues } from '../../../../model/follow/values.ts';
import type { BuildSecret } from '../../../../model/images/recipe.ts';
import { SENT_LABEL } from '../../../../model/stack/sent-files.ts';
import { realPath, statTarget } from '../../../../projects/files.ts';
import type { ProjectFiles } from '../../../../projects/ports.ts';
import type { StackPlan } from '../../../../stacks/compose/load-stack.ts';
import { CommitFiles, ROOT } from '../git/commit-files.ts';
import type { GitObjects } from '../git/git-objects.ts';

export interface BuildFiles {
  readonly builds: StackPlan['builds'];
  readonly sources: ProjectFiles;
  /** The kept files that were read from `sources`, other than as secrets, by their paths from the root. */
  readonly given: ReadonlySet<string>;
}

/** @param files the commit with all of `kept`. */
export function buildFilesOf(
  plan: StackPlan,
  objects: GitObjects,
  files: CommitFiles,
  kept: SourceValues['files'],
): BuildFiles {
  // The files of secrets get paths that are in no context.
  const secrets = new Map<string, string>();
  const moved = (secret: BuildSecret): BuildSecret => {
    if (!('file' in secret) || statTarget(files, secret.file)?.type !== 'file') return secret;
    const file = `/secret-${secrets.size}`;
    secrets.set(file, realPath(files, secret.file));
    return { ...secret, file };
  };
  const builds = plan.builds.map(({ recipe, ...one }) => ({
    ...one,
    recipe: 'error' in recipe ? recipe : { ...recipe, secrets: recipe.secrets.map(moved) },
  }));
  const pathOf = (name: string): string => {
    const real = files.realPath(join(ROOT, name));
    return real.ok ? real.value : name;
  };
  // A secret is known by its content. Bound files also travel as secrets, and an empty file reveals nothing.
  const declared = plan.secrets.filter(({ data, labels }) => data !== '' && !(SENT_LABEL in labels));
  const named = Object.entries(kept).filter(
    ([name, { data, isNamed }]) =>
      isNamed === true &&
      !secrets.values().some((path) => path === pathOf(name)) &&
      !declared.some((secret) => secret.data === data),
  );
  const names = new Map(named.map(([name]) => [pathOf(name), name]));
  const [open, given] = [new CommitFiles(objects, Object.fromEntries(named)), new Set<string>()];
  const sources: ProjectFiles = {
    stat: (path) => (secrets.has(path) ? files : open).stat(secrets.get(path) ?? path),
    read(path) {
      const name = names.get(path);
      if (name !== undefined) given.add(name);
      return (secrets.has(path) ? files : open).read(secrets.get(path) ?? path);
    },
    list: (path) => open.list(path),
    readlink: (path) => open.readlink(path),
  };
  return { builds, sources, given };
}
