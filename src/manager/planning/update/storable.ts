/** An update is planned without the cluster's state, so this takes out what the cluster's level cannot store. */
import type { Service } from '../../../model/objects.ts';
import { withDependencyStatus } from '../../../model/status/dependency-status.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';

export function asStorable(view: StateView, service: Service): Service {
  const { hasFailedUpdate, ...unmarked } = service;
  return withStorableHold(
    view,
    hasFailedUpdate && !clusterSupports(view, 'failedVersions') ? unmarked : service,
  );
}

function withStorableHold(view: StateView, service: Service): Service {
  const hold = service.dependencyStatus?.hold;
  if (hold?.released?.labels === undefined || clusterSupports(view, 'skippedDependencies')) return service;
  const { labels: _labels, ...rest } = hold.released;
  const { entrances: _entrances, ...endpoint } = rest.endpoint;
  const released = { ...rest, endpoint };
  return withDependencyStatus(service, { hold: { ...hold, released } });
}
