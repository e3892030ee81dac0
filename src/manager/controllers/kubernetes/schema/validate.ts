/**
 * The checks of an object's form: required fields, choices, names and sizes. What its values mean together, such as
 * whether a mount has its volume, is the translator's to check.
 */
import { isObject } from '../../../../base/is-object.ts';
import { listAt, type Members, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import { duplicate, invalidValue, required, tooLong, unsupported } from './causes.ts';
import type { Shape, StructShape } from './shapes.ts';
import type { StatusCause } from './status.ts';
import {
  checkLabels,
  checkMetadata,
  checkName,
  checkSyntax,
  DNS_LABEL,
  type Syntax,
} from './validate-metadata.ts';

/** @param path of the struct; '' for the object itself. */
type Check = (value: Members, path: string) => StatusCause[];

const PAYLOAD_BYTES_MAX = 1_048_576;

/** The schema calls these required, and Kubernetes accepts them empty. */
const MAY_BE_EMPTY = new Set([
  'HTTPHeader.value',
  'Sysctl.value',
  'LimitRangeSpec.limits',
  'EndpointSlice.endpoints',
]);

const DATA_KEY: Syntax = {
  lengthMax: 253,
  pattern: /^(?!\.$|\.\.)[-\w.]+$/,
  rule: "a valid config key must consist of alphanumeric characters, '-', '_' or '.', and must not be '.' or start with '..'",
};

const SECRET_KEYS: ReadonlyMap<unknown, readonly string[]> = new Map([
  ['kubernetes.io/tls', ['tls.crt', 'tls.key']],
  ['kubernetes.io/dockerconfigjson', ['.dockerconfigjson']],
  ['kubernetes.io/dockercfg', ['.dockercfg']],
  ['kubernetes.io/ssh-auth', ['ssh-privatekey']],
]);

function needs(...keys: readonly string[]): Check {
  return (value, path) =>
    keys.filter((key) => value[key] === undefined).map((key) => required(`${path}.${key}`));
}

function between(min: number, max: number, ...keys: readonly string[]): Check {
  const rule =
    max === Number.POSITIVE_INFINITY
      ? `must be greater than or equal to ${min}`
      : `must be between ${min} and ${max}, inclusive`;
  return (value, path) =>
    keys.flatMap((key) => {
      const number = value[key];
      return typeof number === 'number' && (number < min || number > max)
        ? [invalidValue(`${path}.${key}`, number, rule)]
        : [];
    });
}

const counts = between(
  0,
  Number.POSITIVE_INFINITY,
  'replicas',
  'minReadySeconds',
  'revisionHistoryLimit',
  'parallelism',
  'completions',
  'backoffLimit',
);

/** The items of these lists have names that are DNS labels, and differ. */
function named(...lists: readonly string[]): Check {
  return (value, path) => {
    const seen = new Set<string>();
    return lists.flatMap((list) =>
      listAt(value[list]).flatMap((item, i) => {
        const [name, field] = [valueAt(item, 'name'), `${path}.${list}[${i}].name`];
        if (typeof name !== 'string' || name === '') return [];
        if (seen.has(name)) return [duplicate(field, name)];
        seen.add(name);
        return checkSyntax(field, name, DNS_LABEL);
      }),
    );
  };
}

function restarts(...choices: readonly string[]): Check {
  return (spec, path) => {
    const policy = valueAt(spec, 'template', 'spec', 'restartPolicy') as string | undefined;
    if (policy === undefined || choices.includes(policy)) return [];
    return [unsupported(`${path}.template.spec.restartPolicy`, policy, choices)];
  };
}

const selects: Check = ({ selector }, path) =>
  isObject(selector) && Object.keys(selector).length === 0
    ? [invalidValue(`${path}.selector`, selector, 'empty selector is invalid')]
    : [];

function payload(encodings: Readonly<Record<string, BufferEncoding>>): Check {
  return (value) => {
    const seen = new Set<string>();
    let bytes = 0;
    const causes = Object.entries(encodings).flatMap(([member, encoding]) =>
      Object.entries(membersAt(value[member])).flatMap(([key, text]) => {
        bytes += Buffer.byteLength(text as string, encoding);
        if (seen.has(key))
          return [invalidValue(`data[${key}]`, key, 'duplicate of key present in binaryData')];
        seen.add(key);
        return checkSyntax(`${member}[${key.slice(0, DATA_KEY.lengthMax)}]`, key, DATA_KEY);
      }),
    );
    return bytes > PAYLOAD_BYTES_MAX ? [tooLong('data', PAYLOAD_BYTES_MAX), ...causes] : causes;
  };
}

const secretKeys: Check = ({ type, data }) =>
  (SECRET_KEYS.get(type) ?? [])
    .filter((key) => valueAt(data, key) === undefined)
    .map((key) => required(`data[${key}]`));

const servicePorts: Check = (spec, path) => {
  const ports = listAt(spec.ports).map((one) => membersAt(one));
  if (ports.length === 0)
    return spec.type === 'ExternalName' || spec.clusterIP === 'None' ? [] : [required(`${path}.ports`)];
  return ports.length === 1 ? [] : ports.flatMap((port, i) => needs('name')(port, `${path}.ports[${i}]`));
};

const CONTROLLER = [counts, selects, restarts('Always')];

/** By the name of the struct. */
const CHECKS: Readonly<Record<string, readonly Check[]>> = {
  ObjectMeta: [checkMetadata],
  LabelSelector: [({ matchLabels }, path) => checkLabels(`${path}.matchLabels`, matchLabels)],
  PodSpec: [named('containers', 'initContainers'), named('volumes')],
  Container: [needs('image')],
  ContainerPort: [between(1, 65_535, 'containerPort', 'hostPort')],
  DeploymentSpec: CONTROLLER,
  StatefulSetSpec: CONTROLLER,
  DaemonSetSpec: CONTROLLER,
  ReplicaSetSpec: CONTROLLER,
  ReplicationControllerSpec: [...CONTROLLER, needs('selector', 'template')],
  JobSpec: [counts, restarts('OnFailure', 'Never')],
  ScaleSpec: [counts],
  ServiceSpec: [
    servicePorts,
    named('ports'),
    ({ selector }, path) => checkLabels(`${path}.selector`, selector),
  ],
  ServicePort: [between(1, 65_535, 'port', 'targetPort', 'nodePort')],
  PersistentVolumeClaimSpec: [
    needs('accessModes'),
    (spec, path) =>
      valueAt(spec, 'resources', 'requests', 'storage') === undefined
        ? [required(`${path}.resources[storage]`)]
        : [],
  ],
  ConfigMap: [payload({ data: 'utf8', binaryData: 'base64' })],
  Secret: [payload({ data: 'base64' }), secretKeys],
};

function* causesOf(value: unknown, shape: Shape, path: string): Generator<StatusCause> {
  if (shape.kind === 'list')
    for (const [i, item] of listAt(value).entries()) yield* causesOf(item, shape.item, `${path}[${i}]`);
  if (shape.kind === 'string' && value !== '' && shape.choices?.includes(value as string) === false)
    yield unsupported(path, value, shape.choices);
  if (shape.kind !== 'struct' || !isObject(value)) return;
  for (const check of CHECKS[shape.name] ?? []) yield* check(value, path);
  for (const [key, member] of shape.members) {
    const [given, field] = [value[key], path === '' ? key : `${path}.${key}`];
    const isBlank = given === undefined || given === '' || (Array.isArray(given) && given.length === 0);
    if (!isBlank) yield* causesOf(given, member.shape, field);
    else if (member.isRequired && !MAY_BE_EMPTY.has(`${shape.name}.${key}`)) yield required(field);
  }
}

/** @param document conformed, and with its defaults. */
export function* validate(document: Members, shape: StructShape): Generator<StatusCause> {
  yield* checkName(document.kind as string, membersAt(document.metadata));
  yield* causesOf(document, shape, '');
}
