/** Versions of swarmd, ordered as in Semantic Versioning 2.0.0, section 11. */

/** The version in the output of `swarmd --version`; null for any other text. */
export function parseVersionOutput(output: string): string | null {
  return /^swarmd (\d+\.\d+\.\d+[\w.+-]*)$/.exec(output.trim())?.[1] ?? null;
}

/** Negative if `a` is older than `b`, positive if newer, else 0. A pre-release is older than its release. */
export function compareVersions(a: string, b: string): number {
  const [left, right] = [split(a), split(b)];
  return (
    compareIdentifiers(left.release, right.release) ||
    Number(left.preRelease.length === 0) - Number(right.preRelease.length === 0) ||
    compareIdentifiers(left.preRelease, right.preRelease)
  );
}

function split(version: string): { release: string[]; preRelease: string[] } {
  const [, release = '', preRelease] = /^([^-+]*)(?:-([^+]*))?/.exec(version) ?? [];
  return { release: release.split('.'), preRelease: preRelease?.split('.') ?? [] };
}

function compareIdentifiers(left: readonly string[], right: readonly string[]): number {
  for (const [index, a] of left.entries()) {
    const b = right[index];
    if (b === undefined) break;
    if (a === b) continue;
    const [isNumberA, isNumberB] = [/^\d+$/.test(a), /^\d+$/.test(b)];
    if (isNumberA && isNumberB) return Number(a) - Number(b);
    if (isNumberA !== isNumberB) return isNumberA ? -1 : 1;
    return a < b ? -1 : 1;
  }
  return left.length - right.length;
}
