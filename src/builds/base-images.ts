/** Finds the images that a Dockerfile names. It may miss some, so no guard relies on it. */
import { imageReferenceProblem } from '../model/image-reference.ts';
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

/** The words of each instruction, without quotes. */
function instructionsOf(dockerfile: string): string[][] {
  return dockerfile
    .split('\n')
    .map((line) => line.trimEnd())
    .filter((line) => line !== '' && !line.trimStart().startsWith('#'))
    .join('\n')
    .replace(/\\\n|["']/g, '')
    .split('\n')
    .map((line) => line.trim().split(/\s+/));
}

/** The images of `FROM`, `COPY --from` and `RUN --mount`, with their arguments filled in. */
export function baseImages(dockerfile: string, args: Args, automatic: Args = {}): string[] {
  const values = new Map(Object.entries({ ...automatic, ...args }));
  const expand = (word: string): string => {
    const result = substitute(word.slice(0, WORD_LENGTH_MAX), (name) =>
      values.get(name)?.slice(0, WORD_LENGTH_MAX),
    );
    return result.ok && result.value.text.length < WORD_LENGTH_MAX ? result.value.text : '';
  };
  const stages = new Set(['scratch']);
  const [bases, sources] = [new Set<string>(), new Set<string>()];
  let isPreamble = true;
  for (const words of instructionsOf(dockerfile)) {
    const [first = '', ...rest] = /^onbuild$/i.test(words[0] ?? '') ? words.slice(1) : words;
    const instruction = first.toUpperCase();
    const flags = rest.slice(
      0,
      rest.findIndex((word) => !word.startsWith('--')),
    );
    const [base = '', keyword = 'AS', stage = ''] = rest.slice(flags.length);
    if (instruction === 'ARG' && isPreamble) {
      for (const [, name, value = ''] of rest.map((word) => /^(\w+)=(.*)/.exec(word) ?? []))
        if (name !== undefined && !Object.hasOwn(args, name)) values.set(name, expand(value));
    } else if (instruction === 'FROM' && keyword.toUpperCase() === 'AS') {
      isPreamble = false;
      if (!stages.has(expand(base))) bases.add(expand(base));
      stages.add(stage.toLowerCase());
    } else if (instruction === 'COPY' || instruction === 'RUN') {
      for (const flag of flags) sources.add(expand(/[-=,]from=([^,]*)/.exec(flag)?.[1] ?? ''));
    }
  }
  const images = [...bases.union(sources.difference(stages))];
  return images.filter((image) => !/^\d*$/.test(image) && imageReferenceProblem(image) === null);
}
