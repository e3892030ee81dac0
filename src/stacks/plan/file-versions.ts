/**
 * Versions of a stack's secrets and configs. They are immutable, so new content becomes a new object: `shop_site`, then
 * `shop_site.v2` (ADR 23).
 *
 * - Only objects of the stack count as versions.
 * - A name reveals nothing about the content.
 * - A version that a service, its rollback or a live task could need is never pruned.
 */
import { configIdsOf, neededSecretIdsOf } from '../../model/file-references.ts';
import { type Config, type Secret, type Service, STACK_LABEL, type Task } from '../../model/objects.ts';
import { routeFileIds } from '../../model/routes/files.ts';
import type { SecretSpec, ServiceSpec, TaskSpec } from '../../model/spec.ts';
import type { StackDefinition } from '../../model/stack/definition.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import { isTerminalState } from '../../model/task-state.ts';
import { located, mapServiceFiles } from './resolve.ts';

export const fileKinds = ['secret', 'config'] as const;
export type FileKind = (typeof fileKinds)[number];
export type FileObject = Secret | Config;

/** A secret or config of the cluster. */
export interface StackFile {
  readonly kind: FileKind;
  readonly object: FileObject;
}

type ExistingFiles = Readonly<Record<`${FileKind}s`, readonly FileObject[]>>;

/** The name without its version suffix, and the number in that suffix. */
export function splitVersion(name: string): { readonly stem: string; readonly number: number } {
  const [, stem = name, digits = '1'] = /^(.*)\.v([1-9]\d{0,8})$/.exec(name) ?? [];
  return { stem, number: Number(digits) };
}

/** The existing secrets or configs, indexed for one definition. */
export class FileVersions {
  readonly #stack: string;
  readonly #declared: ReadonlySet<string>;
  readonly #byName = new Map<string, FileObject>();
  readonly #byStem = new Map<string, FileObject[]>();

  constructor(definition: StackDefinition, kind: FileKind, existing: readonly FileObject[]) {
    this.#stack = definition.name;
    const own = definition[`${kind}s`].map(({ name }) => name);
    this.#declared = new Set([...own, ...definition.external[`${kind}s`]]);
    for (const object of existing) {
      const { name } = object.spec;
      const { stem } = splitVersion(name);
      this.#byName.set(name, object);
      if (stem !== name) this.#byStem.getOrInsert(stem, []).push(object);
    }
  }

  named(name: string): FileObject | undefined {
    return this.#byName.get(name);
  }

