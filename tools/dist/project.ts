/** The project as the build sees it: its directory, its manifest and its lock file. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';

/** The project's root directory. */
export const root: string = resolve(import.meta.dirname, '../..');

/** Architectures that are built, by Node's names. */
export const architectures = ['x64', 'arm64'] as const;
export type Architecture = (typeof architectures)[number];

/** The fields of a package.json that the build reads. */
export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  /** The older form of `license`. */
  readonly licenses?: readonly { readonly type: string }[];
}

/** The package.json in `directory`. */
export function readManifest(directory: string): Manifest {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as Manifest;
}

/** A package as package-lock.json pins it. `integrity` is a Subresource Integrity string such as `sha512-…`. */
export interface LockedPackage {
  readonly version: string;
  readonly integrity: string;
}

/** The lock file's entry at `path`, such as `node_modules/level`. */
export function lockedPackage(path: string): LockedPackage {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, Partial<LockedPackage>>;
  };
  const { version, integrity } = packages[path] ?? {};
  if (version === undefined || integrity === undefined)
    throw new Error(`package-lock.json does not pin ${path} with a digest`);
  return { version, integrity };
}
