/** Validation rules for object names and labels. */
import type { Problems } from './schema.ts';
import type { Annotations, Labels } from '../spec.ts';
import { STACK_LABEL } from '../objects.ts';
import { STACK_NAME } from '../stack/definition.ts';

/** Longest name of a service or network: that of one DNS label. */
export const NAME_LENGTH_MAX = 63;
/** Longest name of a secret or config. */
export const FILE_OBJECT_NAME_LENGTH_MAX = 64;

export const DNS_LABEL = /^[A-Za-z0-9](?:[A-Za-z0-9_-]*[A-Za-z0-9])?$/;
const FILE_OBJECT_NAME = /^[A-Za-z0-9](?:[A-Za-z0-9_.-]*[A-Za-z0-9])?$/;

/** Checks the name of a service or network: it becomes a DNS name, which may have several labels. */
export function checkDnsName(name: string, path: string, problems: Problems): void {
  const isValid = name.split('.').every((label) => DNS_LABEL.test(label));
  checkName(
    name,
    isValid,
    "letters, digits, '-', '_' and '.', with a letter or digit at both ends and around each dot",
    path,
    problems,
  );
}

/** The part of a name that the limits apply to: Compose has none, so a long name may have its stack's prefix on top. */
export function limitedName({ name, labels }: Annotations): string {
  const stack = labels[STACK_LABEL] ?? '';
  const isPrefixed = STACK_NAME.test(stack) && name.startsWith(`${stack}_`);
  return isPrefixed && name.length > NAME_LENGTH_MAX ? name.slice(stack.length + 1) : name;
}

/** Checks a name without dots. */
export function checkDnsLabel(name: string, path: string, problems: Problems): void {
  checkName(
    name,
    DNS_LABEL.test(name),
    "letters, digits, '-' and '_', with a letter or digit at both ends",
    path,
    problems,
  );
}

function checkName(name: string, isValid: boolean, rule: string, path: string, problems: Problems): void {
  if (name === '') problems.push(`${path}: must be given`);
  else if (name.length > NAME_LENGTH_MAX) {
    problems.push(`${path}: '${name}' has ${name.length} characters; use ${NAME_LENGTH_MAX} or fewer`);
  } else if (!isValid) problems.push(`${path}: '${name}' cannot be a DNS name; use ${rule}`);
}

/** Checks the name of a secret or config. */
export function checkFileObjectName(name: string, path: string, problems: Problems): void {
  if (name === '') problems.push(`${path}: must be given`);
  else if (name.length > FILE_OBJECT_NAME_LENGTH_MAX || !FILE_OBJECT_NAME.test(name)) {
    problems.push(
      `${path}: invalid name '${name}': use up to ${FILE_OBJECT_NAME_LENGTH_MAX} letters, digits, '-', '_' and '.', with a letter or digit at both ends`,
    );
  }
}

/** Checks that no label has an empty key. */
export function checkLabels(labels: Labels, path: string, problems: Problems): void {
  if (Object.hasOwn(labels, '')) problems.push(`${path}: a label needs a key`);
  // The codec renames this key to prevent prototype pollution, so it would not survive a round trip.
  if (Object.hasOwn(labels, '__proto__')) problems.push(`${path}: a label cannot be called __proto__`);
}

/** Names a port of the HTTP router in a node's warnings. */
export function routerPortName(scheme: 'http' | 'https', port: number): string {
  return `the router's ${scheme.toUpperCase()} port ${port}`;
}

/** Names a published port in a node's warnings. */
export function publishedPortName(protocol: string, port: number, service: string): string {
  return `port ${protocol}/${port} of service ${service}`;
}