  /** The stack's versions of `name`, newest first. An object that is declared in its own right is not one. */
  of(name: string): FileObject[] {
    const later = (this.#byStem.get(name) ?? [])
      .filter(({ spec }) => !this.#declared.has(spec.name))
      .sort((a, b) => splitVersion(b.spec.name).number - splitVersion(a.spec.name).number);
    const first = this.#byName.get(name);
    const all = first === undefined ? later : [...later, first];
    return all.filter(({ spec }) => spec.labels[STACK_LABEL] === this.#stack);
  }

  /** The name of the next version of `name`, above all existing ones, including those of other stacks. */
  next(name: string): string {
    const numbers = (this.#byStem.get(name) ?? []).map(({ spec }) => splitVersion(spec.name).number);
    let number = numbers.reduce((most, one) => Math.max(most, one), 1) + 1;
    while (this.#declared.has(`${name}.v${number}`)) number++;
    return `${name}.v${number}`;
  }
}

export interface VersionOptions {
  /** Whether the existing object has the desired payload. */
  hasPayload(kind: FileKind, object: FileObject, desired: SecretSpec): boolean;
  /** The definition is a revision, so its names are those of versions already. */
  readonly isRevision: boolean;
}

export interface ChosenVersions {
  /** The definition, with each secret and config named after the version that has its content, or a new version. */
  readonly definition: StackDefinition;
  /** The versions that were not chosen, newest first, by `KIND/NAME` of the chosen one. */
  readonly others: ReadonlyMap<string, readonly StackFile[]>;
  /** Errors for objects that have a fixed name and different content. */
  readonly problems: readonly string[];
}

/** Compares the definition's secrets and configs with those that exist. */
export function chooseVersions(
  requested: StackDefinition,
  existing: ExistingFiles,
  { hasPayload, isRevision }: VersionOptions,
): ChosenVersions {
  const names = new Map<string, string>();
  const others = new Map<string, StackFile[]>();
  const problems: string[] = [];
  for (const kind of fileKinds) {
    const index = new FileVersions(requested, kind, existing[`${kind}s`]);
    const versioned = new Set(requested.versioned[`${kind}s`]);
    for (const desired of requested[`${kind}s`]) {
      const { name } = desired;
      const stem = isRevision ? splitVersion(name).stem : name;
      const versions = versioned.has(name) ? index.of(stem) : [];
      const named = index.named(name);
      const namesake = named === undefined ? [] : [named];
      const candidates = isRevision || versions.length === 0 ? namesake : versions;
      const same = candidates.find(
        (one) => one.spec.templating === desired.templating && hasPayload(kind, one, desired),
      );
      let chosen = same?.spec.name ?? name;
      if (same === undefined && candidates.length > 0) {
        if (isRevision ? versioned.has(name) : versions.length > 0) chosen = index.next(stem);
        else problems.push(contentChanged(requested, kind, name, index));
      }
      if (chosen !== name) names.set(`${kind}/${name}`, chosen);
      const rest = versions.filter((one) => one !== same).map((object) => ({ kind, object }));
      others.set(`${kind}/${chosen}`, rest);
    }
  }
  return { definition: withFileNames(requested, names), others, problems };
}

/** The error for a secret or config that exists with different content; suggests an unused name. */
function contentChanged(
  definition: StackDefinition,
  kind: FileKind,
  name: string,
  index: FileVersions,
): string {
  const [, stem = name, digits] = /^(.*?)(\d{1,9})$/.exec(name) ?? [];
  let next = digits === undefined ? 2 : Number(digits) + 1;
  const free = (): string => `${stem}${digits === undefined ? '_' : ''}${next}`;
  while (index.named(free()) !== undefined) next++;
  const problem = `${kind} ${name} exists with different content, and ${kind}s are immutable; choose a new name here, such as \`name: ${free()}\``;
  return located(definition, kind, name, problem);
}

/** Renames secrets and configs throughout the definition. `names` has the new ones by `KIND/NAME`. */
function withFileNames(definition: StackDefinition, names: ReadonlyMap<string, string>): StackDefinition {
  if (names.size === 0) return definition;
  const nameOf = (kind: FileKind, name: string): string => names.get(`${kind}/${name}`) ?? name;
  const specs = (kind: FileKind): SecretSpec[] =>
    definition[`${kind}s`].map((spec) => ({ ...spec, name: nameOf(kind, spec.name) }));
  const versioned = (kind: FileKind): string[] =>
    definition.versioned[`${kind}s`].map((name) => nameOf(kind, name));
  return {
    ...definition,
    versioned: { secrets: versioned('secret'), configs: versioned('config') },
    secrets: specs('secret'),
    configs: specs('config'),
    services: withFileReferences(definition.services, nameOf),
  };
}

/** Renames the secrets and configs that the services use. Their paths inside tasks do not change. */
export function withFileReferences(
  services: readonly ServiceSpec[],
  nameOf: (kind: FileKind, name: string) => string,
): ServiceSpec[] {
  return services.map((spec) =>
    mapServiceFiles(spec, (kind, { name }) => ({ id: '', name: nameOf(kind, name) })),
  );
}

/** Ids of the secrets and configs of tasks. */
export function fileIdsOf(specs: readonly TaskSpec[]): ReadonlySet<string> {
  return new Set(specs.flatMap((spec) => [...neededSecretIdsOf(spec), ...configIdsOf(spec)]));
}

/** Those of `files` that are not in use, and would not be after the rollback of a service. */
export function unusedFiles(
  files: readonly StackFile[],
  services: readonly Service[],
  tasks: readonly Task[],
): StackFile[] {
  if (files.length === 0) return [];
  const live = tasks.filter(({ status }) => !isTerminalState(status.state));
  const specs = new Set([
    ...services.flatMap((one) => [...taskSpecsInUse(one), (one.previousSpec ?? one.spec).task]),
    ...live.map(({ spec }) => spec),
  ]);
  const ofRoutes = services.flatMap(({ spec, previousSpec = spec }) =>
    [spec, previousSpec].flatMap(routeFileIds),
  );
  // Without its former secrets, a task's output could not be shown to viewers.
  const former = live.flatMap(({ formerSecrets = [] }) => formerSecrets);
  const needed = fileIdsOf([...specs]).union(new Set([...ofRoutes, ...former]));
  return files.filter(({ object }) => !needed.has(object.id));
}
