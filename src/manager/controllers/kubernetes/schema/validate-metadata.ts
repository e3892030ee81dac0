/**
 * Kubernetes' rules for names, labels and annotations.
 * @see https://kubernetes.io/docs/concepts/overview/working-with-objects/names/
 */
import { DNS_LABEL_PATTERN, type Members, membersAt } from '../../../../model/kubernetes/document.ts';
import { invalidValue, required, tooLong } from './causes.ts';
import type { StatusCause } from './status.ts';

export const ANNOTATIONS_BYTES_MAX = 262_144;

export interface Syntax {
  readonly lengthMax: number;
  readonly pattern: RegExp;
  readonly rule: string;
}

const ENDS = 'and must start and end with an alphanumeric character';

export const DNS_LABEL: Syntax = {
  lengthMax: 63,
  pattern: DNS_LABEL_PATTERN,
  rule: `a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', ${ENDS}`,
};
const SUBDOMAIN: Syntax = {
  lengthMax: 253,
  pattern: /^[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*$/,
  rule: `a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', ${ENDS}`,
};
const SERVICE_NAME: Syntax = {
  lengthMax: 63,
  pattern: /^[a-z](?:[-a-z0-9]*[a-z0-9])?$/,
  rule: "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character",
};
const PATH_SEGMENT: Syntax = {
  lengthMax: 253,
  pattern: /^(?!\.\.?$)[^/%\p{Cc}]+$/u,
  rule: "may not be '.' or '..', and may not contain '/', '%' or control characters",
};
const LABEL_VALUE: Syntax = {
  lengthMax: 63,
  pattern: /^(?:[A-Za-z0-9](?:[-\w.]*[A-Za-z0-9])?)?$/,
  rule: `a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', ${ENDS}`,
};
const KEY_NAME: Syntax = {
  lengthMax: 63,
  pattern: /^[A-Za-z0-9](?:[-\w.]*[A-Za-z0-9])?$/,
  rule: `name part must consist of alphanumeric characters, '-', '_' or '.', ${ENDS}`,
};

const NAMES: ReadonlyMap<string, Syntax> = new Map([
  ['Namespace', DNS_LABEL],
  ['StatefulSet', DNS_LABEL],
  ['Service', SERVICE_NAME],
  // These names become labels of pods, a CronJob's with a suffix.
  ['Job', { ...SUBDOMAIN, lengthMax: 63 }],
  ['CronJob', { ...SUBDOMAIN, lengthMax: 52 }],
  ...['Role', 'RoleBinding', 'ClusterRole', 'ClusterRoleBinding', 'PodDisruptionBudget'].map(
    (kind) => [kind, PATH_SEGMENT] as const,
  ),
]);

/** @param shown what the message quotes. */
export function checkSyntax(field: string, text: string, syntax: Syntax, shown = text): StatusCause[] {
  if (text.length > syntax.lengthMax)
    return [invalidValue(field, shown, `must be no more than ${syntax.lengthMax} characters`)];
  return syntax.pattern.test(text) ? [] : [invalidValue(field, shown, syntax.rule)];
}

function checkKey(field: string, key: string): StatusCause[] {
  const slash = key.indexOf('/');
  return [
    ...(slash < 0 ? [] : checkSyntax(field, key.slice(0, slash), SUBDOMAIN, key)),
    ...checkSyntax(field, key.slice(slash + 1), KEY_NAME, key),
  ];
}

export function checkLabels(field: string, labels: unknown): StatusCause[] {
  return Object.entries(membersAt(labels)).flatMap(([key, value]) => [
    ...checkKey(field, key),
    ...checkSyntax(field, value as string, LABEL_VALUE),
  ]);
}

/** The bytes of the keys and values of a map of strings. */
export function sizeOfMap(map: unknown): number {
  return Object.entries(membersAt(map)).reduce(
    (sum, [key, value]) => sum + Buffer.byteLength(key + (value as string)),
    0,
  );
}

/** Of an object or a template. */
export function checkMetadata({ labels, annotations }: Members, path: string): StatusCause[] {
  const field = `${path}.annotations`;
  return [
    ...checkLabels(`${path}.labels`, labels),
    ...Object.keys(membersAt(annotations)).flatMap((key) => checkKey(field, key.toLowerCase())),
    ...(sizeOfMap(annotations) > ANNOTATIONS_BYTES_MAX ? [tooLong(field, ANNOTATIONS_BYTES_MAX)] : []),
  ];
}

/** An object with `generateName` may lack its name. */
export function checkName(kind: string, metadata: Members): StatusCause[] {
  const { name, generateName, namespace } = metadata as Readonly<Record<string, string | undefined>>;
  const syntax = NAMES.get(kind) ?? SUBDOMAIN;
  return [
    ...(name === undefined && generateName === undefined
      ? [required('metadata.name', 'name or generateName is required')]
      : []),
    ...(generateName === undefined
      ? []
      : checkSyntax('metadata.generateName', generateName.replace(/-$/, 'a'), syntax, generateName)),
    ...(name === undefined ? [] : checkSyntax('metadata.name', name, syntax)),
    ...(namespace === undefined ? [] : checkSyntax('metadata.namespace', namespace, DNS_LABEL)),
  ];
}
