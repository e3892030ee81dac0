/**
 * Turns the `constraint:` and `affinity:` environment entries of classic (standalone) Swarm into placement.
 *
 * An entry is `KIND:KEY==VALUE` or `KIND:KEY!=VALUE`. A `~` before the value makes it a preference. The value is a
 * `/regular expression/`, or else a name in which `*` matches anything. Whatever cannot be honored gets a warning.
 */
import { parseConstraint } from '../../../model/placement/constraint.ts';
import { compilePattern, type Pattern } from '../../../model/placement/pattern.ts';
import type { AffinityTerm, Placement } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import { get, warn } from '../yaml/reader.ts';
import type { Mark } from '../yaml/tree.ts';
import { containerNameOf, type ReadService } from './sharing.ts';

const ENTRY = /^(constraint|affinity):/;
const EXPRESSION = /^\w+:\s*([^=!\s]+)\s*(==|!=)\s*(~?)(.+)$/s;

/** The keys of constraints that are not engine labels. Null: nodes do not report it. */
const nodeKeys: ReadonlyMap<string, string | null> = new Map([
  ['node', 'node.hostname'],
  ['ostype', 'node.platform.os'],
  ['storagedriver', null],
  ['executiondriver', null],
  ['kernelversion', null],
  ['operatingsystem', null],
]);

interface Expression {
  readonly key: string;
  readonly isNegated: boolean;
  readonly isSoft: boolean;
  readonly value: string;
  /** The value as a regular expression; null if it is a plain name. */
  readonly pattern: string | null;
  warn(message: string): void;
  error(message: string): Error;
}

/** Moves the entries of every service from its environment to its placement. */
export function readClassicPlacement(services: readonly ReadService[], context: LoadContext): void {
  for (const service of services) {
    const { task, mode } = service.spec;
    const lines = task.container.env.filter((line) => ENTRY.test(line));
    if (lines.length === 0) continue;
    let { placement } = task;
    for (const [line, mark] of entriesOf(service, lines)) {
      const expression = parseExpression(line, mark, `services.${service.key}.environment`, context);
      if (expression === null) continue;
      const added = line.startsWith('constraint:')
        ? withConstraint(placement, expression)
        : withAffinities(placement, affinitiesOf(expression, service, services, context.stack));
      if (mode.kind.startsWith('global') && hasPreferences(added))
        expression.warn(
          'is ignored: a global service runs on every node that fits, so it has no preferences',
        );
      else placement = added;
    }
    const container = { ...task.container, env: task.container.env.filter((line) => !ENTRY.test(line)) };
    service.spec = { ...service.spec, task: { ...task, container, placement } };
  }
}

function hasPreferences({ preferredConstraints = [], affinities = [] }: Placement): boolean {
  return preferredConstraints.length > 0 || affinities.some(({ required }) => !required);
}

/** Reads a list itself, because its entries with one key and operator look like a repeated variable. */
function entriesOf({ node }: ReadService, lines: readonly string[]): ReadonlyMap<string, Mark> {
  const environment = get(node, 'environment');
  const entries = new Map<string, Mark>();
  for (const item of environment?.kind === 'sequence' ? environment.items : [])
    if (item.kind === 'scalar' && ENTRY.test(item.text)) entries.set(item.text, item.mark);
  const mark = (environment ?? get(node, 'env_file') ?? node).mark;
  for (const line of lines) if (!entries.has(line)) entries.set(line, mark);
  return entries;
}

function parseExpression(line: string, mark: Mark, path: string, context: LoadContext): Expression | null {
  const warnOf = (message: string): void => warn(context.warnings, mark, path, `"${line}" ${message}`);
  const [, key, operator, tilde, value] = EXPRESSION.exec(line.trim()) ?? [];
  if (key === undefined || value === undefined) {
    warnOf('is ignored: write KEY==VALUE or KEY!=VALUE, or use `deploy.placement`');
    return null;
  }
  const glob = (): string => `^${value.replace(/[\\^$.+?()[\]{}|]/g, '\\$&').replaceAll('*', '.*')}$`;
  return {
    key,
    isNegated: operator === '!=',
    isSoft: tilde === '~',
    value,
    pattern: /^\/(.+)\/$/s.exec(value)?.[1] ?? (value.includes('*') ? glob() : null),
    warn: warnOf,
    error: (message) => composeError(mark, `${path}: "${line}": ${message}`),
  };
}

