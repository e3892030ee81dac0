/** What the translator reads in files and the served versions spell differently, or demand. */
import { isObject } from '../../../../base/is-object.ts';
import {
  type KubernetesDocument,
  listAt,
  type Members,
  membersAt,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import { without, withValue } from './json.ts';

type Upgrade = (spec: Members, apiVersion: string) => Members;

function withDefault(object: Members, keys: readonly string[], value: unknown): Members {
  return valueAt(object, ...keys) === undefined ? withValue(object, keys, value) : object;
}

function withSelector(spec: Members): Members {
  return withDefault(spec, ['selector'], { matchLabels: valueAt(spec, 'template', 'metadata', 'labels') });
}

const deployment: Upgrade = (given, apiVersion) => {
  const spec = withSelector(given);
  if (apiVersion !== 'extensions/v1beta1' || valueAt(spec, 'strategy', 'type') === 'Recreate') return spec;
  return ['maxSurge', 'maxUnavailable'].reduce(
    (result, key) => withDefault(result, ['strategy', 'rollingUpdate', key], 1),
    spec,
  );
};

const statefulSet: Upgrade = (spec, apiVersion) =>
  withSelector(
    apiVersion === 'apps/v1beta1' ? withDefault(spec, ['updateStrategy', 'type'], 'OnDelete') : spec,
  );

function backend(given: unknown): unknown {
  if (!isObject(given) || valueAt(given, 'serviceName') === undefined) return given;
  const { serviceName: name, servicePort: port } = given;
  const isName = typeof port === 'string' && !/^\d+$/.test(port);
  return { service: { name, port: isName ? { name: port } : { number: port } } };
}

const ingress: Upgrade = (spec) => ({
  ...spec,
  defaultBackend: backend(spec.defaultBackend ?? spec.backend),
  rules: listAt(spec.rules).map((rule) => {
    if (valueAt(rule, 'http') === undefined) return rule;
    const paths = listAt(valueAt(rule, 'http', 'paths'))
      .filter(isObject)
      .map((path) => ({
        ...path,
        pathType: path.pathType ?? 'ImplementationSpecific',
        backend: backend(path.backend),
      }));
    return withValue(rule, ['http', 'paths'], paths);
  }),
});

/** A source of a metric in `autoscaling/v2beta1` has its target among its own members. */
function metricSource(source: unknown): unknown {
  if (!isObject(source) || valueAt(source, 'target', 'type') !== undefined) return source;
  const { targetAverageUtilization: averageUtilization, targetValue: value, metricName: name } = source;
  const averageValue = source.targetAverageValue ?? source.averageValue;
  if ((averageUtilization ?? averageValue ?? value) === undefined) return source;
  const type =
    averageUtilization !== undefined ? 'Utilization' : averageValue !== undefined ? 'AverageValue' : 'Value';
  return {
    ...source,
    describedObject: source.target,
    metric: { name, selector: source.selector ?? source.metricSelector },
    target: { type, averageUtilization, averageValue, value },
  };
}

const autoscaler: Upgrade = (spec) => {
  const percent = valueAt(spec, 'targetCPUUtilizationPercentage');
  const cpu = { type: 'Resource', resource: { name: 'cpu', targetAverageUtilization: percent } };
  const metrics = [...(percent === undefined ? [] : [cpu]), ...listAt(spec.metrics)].filter(isObject);
  return {
    ...spec,
    metrics: metrics.map((metric) =>
      Object.fromEntries(Object.entries(metric).map(([key, source]) => [key, metricSource(source)])),
    ),
  };
};

/** An empty selector selects no pod in `policy/v1beta1`, and all in `policy/v1`. */
const budget: Upgrade = (spec, apiVersion) => {
  const isEmpty = Object.values(membersAt(spec.selector)).every(
    (part) => Object.keys(part ?? {}).length === 0,
  );
  return apiVersion === 'policy/v1beta1' && isEmpty ? without(spec, 'selector') : spec;
};

const UPGRADES: ReadonlyMap<string, Upgrade> = new Map([
  ['Deployment', deployment],
  ['StatefulSet', statefulSet],
  ['DaemonSet', withSelector],
  ['ReplicaSet', withSelector],
  ['Ingress', ingress],
  ['HorizontalPodAutoscaler', autoscaler],
  ['PodDisruptionBudget', budget],
]);

/** The document with the fields of its kind's served version. It may keep fields that this version lacks. */
export function upgraded(document: KubernetesDocument): Members {
  const upgrade = UPGRADES.get(document.kind);
  if (upgrade === undefined) return document;
  return { ...document, spec: upgrade(membersAt(document.spec), document.apiVersion) };
}
