/** What a build has to know of its Dockerfile: the images that it uses, and BuildKit's platform arguments. */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { imageReferenceProblem } from '../model/image-reference.ts';
import { type BuildRecipe, isRemoteContext } from '../stacks/compose/service/build.ts';
import { substitute } from '../stacks/compose/substitute.ts';

/** Empty if only the engine can fetch it. */
export async function readDockerfile(recipe: BuildRecipe): Promise<string> {
  const { context, dockerfile, dockerfileInline } = recipe;
  return (
    dockerfileInline ?? (isRemoteContext(context) ? '' : await readFile(resolve(context, dockerfile), 'utf8'))
  );
}

const FROM = /^[ \t]*FROM\s+(?:--\S+\s+)*(\S+)(?:[ \t]+AS[ \t]+(\S+))?/gim;
const COPY_FROM = /^[ \t]*COPY\s+(?:--\S+\s+)*?--from=(\S+)/gim;

/** The part before the first stage, whose arguments `FROM` can use. */
function preambleOf(dockerfile: string): string {
  return dockerfile.slice(0, Math.max(0, dockerfile.search(FROM)));
}

/** The images of `FROM` and `COPY --from`, with their arguments filled in. */
export function baseImages(dockerfile: string, args: BuildRecipe['args']): string[] {
  const values = new Map(Object.entries(args));
  const expand = (word: string): string => {
    const result = substitute(word.replace(/["']/g, ''), (name) => values.get(name));
    return result.ok ? result.value.text : '';
  };
  for (const [, name = '', value = ''] of preambleOf(dockerfile).matchAll(/^[ \t]*ARG\s+(\w+)=(\S*)/gim))
    values.getOrInsert(name, expand(value));
  const stages = new Set<string | undefined>();
  const images: string[] = [];
  for (const [, word = '', stage] of [...dockerfile.matchAll(FROM), ...dockerfile.matchAll(COPY_FROM)]) {
    const image = expand(word);
    if (!stages.has(image) && imageReferenceProblem(image) === null) images.push(image);
    stages.add(stage?.toLowerCase());
  }
  return images;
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
  const args = Object.entries(platforms).flatMap(([side, PLATFORM]) => {
    const [OS = '', ARCH = '', VARIANT = ''] = PLATFORM.split('/');
    return (
      Object.entries({ PLATFORM, OS, ARCH, VARIANT })
        .map(([part, value]) => [side + part, value] as const)
        .filter(([name]) => mentioned.has(name))
        // A default in the Dockerfile takes precedence over an automatic value.
        .filter(([name]) => !new RegExp(`^[ \\t]*ARG\\s+${name}=(?!"?\\$)`, 'im').test(dockerfile))
    );
  });
  const global = platformNamesIn([preambleOf(dockerfile), ...(dockerfile.match(FROM) ?? [])].join('\n'));
  const declarations = Array.from(global, (name) => `ARG ${name}\n`).join('');
  return {
    // Parser directives must stay first.
    dockerfile: dockerfile.replace(/^\uFEFF?(?:#[^\n]*\n)*/, (comments) => comments + declarations),
    args: Object.fromEntries(args),
  };
}
