/** What an installed package consists of, wherever its revisions are stored. */
import type { OptionValues, Package } from './package.ts';
import type { StackPackage } from '../../../model/stack/definition.ts';

/** Maximum length of an installation's name, which leaves room for the suffixes of its revisions and secrets. */
export const STACK_NAME_MAX = 40;

export interface Revision {
  readonly stack: string;
  /** Starts at 1. */
  readonly number: number;
  readonly name: string;
  readonly version: string;
  /** Creation time, in Unix milliseconds. */
  readonly at: number;
  /** Set if a config stores the revision, and not the stack. */
  readonly configId?: string;
  /** Its number in the stack's history. A config has one only if it is a copy. */
  readonly stackRevision?: number;
}

/** A package and the option values that the user set. */
export interface Release {
  readonly from: Package;
  readonly values: OptionValues;
}

/** The release as a revision stores it: without the values of secret options. */
export function storedRelease({ from, values }: Release): StackPackage {
  const { name, version, file, text, options } = from;
  const shown = [...values].filter(([option]) => options.get(option)?.type !== 'secret');
  return { name, version, file, text, values: Object.fromEntries(shown) };
}

export interface Installation {
  readonly stack: string;
  /** Oldest first. */
  readonly revisions: readonly Revision[];
  /** The stack's current revision, which `stack deploy` may have made; 0 if it has none. */
  readonly stackRevision: number;
  /** Content of the latest revision. */
  readonly current?: Release;
}
