/** Reads a Dockerfile, and gives it BuildKit's platform arguments for the classic builder. */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { BuildRecipe } from '../model/images/recipe.ts';
import { isRemoteContext } from '../stacks/compose/service/build.ts';
import { baseImages, platformArgs } from './base-images.ts';

/** Empty if only the engine can fetch it. */
export async function readDockerfile(recipe: BuildRecipe): Promise<string> {
  const { context, dockerfile, dockerfileInline } = recipe;
  return (
    dockerfileInline ?? (isRemoteContext(context) ? '' : await readFile(resolve(context, dockerfile), 'utf8'))
  );
}

/** The images that a build names, in its Dockerfile or as contexts. */
export function usedImages({ args, additionalContexts }: BuildRecipe, dockerfile: string): string[] {
  const named = Object.values(additionalContexts).flatMap(
    (place) => /^docker-image:\/\/(.+)/.exec(place)?.[1] ?? [],
  );
  return [...baseImages(dockerfile, args), ...named];
}

const FROM = /^[ \t]*FROM\s+(?:--\S+\s+)*(\S+)(?:[ \t]+AS[ \t]+(\S+))?/gim;

/** The part before the first stage, whose arguments `FROM` can use. */
function preambleOf(dockerfile: string): string {
  return dockerfile.slice(0, Math.max(0, dockerfile.search(FROM)));
}

function platformNamesIn(text: string): Set<string> {
  return new Set(text.match(/\b(?:BUILD|TARGET)(?:PLATFORM|OS|ARCH|VARIANT)\b/g));
}

/** Gives the classic builder those of BuildKit's platform arguments that the Dockerfile mentions. */
export function withPlatformArgs(
  dockerfile: string,
  platforms: { readonly BUILD: string; readonly TARGET: string },
): { readonly dockerfile: string; readonly args: Record<string, string> } {
  const mentioned = platformNamesIn(dockerfile);
  const args = Object.entries(platformArgs(platforms))
    .filter(([name]) => mentioned.has(name))
    // A default in the Dockerfile takes precedence over an automatic value.
    .filter(([name]) => !new RegExp(`^[ \\t]*ARG\\s+${name}=(?!"?\\$)`, 'im').test(dockerfile));
  const global = platformNamesIn([preambleOf(dockerfile), ...(dockerfile.match(FROM) ?? [])].join('\n'));
  const declarations = Array.from(global, (name) => `ARG ${name}\n`).join('');
  return {
    // Parser directives must stay first.
    dockerfile: dockerfile.replace(/^\uFEFF?(?:#[^\n]*\n)*/, (comments) => comments + declarations),
    args: Object.fromEntries(args),
  };
}
