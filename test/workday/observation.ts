/** What the promises may know: the engines' containers, the witnesses' reports, and the output of commands. */
import type { Environment } from './model.ts';
import { type Facts, type Role, serviceOf } from './project.ts';

/** A container that runs or is paused. */
export interface Container {
  readonly id: string;
  readonly startedAt: string;
  readonly server: string;
  /** Such as `shop_web`. It is empty if swarmd has not started the container. */
  readonly service: string;
  readonly image: string;
  /** By their path in the container. `volume` is empty for a bind. */
  readonly mounts: Readonly<Record<string, { readonly volume: string; readonly source: string }>>;
  /** It is null if the witness does not answer. */
  readonly facts: Facts | null;
}

export interface Status {
  readonly code: number | null;
  readonly output: string;
}

export interface Alert {
  readonly type: string;
  readonly timestamp: string;
  readonly text: string;
}

/** A running container as `ps` lists it. */
export interface Listed {
  readonly service: string;
  readonly image: string;
}

export interface Observation {
  /** The rows that were acknowledged before the containers were asked. */
  readonly rows: ReadonlyMap<Environment, readonly number[]>;
  readonly containers: readonly Container[];
  /** The environments that have just stored a visitor's order. */
  readonly serving: readonly Environment[];
}

export interface Reports {
  readonly status: Status;
  readonly listed: readonly Listed[];
  readonly alerts: readonly Alert[];
}

export function nameOf({ stack, release }: Environment, role: Role): string {
  return `${stack}_${serviceOf(release, role)}`;
}

export function containersOf(all: readonly Container[], env: Environment, role: Role): Container[] {
  return all.filter(({ service }) => service === nameOf(env, role));
}

export function parseFacts(text: string): Facts {
  return Object.fromEntries(
    text.matchAll(/^(\w+)=(.*)$/gm).map(([, name = '', value = '']) => [name, value]),
  );
}

/** Which of `rows` a database's file lacks. */
export function missingRows(rows: readonly number[], file: string): number[] {
  const stored = new Set(file.split(/\s+/).map(Number));
  return rows.filter((row) => !stored.has(row));
}

/** Commands that only show something. */
const LOOKS = /^swarmd (\S+ )?(ps|ls|logs|inspect|explain|doctor|status|commits|backups|events)\b/;

/** The first command in a message that would change something. It is in quotes, or ends a line after a colon. */
export function firstRemedy(message: string): string | undefined {
  // Every failed commit ends with this reminder, whatever the cause.
  return message
    .replace(/still follows its repository\. To stop that:.*/, '')
    .matchAll(
      /["`]((?:swarmd|docker) [^"`\n]+)["`]|: +((?:swarmd|docker) (?:up|compose|stack|service|volume|node|unpause)\b.*)$/gm,
    )
    .map(([, quoted, plain]) => quoted ?? plain ?? '')
    .find((command) => !LOOKS.test(command));
}
