/** The events of stacks, and of networks, secrets and configs. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { chain } from '../../../../model/history/event.ts';
import type { Config, Network, Secret } from '../../../../model/objects.ts';
import type { Stack } from '../../../../model/stack/objects.ts';
import { brief, deploymentCause, emit, type Entry, stackOf, type Subject } from './entry.ts';
import { splitRollbackWarnings, withRollbackWarnings } from '../../../../model/status/texts.ts';

export function stackEvents(entry: Entry, before: Stack | null, after: Stack | null): void {
  const name = (after ?? before)?.id ?? '';
  const subject: Subject = { kind: 'stack', objectId: name, name, stack: name };
  if (after === null) return emit(entry, subject, 'removed', `stack ${name} removed`);
  const { atomic } = after;
  const attributes = { revision: String(after.revision) };
  const isNewState = atomic?.state !== before?.atomic?.state || atomic?.revision !== before?.atomic?.revision;
  if (atomic !== undefined && isNewState && atomic.state !== 'watching') {
    const deployment = `stack ${name} revision ${atomic.revision}`;
    if (atomic.state === 'succeeded')
      return emit(entry, subject, 'succeeded', `${deployment} is up`, { attributes });
    const [reason, ...warnings] = splitRollbackWarnings(atomic.message).map((part) => brief(part));
    const failure = `${deployment} failed: ${reason}`;
    const outcome = atomic.previous === 0 ? 'services removed' : `rolled back to revision ${atomic.previous}`;
    const text = atomic.state === 'rolled-back' ? chain(failure, outcome) : failure;
    return emit(entry, subject, atomic.state, withRollbackWarnings(text, warnings), {
      attributes,
      alert: 'update-failed',
    });
  }
  if (after.revision === before?.revision) return;
  const { cause, note = '' } = entry.view.get('revision', `${name}/${after.revision}`) ?? {};
  if (cause === 'rollback')
    emit(entry, subject, 'rolled-back', `stack ${name} rolled back ${brief(note)}`, { attributes });
  else {
    const text = `stack ${name} deployed as revision ${after.revision}${note === '' ? '' : `: ${brief(note)}`}`;
    emit(entry, subject, 'deployed', text, { attributes });
  }
}

type Resource = Network | Secret | Config;

export function resourceEvents(
  entry: Entry,
  kind: 'network' | 'secret' | 'config',
  before: Resource | null,
  after: Resource | null,
): void {
  const object = after ?? before;
  if (object === null || (before !== null && deepEqual(before.spec.labels, after?.spec.labels))) return;
  const { name } = object.spec;
  const stack = stackOf(object.spec);
  const action = before === null ? 'created' : after === null ? 'removed' : 'updated';
  const cause = deploymentCause(entry, stack);
  emit(entry, { kind, objectId: object.id, name, stack }, action, `${kind} ${name} ${action}`, { cause });
}
