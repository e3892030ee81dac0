/** The revision of a backup. It has what runs, which other commands may have changed since the last deployment. */
import { compact } from '../../../../base/compact.ts';
import { newId } from '../../../../model/ids.ts';
import type { Service } from '../../../../model/objects.ts';
import type { SavedStack } from '../../../../model/stack/backups.ts';
import { isBackedUp, objectParts } from '../../../records/stacks/kubernetes-objects.ts';
import { createRevisions, revisionsOf } from '../../../records/stacks/revisions.ts';
import { deployedServices, objectsOf } from '../../../records/stacks/snapshot.ts';
import type { Action } from '../../../state/actions.ts';
import { credentialsOf, stateBefore } from '../../stacks/recording.ts';
import type { DeploymentContext } from '../../stacks/request.ts';

/**
 * @param number that of the same services in the history; 0 for none.
 * @param serving the services that it has instead of the deployed ones, by name.
 */
export function saveRevision(
  { view, random }: DeploymentContext,
  stack: string,
  number: number,
  backup: SavedStack,
  serving: ReadonlyMap<string, Service>,
): Action[] {
  const [current, deployed] = [revisionsOf(view, stack).at(-1), deployedServices(objectsOf(view, stack))];
  const objects = objectParts(view, stack, isBackedUp);
  const running = deployed.map((one) => serving.get(one.spec.name) ?? one);
  const revision = {
    number,
    cause: 'adopted',
    note: '',
    ...credentialsOf(view, deployed),
    backup,
    snapshot: {
      ...stateBefore(view, stack, current, undefined, running).before,
      ...compact({ kubernetesObjects: objects[0] && objects }),
    },
  } as const;
  return createRevisions(view, stack, [revision], () => newId(random)).actions;
}
