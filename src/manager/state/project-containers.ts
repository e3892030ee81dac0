/** The containers of all projects in the replicated state. */
import { type ProjectContainer, projectContainers } from '../../model/stack/compose-names.ts';
import type { StateView } from './view.ts';

export function containersIn(view: StateView): ProjectContainer[] {
  return projectContainers(view.all('task'), ({ serviceId }) => view.get('service', serviceId));
}