function withConstraint(placement: Placement, expression: Expression): Placement {
  const { key, isNegated, isSoft, value, pattern } = expression;
  const subject = nodeKeys.get(key);
  if (subject === null) {
    expression.warn(
      `is ignored: nodes do not report ${key}; label them, and use \`deploy.placement.constraints\``,
    );
    return placement;
  }
  const test =
    pattern === null ? `${isNegated ? '!=' : '=='}${value}` : `${isNegated ? '!~' : '=~'}${pattern}`;
  const constraint = `${subject ?? `engine.labels.${key}`}${test}`;
  const parsed = parseConstraint(constraint);
  if (!parsed.ok) throw expression.error(parsed.reason.message);
  const list = isSoft ? 'preferredConstraints' : 'constraints';
  return { ...placement, [list]: [...new Set([...(placement[list] ?? []), constraint])] };
}

function withAffinities(placement: Placement, terms: readonly AffinityTerm[]): Placement {
  return terms.length === 0
    ? placement
    : { ...placement, affinities: [...(placement.affinities ?? []), ...terms] };
}

/** An affinity selects containers. Here it selects the services of the file whose containers it would match. */
function affinitiesOf(
  expression: Expression,
  own: ReadService,
  services: readonly ReadService[],
  stack: string,
): AffinityTerm[] {
  const { key, isNegated, isSoft } = expression;
  const kind = isNegated ? 'anti-affinity' : 'affinity';
  const matches = matcherOf(expression);
  const selected = services.filter(
    (one) => (isNegated || one !== own) && valuesOf(one, key, stack).some(matches),
  );
  const terms = (required: boolean): AffinityTerm[] =>
    selected.map(({ spec }) => ({ kind, service: spec.name, required }));
  if (key === 'image') {
    const effect =
      selected.length === 0 ? 'is ignored' : 'is only a preference, by the services that run this image';
    if (!isSoft || selected.length === 0) expression.warn(`${effect}: nodes do not report their images`);
    return terms(false);
  }
  if (selected.length === 0) {
    if (valuesOf(own, key, stack).some(matches)) return [{ kind, service: own.spec.name, required: !isSoft }];
    return outsideTerms(expression, kind);
  }
  if (isSoft || isNegated || selected.length === 1) return terms(!isSoft);
  const names = selected.map((one) => one.key).join(', ');
  expression.warn(`is only a preference, because it matches several services: ${names}`);
  return terms(false);
}

/** The term for containers that are not in the file. */
function outsideTerms(expression: Expression, kind: AffinityTerm['kind']): AffinityTerm[] {
  const { key, value, pattern, isSoft } = expression;
  if (pattern !== null) {
    expression.warn('is ignored: it matches no service of this file; use `deploy.placement.x-affinities`');
    return [];
  }
  const isName = key === 'container';
  const target = isName ? { service: value.replace(/_\d+$/, '') } : { label: `${key}=${value}` };
  const meaning = isName ? `the service ${target.service}` : 'services with that label';
  expression.warn(`matches no service of this file, so it refers to ${meaning} in the cluster`);
  return [{ kind, ...target, required: !isSoft }];
}

function matcherOf({ value, pattern, error }: Expression): Pattern {
  if (pattern === null) return (text) => text === value;
  const compiled = compilePattern(pattern);
  if (!compiled.ok) throw error(`invalid pattern: ${compiled.reason}`);
  return compiled.value;
}

/** What Compose's containers of the service have under `key`: their names, their image, or a label. */
function valuesOf(service: ReadService, key: string, stack: string): string[] {
  const { name, task } = service.spec;
  const { image, labels } = task.container;
  switch (key) {
    case 'container':
      return [service.key, name, `${name}_1`, `${stack}-${service.key}-1`, containerNameOf(service) ?? name];
    case 'image':
      return [image, image.replace(/(:[^:/@]+)?(@.*)?$/, '')];
    case 'com.docker.compose.service':
      return [service.key];
    case 'com.docker.compose.project':
      return [stack];
    default:
      return Object.hasOwn(labels, key) ? [labels[key] as string] : [];
  }
}
