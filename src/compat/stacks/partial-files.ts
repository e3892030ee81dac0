/**
 * A client of 0.2.0 translates manifests itself, so the managers have its services but not their objects. Some of its
 * files alone would strip what the others gave a service.
 */
import { configIdsOf, secretIdsOf } from '../../model/file-references.ts';
import { routeFileIds } from '../../model/routes/files.ts';
import type { ServiceSpec } from '../../model/spec.ts';

/** How much a service has of each thing that another object gives it. */
const PARTS: Readonly<Record<string, (spec: ServiceSpec) => readonly unknown[]>> = {
  'published ports': ({ endpoint }) => endpoint.ports.filter(({ publishMode }) => publishMode !== 'host'),
  'the ports of its Services': ({ endpoint }) => endpoint.exposed ?? [],
  routes: ({ routes = [] }) => routes,
  'secrets or configs': (spec) => [
    ...secretIdsOf(spec.task),
    ...configIdsOf(spec.task),
    ...routeFileIds(spec),
  ],
  'its network policy': ({ networkPolicy: { ingress, egress } = {} }) => [ingress, egress].filter(Boolean),
  autoscaling: ({ autoscale }) => [autoscale].filter(Boolean),
  'its disruption budget': ({ disruptionBudget }) => [disruptionBudget].filter(Boolean),
  'its priority': ({ priority }) => [priority].filter(Boolean),
  'pod affinities': ({ task }) => task.placement.affinities ?? [],
};

/** What `after` has less of than `before`, in words. */
export function partsLost(
  before: ServiceSpec,
  after: ServiceSpec,
  namespaceOf: (spec: ServiceSpec) => string | undefined,
): string[] {
  const { waitsFor } = after.task;
  return [
    ...Object.entries(PARTS).flatMap(([part, itemsOf]) =>
      itemsOf(after).length < itemsOf(before).length ? part : [],
    ),
    ...(namespaceOf(after) === namespaceOf(before) ? [] : [`its namespace ${namespaceOf(before)}`]),
    ...(waitsFor === undefined ? [] : [`its tasks, because it ${waitsFor}`]),
  ];
}
