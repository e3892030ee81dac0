/** Refuses a change after which a volume's policy would not hold. */
import { SwarmdError } from '../../base/errors.ts';
import { type Service, STACK_LABEL } from '../../model/objects.ts';
import { writtenSources, writtenVolumes } from '../../model/placement/local-volumes.ts';
import { mayHaveStarted } from '../../model/task-state.ts';
import { namesOf, policyConflict, writersOf } from '../../model/volumes/policy-rules.ts';
import { isFenced } from '../../model/workload/exclusivity.ts';
import { servicesWithPolicies } from '../state/managed-volumes.ts';
import type { StateView } from '../state/view.ts';
import type { Proposal } from './proposal.ts';
import { effectiveBackup } from '../state/volume-policy.ts';
import { type BackupPolicy } from '../../model/volumes/policy.ts';

type User = Pick<Service, 'spec'> & { readonly id: string };

export function checkVolumePolicies({ view, changes }: Proposal): SwarmdError | null {
  const next = new Map(
    changes.flatMap(({ table, id, after }) => (table === 'service' ? [[id, after] as const] : [])),
  );
  const staying = [...next.values()].flatMap((one) => (one === null || one.pendingDelete ? [] : one));
  const changed = staying.filter(
    ({ spec }) =>
      (spec.volumePolicies ?? spec.task.shares) !== undefined || writtenSources(spec.task).length > 0,
  );
  if (changed.length === 0) return null;
  const isKept = ({ id, pendingDelete }: Service): boolean => !pendingDelete && !next.has(id);
  const holders = [
    ...changed.filter(({ spec }) => spec.volumePolicies),
    ...servicesWithPolicies(view).filter(isKept),
  ];
  if (holders.length === 0) return null;
  const all = [...staying, ...[...view.all('service')].filter(isKept)];
  // Only a sharer needs the others to tell what it writes.
  const suspects = changed.some(({ spec }) => spec.task.shares) ? all : changed;
  for (const holder of holders)
    for (const policy of holder.spec.volumePolicies ?? []) {
      const names = namesOf(holder, policy.source);
      const cause = [holder, ...writersOf(suspects, names)].find(({ id }) => next.has(id));
      if (cause === undefined) continue;
      const nameOf = ({ spec }: User): string =>
        spec.labels[STACK_LABEL] === cause.spec.labels[STACK_LABEL] ? spec.name : "another stack's service";
      const problem =
        targetProblem(view, policy.backup, view.get('service', holder.id)?.spec.volumePolicies) ??
        policyConflict(all, holder, policy, nameOf) ??
        (policy.singleWriter === true ? formerWriterProblem(view, all, names) : null);
      if (problem === null) continue;
      const service = cause.spec.name;
      return new SwarmdError(
        'FAILED_PRECONDITION',
        `service ${service}: volume ${policy.source}: ${problem}`,
        { details: { service } },
      );
    }
  return null;
}

/** A target that has gone since does not block updates: the backup becomes overdue. */
export function targetProblem(
  view: StateView,
  policy: BackupPolicy | undefined,
  earlier: readonly { readonly backup?: BackupPolicy }[] = [],
): string | null {
  if (policy === undefined || view.get('backupTarget', effectiveBackup(view, policy)?.to ?? '')) return null;
  const target = policy.to;
  if (earlier.some(({ backup }) => backup && backup.to === target)) return null;
  if (target === undefined)
    return 'its backup names no target, and none is the default; name one with "to", or an admin runs "swarmd backup-target update NAME --default"';
  return `backup target ${target} not found; an admin creates it with "swarmd backup-target create"`;
}

/** A new writer waits for the fenced tasks of a removed service, but not for those of one that only gives up its mount. */
function formerWriterProblem(
  view: StateView,
  all: readonly Service[],
  names: ReadonlySet<string>,
): string | null {
  const [writer] = writersOf(all, names);
  const before = view.get('service', writer?.id ?? '');
  if (writer === undefined || (before !== undefined && writersOf([before], names).length > 0)) return null;
  for (const task of view.all('task')) {
    if (task.serviceAnnotations.name === writer.spec.name || !mayHaveStarted(task)) continue;
    if (!writtenVolumes(task).some(({ name }) => names.has(name))) continue;
    if (!isFenced(task.spec) || all.some(({ id }) => id === task.serviceId))
      return 'a task of its former writer may still run; first take the volume from that service, and wait until the task has stopped';
  }
  return null;
}
