/** The networking kinds: Services become selector services with ports and routes, and NetworkPolicies go into workloads. */
import { NAME_LENGTH_MAX } from '../../../../model/validation/names.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import { fitName } from '../names.ts';
import { awaits, type Manifest, type Workload } from '../objects.ts';
import { serviceNameOf } from './endpoints.ts';
import { type Listener, readGateway } from './gateway.ts';
import { readHttpRoute } from './http-route.ts';
import { readIngress } from './ingress.ts';
import { readNetworkPolicies } from './network-policy.ts';
import { Pods } from './pods.ts';
import { exposePorts, publishPorts } from './publishing.ts';
import { RouteSecrets } from './route-secrets.ts';
import { RouteSet } from './route-set.ts';
import { qualified, readService, selectorService, type Service } from './service.ts';

export const networkKinds: ReadonlySet<string> = new Set([
  'Service',
  'Endpoints',
  'EndpointSlice',
  'Ingress',
  'HTTPRoute',
  'Gateway',
  'NetworkPolicy',
]);

/** Adds the selector services, and replaces the workloads' specs. Returns the name of each Service's. */
export function readNetworking(
  manifests: readonly Manifest[],
  workloads: readonly Workload[],
  stack: StackBuilder,
): Map<Manifest, string> {
  const byKind = Map.groupBy(manifests, ({ kind }) => kind);
  const ofKind = (kind: string): readonly Manifest[] => byKind.get(kind) ?? [];
  const each = (kind: string, read: (manifest: Manifest) => void): void => {
    for (const manifest of ofKind(kind)) manifest.field.report.attempt(() => read(manifest));
  };
  const pods = new Pods(workloads, manifests, stack);

  const endpoints = Map.groupBy([...ofKind('Endpoints'), ...ofKind('EndpointSlice')], (one) =>
    qualified(one.namespace, serviceNameOf(one)),
  );
  const byName = new Map<string, Service>();
  each('Service', (manifest) => {
    const name = qualified(manifest.namespace, manifest.name);
    const own = endpoints.get(name) ?? [];
    endpoints.delete(name);
    const service = readService(manifest, pods, own);
    if (service !== undefined) byName.set(name, service);
  });
  for (const one of [...endpoints.values()].flat())
    if (!awaits(one, `Service ${serviceNameOf(one)}`))
      one.field.ignore('the files have no Service for these endpoints');
  const services = [...byName.values()];

  const routes = new RouteSet(byName, stack.isStored);
  const secrets = new RouteSecrets(manifests, stack);
  const gateways = new Map<string, Listener[]>();
  each('Ingress', (manifest) => readIngress(manifest, routes, secrets));
  each('Gateway', (one) => gateways.set(qualified(one.namespace, one.name), readGateway(one, pods, secrets)));
  each('HTTPRoute', (manifest) => readHttpRoute(manifest, gateways, routes));

  publishPorts(services, workloads, routes.assign(), stack.cluster);
  exposePorts(services);
  readNetworkPolicies(ofKind('NetworkPolicy'), pods, services);

  const names = new Map<Manifest, string>();
  const taken = new Set([...workloads.map(({ spec }) => spec.name), ...manifests.map((one) => one.service)]);
  for (const service of services) {
    const { key, field } = service.manifest;
    const lengthMax = NAME_LENGTH_MAX - stack.fullName('').length;
    let name = stack.fullName(fitName(`${key}-svc`, lengthMax));
    if (taken.has(name)) name = stack.fullName(fitName(`${key}-svc`, lengthMax, `Service/${key}`));
    name = service.manifest.service ?? name;
    taken.add(name);
    names.set(service.manifest, name);
    field.report.attempt(() => stack.service(selectorService(service, name, stack), field));
  }
  return names;
}
