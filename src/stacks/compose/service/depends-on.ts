/** Reads `depends_on`, and the dependencies that `links` implies, for all services of a stack. */
import { assertDefined } from '../../../base/assert.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { ServiceDependency } from '../../../model/stack/dependencies.ts';
import { cycleText, findCycle } from '../../../model/stack/dependency-cycle.ts';
import { containsError } from '../collect-errors.ts';
import { composeError } from '../compose-error.ts';
import type { LoadContext } from '../load-context.ts';
import { bool, choice, get, itemsOf, mappingWith, optional, text, warn, wrongKind } from '../yaml/reader.ts';
import type { MappingEntry, MappingNode, Mark, YamlNode } from '../yaml/tree.ts';
import type { ReadService } from './sharing.ts';

const CONDITIONS = {
  service_started: 'started',
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
} as const;

const readCondition = choice(Object.keys(CONDITIONS) as (keyof typeof CONDITIONS)[]);

const DEFAULTS = { condition: 'started', required: true, restart: false } as const;

/** A dependency with its place in the files. Its `service` is a key under `services`. */
interface Written extends ServiceDependency {
  readonly mark: Mark;
  readonly path: string;
}

/** The specs with their dependencies, sorted by name. Throws COMPOSE for an unknown service and for a cycle. */
export function withDependencies(read: readonly ReadService[], context: LoadContext): ServiceSpec[] {
  const services = new Map(read.map((service) => [service.key, service]));
  const keys = new Map(Array.from(services, ([key, { spec }]) => [spec.name, key]));
  const graph = new Map<string, ReadonlyMap<string, Written>>();
  const providers = new Map<string, readonly string[]>();
  for (const [key, { node, spec }] of services) {
    const path = `services.${key}`;
    const shares = (spec.task.shares ?? []).map(({ service }) => keys.get(service) ?? service);
    providers.set(key, shares);
    // extra-names.ts warns of a link to an unknown service.
    const links = readLinks(node, path).filter(({ service }) => services.has(service));
    const all = [...links, ...readDependsOn(node, path, context)];
    const known = all.filter((one) => isKnown(one, services, context));
    graph.set(key, new Map(known.map((one) => [one.service, one])));
  }
  rejectCycle(graph, providers);
  warnOfConditions(graph, services, context);
  return Array.from(services, ([key, { spec }]) => {
    const dependsOn = Array.from(
      graph.get(key)?.values() ?? [],
      ({ service, condition, required, restart }) => ({
        service: services.get(service)?.spec.name ?? service,
        condition,
        required,
        restart,
      }),
    ).sort((a, b) => (a.service < b.service ? -1 : 1));
    return dependsOn.length === 0 ? spec : { ...spec, dependsOn };
  });
}

/** As in Compose, a service restarts after an update of one that it links to. */
function readLinks(service: MappingNode, path: string): Written[] {
  return (optional(service, path, 'links', itemsOf) ?? []).map(([item, at]) => ({
    ...DEFAULTS,
    restart: true,
    service: text(item, at).replace(/:.*/s, ''),
    mark: item.mark,
    path: at,
  }));
}

function readDependsOn(service: MappingNode, servicePath: string, context: LoadContext): Written[] {
  const node = get(service, 'depends_on');
  const path = `${servicePath}.depends_on`;
  if (node === undefined) return [];
  if (node.kind === 'scalar') throw wrongKind(node, path, 'a list or a mapping of services');
  if (node.kind === 'sequence')
    return itemsOf(node, path).map(([item, at]) => ({
      ...DEFAULTS,
      service: text(item, at),
      mark: item.mark,
      path,
    }));
  return Array.from(node.entries, ([name, { value, mark }]) => {
    const at = `${path}.${name}`;
    const settings = mappingWith(
      value,
      at,
      { known: ['condition', 'required', 'restart'] },
      context.warnings,
    );
    return {
      service: name,
      condition: CONDITIONS[optional(settings, at, 'condition', readCondition) ?? 'service_started'],
      required: optional(settings, at, 'required', bool) ?? DEFAULTS.required,
      restart: optional(settings, at, 'restart', bool) ?? DEFAULTS.restart,
      mark,
      path,
    };
  });
}

