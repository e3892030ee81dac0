/**
 * What is declared about a field of a service spec (ADR 91). The tables of this folder are plain data: the CLI and the
 * dashboard load them, so they must not import zod.
 */
import type { ValueType } from './values.ts';

export type HelpSection =
  'common' | 'health' | 'updates' | 'resources' | 'placement' | 'jobs' | 'network' | 'containers';

export interface Flag {
  readonly name: string;
  /** Absent: the command or the setting's reader adds the flag, because it differs between `create` and `update`. */
  readonly help?: { readonly section: HelpSection; readonly usage: string; readonly text: string };
  /** It may be given several times. With `add-rm`, `update` has `--NAME-add` and `--NAME-rm` instead. */
  readonly repeats?: 'add-rm' | 'as-is';
}

/** @param usage as in the help of `service create`: `-u, --user <user>`. */
export function flag(section: HelpSection, usage: string, text: string, repeats?: Flag['repeats']): Flag {
  const name = /--([a-z0-9-]+)/.exec(usage)?.[1] ?? '';
  return { name, help: { section, usage, text }, ...(repeats && { repeats }) };
}

/** The cards of a service's configuration in the dashboard, in order. */
export const displayGroups = [
  'General',
  'Selector',
  'Image',
  'Schedule',
  'Resources',
  'Autoscaling',
  'Placement',
  'Network',
  'Network policy',
  'Files and storage',
  'Dependencies',
  'Health checks',
  'Updates and restarts',
  'Container',
] as const;

export type DisplayGroup = (typeof displayGroups)[number];

/** How users and older nodes know a setting, or a part of one. */
export interface Names {
  readonly flag?: Flag;
  /** Further flags that its hand-written reader takes. */
  readonly otherFlags?: readonly Flag[];
  /** The path below a service in a compose file. */
  readonly key?: string;
  /** Its line in `inspect --pretty`. Without a group, the dashboard shows the setting in a form of its own. */
  readonly line?: { readonly label: string; readonly group?: DisplayGroup };
  /**
   * The feature level from which it may be present: "NAME needs feature level 6". With `workers`, the scheduler also keeps
   * such tasks off older workers. A released entry never changes.
   */
  readonly since?: { readonly level: number; readonly name: string; readonly workers?: true };
}

export interface Setting<V = unknown> extends Names {
  /** Makes it plain: its schema, the readers of its flag and key, its export and its line's text follow from this. */
  readonly value?: ValueType<V>;
  /** The syntaxes of a plain setting that are irregular, and have hand-written code. */
  readonly irregular?: readonly ('flag' | 'key')[];
  /** The value that is stored as an absent field, so that it is no change and every node can run it. */
  readonly absent?: V;
  /** The word with which its flag removes it. */
  readonly off?: string;
  /**
   * - `safe`: it has no effect outside the task.
   * - `reference`: it names another object, and admission checks it against the state.
   * - `grant`: some values need a grant, and `host-access.ts` must say which.
   */
  readonly access: 'safe' | 'reference' | 'grant';
  /** Docker's API has it. Otherwise an update through that API keeps the stored value. */
  readonly docker?: true;
  /** Any update keeps it if it is absent, because older clients do not send it. An empty value removes it. */
  readonly keptIfAbsent?: true;
  /** The members of its value that have names of their own. */
  readonly parts?: Readonly<Record<string, Names>>;
}

const SAFE_IN_DOCKER = { access: 'safe', docker: true } as const;

/** Declares settings that Docker's API has, and that are all `safe`. */
export function safeInDocker<T extends Record<string, Omit<Setting, 'access'>>>(settings: T) {
  const entries = Object.entries(settings).map(([field, one]) => [field, { ...one, ...SAFE_IN_DOCKER }]);
  return Object.fromEntries(entries) as { [K in keyof T]: T[K] & typeof SAFE_IN_DOCKER };
}

/** A field that only holds other settings. */
export interface Section extends Names {
  readonly fields: Table;
}

export type Table = Readonly<Record<string, Setting | Section>>;

/** One entry for every field of `T`: a new field does not compile until it is declared. */
export type Settings<T> = { readonly [K in keyof T]-?: Setting<NonNullable<T[K]>> | Section };

/** The fields of a table whose entries are a `Kind`. */
export type FieldsWith<Declared, Kind> = {
  [K in keyof Declared]: Declared[K] extends Kind ? K : never;
}[keyof Declared];
