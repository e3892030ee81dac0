/** Says where a service gets a copy of files that may have changed since `up` (ADR 100). */
import type { ClusterNode, Task } from '../../model/objects.ts';
import { fileCopiesOf, copiesOn } from '../../model/stack/file-copies.ts';
import { isLive } from '../../model/task-state.ts';
import { isHome } from '../../model/volumes/directories.ts';
import type { StateView } from './view.ts';
import type { FileCopy } from '../../model/volumes/home.ts';

function copyText(subject: string, copies: readonly FileCopy[]): string[] {
  if (copies[0] === undefined) return [];
  const paths = [...new Set(copies.map(({ target }) => target))].join(', ');
  return [
    `${subject} a copy of ${paths} from the last "swarmd up"; run that again after the files change on ${copies[0].home.hostname}`,
  ];
}

/** For a task away from home. Once that machine has left the cluster, the copy is all there is. */
export function awayWarnings(view: StateView, task: Task): string[] {
  if (task.spec.placement.copies === undefined || task.nodeId === '' || !isLive(task)) return [];
  const copies = copiesOn(task.spec, view.get('node', task.nodeId)).filter(
    ({ home }) => view.get('node', home.nodeId) ?? [...view.all('node')].some((node) => isHome(home, node)),
  );
  return copyText(`${task.serviceAnnotations.name} has`, copies);
}

/** For tasks that are about to leave the node. */
export function leavingWarnings(tasks: readonly Task[], node: ClusterNode | undefined): string[] {
  const texts = tasks.flatMap(({ spec, serviceAnnotations: { name } }) =>
    copyText(
      `on another node, ${name} gets`,
      fileCopiesOf(spec).filter(({ home }) => isHome(home, node)),
    ),
  );
  return [...new Set(texts)];
}