/** Whether the dependency is a service of the stack. Throws if it is not, unless it is optional. */
function isKnown(
  { service, required, mark, path }: Written,
  services: ReadonlyMap<string, ReadService>,
  context: LoadContext,
): boolean {
  if (services.has(service)) return true;
  const hint = didYouMean(service, services.keys());
  if (required) throw composeError(mark, `${path}: there is no service "${service}".${hint}`);
  warn(context.warnings, mark, path, `there is no service "${service}", so nothing waits for it.${hint}`);
  return false;
}

type Graph = ReadonlyMap<string, ReadonlyMap<string, Written>>;

/** A service also waits for the `providers` whose namespaces or volumes it shares. They form no cycle by themselves. */
function rejectCycle(graph: Graph, providers: ReadonlyMap<string, readonly string[]>): void {
  const cycle = findCycle(graph.keys(), (key) => [
    ...(graph.get(key)?.keys() ?? []),
    ...(providers.get(key) ?? []),
  ]);
  if (cycle === null) return;
  const written = cycle.flatMap((key, i) => graph.get(key)?.get(cycle[(i + 1) % cycle.length] ?? '') ?? []);
  const { mark, path } = assertDefined(written.at(-1), 'sharing.ts rejects a cycle of shares');
  throw composeError(mark, `${path}: dependency cycle: ${cycleText(cycle)}`);
}

/** Warns of conditions that the other service's own settings contradict. */
function warnOfConditions(
  graph: Graph,
  services: ReadonlyMap<string, ReadService>,
  context: LoadContext,
): void {
  const awaited = new Set<string>();
  for (const dependencies of graph.values()) {
    for (const { service, condition, mark, path } of dependencies.values()) {
      if (condition === 'completed') awaited.add(service);
      const spec = services.get(service)?.spec;
      if (condition === 'healthy' && spec !== undefined && isUnchecked(spec))
        warn(
          context.warnings,
          mark,
          path,
          `"${service}" has no health check, so it counts as healthy once it runs; give it a \`healthcheck\``,
        );
    }
  }
  for (const [key, { node }] of services) {
    const restart = awaited.has(key) ? get(node, 'restart') : undefined;
    if (restart?.kind !== 'scalar' || !['always', 'unless-stopped'].includes(restart.text)) continue;
    const message =
      'another service waits for this one to complete, so it is restarted only if it fails; write `restart: on-failure`';
    warn(context.warnings, restart.mark, `services.${key}.restart`, message);
  }
}

/** Whether the service certainly has no health check. Otherwise its image may bring one. */
function isUnchecked({ task: { runtime, container } }: ServiceSpec): boolean {
  const [test] = container.healthCheck?.test ?? [];
  return container.probes === undefined && (test === 'NONE' || (test === undefined && runtime === 'process'));
}

/** `depends_on` in the long syntax, for merging. As in Compose, a listed name overrides `condition` and `required`. */
export function longDependsOn(node: YamlNode): YamlNode {
  if (node.kind !== 'sequence') return node;
  const entries = new Map<string, MappingEntry>();
  for (const item of node.items) {
    if (item.kind !== 'scalar') return node;
    if (containsError(item)) continue;
    const { mark } = item;
    const setting = (value: string | boolean): MappingEntry => ({
      mark,
      value: { ...item, value, text: String(value) },
    });
    const settings = new Map([
      ['condition', setting('service_started')],
      ['required', setting(true)],
    ]);
    entries.set(item.text, { mark, value: { kind: 'mapping', entries: settings, mark, tag: '' } });
  }
  return { kind: 'mapping', entries, mark: node.mark, tag: node.tag };
}
