/** Finds the images that a Dockerfile names. It may miss some, so no guard relies on it. */
import { imageReferenceProblem } from '../model/image-reference.ts';
import type { BuiltBase } from '../model/images/builds.ts';
import type { BuildRecipe } from '../model/images/recipe.ts';
import { clusterReference, engineImage, imageName } from '../model/images/reference.ts';
import { substitute } from '../stacks/compose/substitute.ts';

type Args = Readonly<Record<string, string>>;

/** Longer than any reference. Without a limit, each `ARG A=$A$A` would double a value. */
const WORD_LENGTH_MAX = 512;

/** The arguments that BuildKit defines by itself, such as TARGETARCH. */
export function platformArgs(platforms: { readonly BUILD: string; readonly TARGET: string }): Args {
  const entries = Object.entries(platforms).flatMap(([side, PLATFORM]) => {
    const [OS = '', ARCH = '', VARIANT = ''] = PLATFORM.split('/');
    return Object.entries({ PLATFORM, OS, ARCH, VARIANT }).map(
      ([part, value]) => [side + part, value] as const,
    );
  });
  return Object.fromEntries(entries);
}

interface Word {
  /** Without quotes and line continuations. */
  readonly text: string;
  /** Its place in the Dockerfile. */
  readonly start: number;
  readonly end: number;
}

interface Mention extends Word {
  /** The part of the word that names the image, such as `from=$BASE`. */
  readonly written: string;
  readonly image: string;
}

/** The words of each instruction. The lines of a here-document are no instructions. */
export function instructionsOf(dockerfile: string): Word[][] {
  // Comments, empty lines and continuations become NULs, so that each word keeps its position.
  const masked = dockerfile.replace(/(?<![^\n])[^\S\n]*(?:#[^\n]*)?\n|\\[^\S\n]*\n/g, ({ length }) =>
    '\0'.repeat(length),
  );
  const lines = Array.from(masked.matchAll(/[^\n]+/g), (line) =>
    Array.from(line[0].matchAll(/[^\s\0](?:\S*[^\s\0])?/g), ({ 0: word, index }) => ({
      text: word.replace(/["'\0]/g, ''),
      start: line.index + index,
      end: line.index + index + word.length,
    })),
  );
  const texts = lines.map((words) => words.map(({ text }) => text).join(' '));
  const lastLines = new Map(texts.map((text, index) => [text, index]));
  let skippedTo = -1;
  return lines.filter((words, index) => {
    if (index <= skippedTo) return false;
    skippedTo = index;
    for (const delimiter of words.flatMap(({ text }) => /^\d*<<-?(.+)/.exec(text)?.[1] ?? []))
      if ((lastLines.get(delimiter) ?? 0) > skippedTo) skippedTo = texts.indexOf(delimiter, skippedTo + 1);
    return true;
  });
}

/** The images of `FROM`, `COPY --from` and `RUN --mount`, with their arguments filled in. */
export function baseImages(dockerfile: string, args: Args, automatic: Args = {}): string[] {
  return [...new Set(mentionsIn(dockerfile, args, automatic).map(({ image }) => image))];
}

/**
 * Makes a build use its stack's earlier images: `FROM base` becomes `FROM swarmd.internal/base:DIGEST`.
 * A tag `base` would replace the engine's image of that name, and a named context would replace a stage of that name.
 */
export function withBuiltBases(
  recipe: BuildRecipe,
  bases: readonly BuiltBase[],
  platform: string,
): BuildRecipe {
  if (bases.length === 0) return recipe;
  const built = new Map(
    bases.flatMap(({ image, tags, digest }) =>
      [image, ...tags].map(
        (name) => [imageName(name), engineImage(clusterReference(image, digest))] as const,
      ),
    ),
  );
  const exact = (image: string): string =>
    image.includes('@') ? image : (built.get(imageName(image)) ?? image);
  const contexts = Object.entries(recipe.additionalContexts).map(
    ([name, place]) => [name, place.replace(/(?<=^docker-image:\/\/).+/, exact)] as const,
  );
  const { dockerfileInline: dockerfile = '' } = recipe;
  const automatic = platformArgs({ BUILD: platform, TARGET: recipe.platform ?? platform });
  const mentions = mentionsIn(dockerfile, recipe.args, automatic)
    .filter(({ image }) => exact(image) !== image && !Object.hasOwn(recipe.additionalContexts, image))
    .sort((a, b) => a.start - b.start);
  const parts = mentions.map(
    ({ text, start, written, image }, index) =>
      dockerfile.slice(mentions[index - 1]?.end, start) +
      (written === text ? exact(image) : text.replace(written, `from=${exact(image)}`)),
  );
  return {
    ...recipe,
    ...(parts.length > 0 && { dockerfileInline: parts.join('') + dockerfile.slice(mentions.at(-1)?.end) }),
    additionalContexts: Object.fromEntries(contexts),
    // No registry has these images.
    pull: false,
  };
}

function mentionsIn(dockerfile: string, args: Args, automatic: Args): Mention[] {
  const values = new Map(Object.entries({ ...automatic, ...args }));
  const expand = (word: string): string => {
    const result = substitute(word.slice(0, WORD_LENGTH_MAX), (name) =>
      values.get(name)?.slice(0, WORD_LENGTH_MAX),
    );
    return result.ok && result.value.text.length < WORD_LENGTH_MAX ? result.value.text : '';
  };
  const stages = new Set(['scratch']);
  const [bases, sources]: [Mention[], Mention[]] = [[], []];
  let isPreamble = true;
  for (const words of instructionsOf(dockerfile)) {
    const [first, ...rest] = /^onbuild$/i.test(words[0]?.text ?? '') ? words.slice(1) : words;
    const instruction = first?.text.toUpperCase();
    const flags = rest.slice(
      0,
      rest.findIndex(({ text }) => !text.startsWith('--')),
    );
    const [base, keyword, stage] = rest.slice(flags.length);
    if (instruction === 'ARG' && isPreamble) {
      for (const [, name, value = ''] of rest.map(({ text }) => /^(\w+)=(.*)/.exec(text) ?? []))
        if (name !== undefined && !Object.hasOwn(args, name)) values.set(name, expand(value));
    } else if (instruction === 'FROM' && base !== undefined && /^as$/i.test(keyword?.text ?? 'AS')) {
      isPreamble = false;
      const image = expand(base.text);
      if (!stages.has(image)) bases.push({ ...base, written: base.text, image });
      if (stage !== undefined) stages.add(stage.text.toLowerCase());
    } else if (instruction === 'COPY' || instruction === 'RUN') {
      for (const flag of flags) {
        const [written = '', name = ''] = /(?<=[-=,])from=([^,]*)/.exec(flag.text) ?? [];
        sources.push({ ...flag, written, image: expand(name) });
      }
    }
  }
  return [...bases, ...sources.filter(({ image }) => !stages.has(image))].filter(
    ({ image }) => !/^\d*$/.test(image) && imageReferenceProblem(image) === null,
  );
}
