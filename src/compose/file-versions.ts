/**
 * Versions of a stack's secrets and configs. They are immutable, so new content becomes a new object: `shop_site`, then
 * `shop_site.v2` (ADR 23).
 *
 * - Only objects of the stack count as versions.
 * - A name reveals nothing about the content.
 * - A version that a service, its rollback or a live task could need is never superseded.
 */
import { configIdsOf, secretIdsOf } from '../model/file-references.ts';
import { type Config, type Secret, type Service, STACK_LABEL, type Task } from '../model/objects.ts';
import { mapContainers } from '../model/pod.ts';
import type { ContainerSpec, TaskSpec } from '../model/spec.ts';
import { isTerminalState } from '../model/task-state.ts';
import type { StackPlan } from './load-stack.ts';
import { mapFiles } from './resolve.ts';

export const fileKinds = ['secret', 'config'] as const;
export type FileKind = (typeof fileKinds)[number];
export type FileObject = Secret | Config;

/** The version number that the object's name encodes for `name`; 0 if it is unrelated. */
function versionOf(name: string, { spec }: FileObject): number {
  if (spec.name === name) return 1;
  const [, stem, digits] = /^(.*)\.v([1-9]\d{0,8})$/.exec(spec.name) ?? [];
  return stem === name ? Number(digits) : 0;
}

/** The versions of the plan's object `name` among `existing`, newest first. */
export function versionsOf(
  plan: StackPlan,
  kind: FileKind,
  name: string,
  existing: readonly FileObject[],
): FileObject[] {
  const isOwn = ({ spec }: FileObject): boolean =>
    spec.labels[STACK_LABEL] === plan.name &&
    (spec.name === name || !plan.declaredAt[`${kind}s`].has(spec.name));
  return existing
    .filter((object) => versionOf(name, object) > 0 && isOwn(object))
    .sort((a, b) => versionOf(name, b) - versionOf(name, a));
}

/** The name of the next version of `name`, above all existing ones, including those of other stacks. */
export function nextVersion(name: string, existing: readonly FileObject[]): string {
  const last = existing.reduce((most, object) => Math.max(most, versionOf(name, object)), 0);
  return last === 0 ? name : `${name}.v${last + 1}`;
}

/** Renames one secret or config throughout the plan. Its path inside tasks does not change. */
export function withFileName(plan: StackPlan, kind: FileKind, from: string, to: string): StackPlan {
  if (from === to) return plan;
  const renamed = (container: ContainerSpec): ContainerSpec =>
    mapFiles(container, (its, name) => ({ id: '', name: its === kind && name === from ? to : name }));
  const versioned = new Set([...plan.versioned[`${kind}s`]].map((name) => (name === from ? to : name)));
  return {
    ...plan,
    versioned: { ...plan.versioned, [`${kind}s`]: versioned },
    [`${kind}s`]: plan[`${kind}s`].map((spec) => (spec.name === from ? { ...spec, name: to } : spec)),
    services: plan.services.map((spec) => ({ ...spec, task: mapContainers(spec.task, renamed) })),
  };
}

/** Ids of the secrets and configs of tasks. */
export function fileIdsOf(specs: readonly TaskSpec[]): ReadonlySet<string> {
  return new Set(specs.flatMap((spec) => [...secretIdsOf(spec), ...configIdsOf(spec)]));
}

/** Ids of the secrets and configs that are in use, or would be after a rollback. */
export function neededFileIds(services: readonly Service[], tasks: readonly Task[]): ReadonlySet<string> {
  return fileIdsOf([
    ...services.flatMap(({ spec, previousSpec = spec }) => [spec.task, previousSpec.task]),
    ...tasks.filter(({ status }) => !isTerminalState(status.state)).map(({ spec }) => spec),
  ]);
}
