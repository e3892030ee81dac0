/** Lookups of the backups and restores of whole stacks (ADR 148). */
import { STACK_LABEL, type Task } from '../../model/objects.ts';
import { parseAnonymous } from '../../model/stack/project.ts';
import { hasEnded, type VolumeOperation } from '../../model/volumes/objects.ts';
import { failedPrecondition, type SwarmdError } from '../../base/errors.ts';
import { mixtureText } from '../../model/stack/backups.ts';
import { lookup } from './reverse-index.ts';
import type { StateView } from './view.ts';

/** Those of a stack that have not ended, or that keep it stopped. */
export const unsettledOperations = lookup('volumeOperation', (one) =>
  one.whole !== undefined && (!hasEnded(one) || one.whole.isMixed) ? [one.stack] : [],
);

/** The revisions of a stack's backups. */
export const savedRevisions = lookup('revision', ({ stack, backup }) => (backup ? [stack] : []));

export function partsOf(view: StateView, { whole }: VolumeOperation): VolumeOperation[] {
  return whole?.parts.flatMap((id) => view.get('volumeOperation', id) ?? []) ?? [];
}

/** With those of services that are being removed. */
export function tasksOfStack(view: StateView, stack: string): Task[] {
  return [...view.all('service')]
    .filter(({ spec }) => spec.labels[STACK_LABEL] === stack)
    .flatMap(({ id }) => [...view.tasksOfService(id)])
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

const awaiting = lookup('managedVolume', ({ stack, awaitsService }) =>
  awaitsService === undefined ? [] : [`${stack} ${awaitsService}`],
);

/** The id under which a restore has put anonymous volumes in place for a service that does not exist yet. */
export function reservedServiceId(view: StateView, stack: string, name: string): string | undefined {
  return awaiting(view, `${stack} ${name}`)
    .flatMap((volume) => parseAnonymous(volume.name)?.serviceId ?? [])
    .find((id) => view.get('service', id) === undefined);
}

/** Refuses a change of the stack because of one of its {@link unsettledOperations}. */
export function busyError({ kind, stack, whole }: VolumeOperation): SwarmdError {
  return failedPrecondition(
    whole?.isMixed
      ? mixtureText(stack, whole)
      : `a ${kind} of stack ${stack} is in progress; wait for it, or run "swarmd stack cancel ${stack}"`,
  );
}

export function requireNoRestore(view: StateView, stack: string): void {
  const restore = unsettledOperations(view, stack).find(({ kind }) => kind === 'restore');
  if (restore !== undefined) throw busyError(restore);
}
