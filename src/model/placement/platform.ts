/** Compares platform names, which kernels, images and Docker spell differently. */
import type { NodeDescription, Platform } from '../objects.ts';

/** Maps architecture aliases to the name that images use. */
const architectureAliases: Readonly<Record<string, string>> = {
  x86_64: 'amd64',
  'x86-64': 'amd64',
  aarch64: 'arm64',
  armhf: 'arm',
  armel: 'arm',
  armv6l: 'arm',
  armv7l: 'arm',
  i386: '386',
  i686: '386',
};

/** Normalizes an architecture (`x86_64` to `amd64`); unknown names are only lowercased. */
export function normalArchitecture(name: string): string {
  const lower = name.trim().toLowerCase();
  return Object.hasOwn(architectureAliases, lower) ? (architectureAliases[lower] as string) : lower;
}

/** Whether an image of platform `image` runs on `node`. An empty field matches anything. */
export function platformMatches(image: Platform, node: Platform): boolean {
  const osFits = image.os === '' || image.os.toLowerCase() === node.os.toLowerCase();
  const archFits =
    image.architecture === '' ||
    normalArchitecture(image.architecture) === normalArchitecture(node.architecture);
  return osFits && archFits;
}

/** The 32-bit programs that most 64-bit machines run. */
const narrower: ReadonlyMap<string, string> = new Map([
  ['amd64', '386'],
  ['arm64', 'arm'],
]);

/** The platforms whose programs the node can execute. The scheduler goes by its own alone. */
export function executablePlatforms({
  platform,
  emulates = [],
}: Pick<NodeDescription, 'platform' | 'emulates'>): Platform[] {
  const own = normalArchitecture(platform.architecture);
  return [own, ...emulates]
    .concat(narrower.get(own) ?? [])
    .map((architecture) => ({ os: platform.os, architecture }));
}

/** The platforms that some node executes besides its own, each once. */
export function foreignPlatforms(
  nodes: readonly Pick<NodeDescription, 'platform' | 'emulates'>[],
): Platform[] {
  const all = nodes.flatMap((node) => executablePlatforms(node).slice(1));
  return [...new Map(all.map((one) => [`${one.os}/${one.architecture}`, one])).values()];
}

/** Why an image of these platforms runs on none of the `nodes`, as a predicate of its name; null if it does. */
export function platformProblem(
  image: readonly Platform[],
  nodes: readonly Platform[],
  executable: readonly Platform[] = nodes,
): string | null {
  if (image.length === 0 || image.some((one) => executable.some((node) => platformMatches(one, node))))
    return null;
  const names = (all: readonly Platform[]): string =>
    [...new Set(all.map(({ os, architecture }) => `${os}/${normalArchitecture(architecture)}`))]
      .sort()
      .join(', ');
  return `is for the platform ${names(image)}, but the nodes have ${names(nodes)}; build it for them, or add such a node`;
}
