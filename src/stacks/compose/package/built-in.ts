/** The packages that ship with swarmd (ADR 88). */

export const BUILT_IN_PACKAGES: readonly string[] = ['postgres', 'prometheus', 'redis', 'spark'];

/** The file of a built-in package, relative to the project's root. */
export function builtInPath(name: string): string {
  return `catalogue/${name}.yml`;
}
