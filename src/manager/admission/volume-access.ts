/** Whose data a non-admin may back up, read or replace: that of the volumes which it could have a service mount. */
import { type Authority, type Caller, isInScope } from '../../model/access/caller.ts';
import { defaultContainerSpec, defaultServiceSpec, defaultTaskSpec } from '../../model/defaults.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { keptLineage } from '../../model/volumes/kept.ts';
import type { ManagedVolume } from '../../model/volumes/objects.ts';
import { managedVolumesNamed } from '../state/managed-volumes.ts';
import { foreignVolume } from './names.ts';
import { need } from './needs.ts';
import type { ProposedState } from './proposed-state.ts';
import { indirectAccess } from './references.ts';
import { refusalOf } from './refusal.ts';
import { ServiceNeeds } from './service-needs.ts';
import { bindNeeds } from './mounts.ts';
import { literalPath } from './patterns.ts';
import { parseAnonymous } from '../../model/stack/project.ts';

/** With an empty `stack`, the name decides whose it is. */
export type OwnedVolume = Pick<ManagedVolume, 'name' | 'stack' | 'directory'>;

/** The caller's stack that owns the volume, or else one that has a grant for it. */
export function reachingStack(
  state: ProposedState,
  caller: Authority,
  volume: OwnedVolume,
): string | undefined {
  const [name, { stack }] = [keptLineage(volume.name).at(-1) ?? volume.name, volume];
  if (caller.stacks === null || (stack !== '' && isInScope(caller, stack))) return stack;
  const own = [
    ...[...state.stacks().values()].flat(),
    ...caller.stacks.filter((pattern) => !pattern.includes('*')),
    ...Array.from(name.matchAll(/_/g), ({ index }) => name.slice(0, index)),
  ].filter((one) => one !== '' && isInScope(caller, one));
  return (
    own.find((one) => stack === '' && foreignVolume(state, one, name) === null) ??
    own.find((one) => state.isGranted(one, need('volume', name).grant))
  );
}

/** Whether the caller reaches a volume of this name, or would if there were one. */
export function reachesName(state: ProposedState, caller: Authority, name: string): boolean {
  const known = managedVolumesNamed(state.view, name);
  const stack =
    state.view.get('service', parseAnonymous(name)?.serviceId ?? '')?.spec.labels[STACK_LABEL] ?? '';
  return (known.length > 0 ? known : [{ name, stack }]).some(
    (one) => reachingStack(state, caller, one) !== undefined,
  );
}

/** Throws if the volume's content would give `stack` the host access of a service that uses it. */
export function admitVolumeContent(state: ProposedState, caller: Caller, stack: string, name: string): void {
  if (caller.role === 'admin') return;
  const mounts = [{ type: 'volume', source: name, target: '/data', readOnly: false }] as const;
  const task = { ...defaultTaskSpec, container: { ...defaultContainerSpec, mounts } };
  const spec: ServiceSpec = { ...defaultServiceSpec, name, labels: { [STACK_LABEL]: stack }, task };
  const needs = [
    ...state.ungranted(stack, indirectAccess(state, spec)),
    ...new ServiceNeeds(state, caller.stacks !== null).ofAdditions(null, spec),
  ].map((one) => ({ ...one, setting: 'its content' }));
  const refusal = refusalOf(caller, needs.length === 0 ? [] : [{ object: `volume ${name}`, stack, needs }]);
  if (refusal !== null) throw refusal;
}

/** Throws unless `stack` could bind the host path that the volume stands for. */
export function admitDirectory(
  state: ProposedState,
  caller: Caller,
  stack: string,
  { name, directory }: OwnedVolume,
  isWrite: boolean,
): void {
  if (caller.role === 'admin' || directory === undefined) return;
  const needs = state
    .ungranted(stack, bindNeeds(literalPath(directory.path), !isWrite))
    .map((one) => ({ ...one, setting: 'its path' }));
  const refusal = refusalOf(caller, needs.length === 0 ? [] : [{ object: `volume ${name}`, stack, needs }]);
  if (refusal !== null) throw refusal;
}
