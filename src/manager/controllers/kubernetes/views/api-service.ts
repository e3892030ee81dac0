/** The Service `default/kubernetes`, whose endpoints are the managers that serve this API. */
import { compact } from '../../../../base/compact.ts';
import { utcText } from '../../../../model/cron.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import { normalize } from '../schema/normalize.ts';
import { entryAddresses } from './cluster.ts';
import { SERVICE_NAME_LABEL, slicesOfSubset } from './endpoints.ts';
import { NO_ADDRESS } from './services.ts';
import { uidOf, type View } from './view.ts';

/**
 * The Service has no address of its own, because pods have no access to the API.
 * @param port that of this manager. The state does not say what another manager serves at another port.
 */
export function apiServiceViews(nodes: Iterable<ClusterNode>, port: number, createdAt: number): View[] {
  const [namespace, name] = ['default', 'kubernetes'];
  const view = (kind: string, labels: Record<string, string>, members: object): View => {
    const metadata = {
      name,
      namespace,
      uid: uidOf(kind, name),
      creationTimestamp: utcText(createdAt),
      labels,
    };
    return {
      document: normalize({ apiVersion: 'v1', kind, metadata, ...members }),
      stack: namespace,
      order: 1,
    };
  };
  const servers = [...nodes].filter(
    ({ spec, description }) => spec.role === 'manager' && description.listenerPorts?.includes(port),
  );
  const subset = {
    addresses: entryAddresses(servers).map((ip) => ({ ip })),
    ports: [{ name: 'https', port }],
  };
  const [slice] = slicesOfSubset(subset);
  const spec = { clusterIP: NO_ADDRESS, ports: [{ name: 'https', port: 443, targetPort: port }] };
  return [
    view('Service', { component: 'apiserver', provider: 'kubernetes' }, { spec, status: {} }),
    view('Endpoints', {}, compact({ subsets: slice && [subset] })),
    view('EndpointSlice', { [SERVICE_NAME_LABEL]: name }, slice ?? { addressType: 'IPv4' }),
  ];
}
