/** Finds objects by id, name or unique id prefix. NOT_FOUND errors suggest the nearest existing name. */
import { firstNames } from '../../base/counted.ts';
import { failedPrecondition, invalidArgument, SwarmdError } from '../../base/errors.ts';
import type {
  ClusterNode,
  Config,
  Network,
  Secret,
  Service,
  Tables,
  Task,
  Cluster,
} from '../../model/objects.ts';
import type { NamedTable, StateView } from '../state/view.ts';
import { findContainer, SHORT_ID_LENGTH } from '../../model/stack/compose-names.ts';
import { containersIn } from '../state/project-containers.ts';

interface Candidate {
  readonly id: string;
}

export function pick<T extends Candidate>(
  kind: string,
  ref: string,
  all: Iterable<T>,
  nameOf: (object: T) => string,
  describe?: (namesake: T) => string,
): T {
  if (ref === '') throw invalidArgument(`the ${kind} name is empty; give a name or an id`);
  const named: T[] = [];
  const prefixed: T[] = [];
  const names: string[] = [];
  for (const object of all) {
    if (object.id === ref) return object;
    const name = nameOf(object);
    names.push(name);
    if (name === ref) named.push(object);
    else if (object.id.startsWith(ref)) prefixed.push(object);
  }
  const found = named.length > 0 ? named : prefixed;
  if (found.length === 1) return found[0] as T;
  if (found.length > 1) {
    const advice =
      describe && named.length > 0
        ? `use an id: ${firstNames(named.map(describe), 3)}`
        : 'give more of the id';
    throw new SwarmdError(
      'AMBIGUOUS',
      `${kind} ${ref} is ambiguous (${found.length} matches found); ${advice}`,
    );
  }
  const near = nearest(ref, names);
  const hint = near === null ? '' : `; did you mean ${near}?`;
  const details = near === null ? { kind, ref } : { kind, ref, suggestion: near };
  throw new SwarmdError('NOT_FOUND', `${kind} ${ref} not found${hint}`, { details });
}

export function findNode(view: StateView, ref: string): ClusterNode {
  const describe = ({ id, status }: ClusterNode): string => `${id} (${status.state})`;
  return pick('node', ref, view.all('node'), (node) => node.description.hostname, describe);
}

export function findService(view: StateView, ref: string): Service {
  const live = [...view.all('service')].filter((service) => !service.pendingDelete);
  return pick('service', ref, live, (service) => service.spec.name);
}

/**
 * The task of a project's container, by the container's id or name. Any deployer can choose a `container_name`,
 * so that name never replaces the name of a service, or an id as listings show it.
 */
export function taskOfContainerRef(view: StateView, ref: string): Task | undefined {
  if (view.get('task', ref) !== undefined || view.byName('service', ref) !== undefined) return undefined;
  const isId =
    ref.length >= SHORT_ID_LENGTH &&
    [...view.all('service'), ...view.all('task')].some(({ id }) => id.startsWith(ref));
  return isId ? undefined : findContainer(containersIn(view), ref)?.task;
}

/** Finds a task by id, unique id prefix, name (`web.1`: the newest task of that slot) or container. */
export function findTask(view: StateView, ref: string): Task {
  const exact = view.get('task', ref);
  if (exact !== undefined) return exact;
  const tasks = [...view.all('task')];
  const named = tasks
    .filter((task) => `${task.serviceAnnotations.name}.${task.slot}` === ref)
    .sort((a, b) => b.meta.createdAt - a.meta.createdAt);
  const found = named[0] ?? taskOfContainerRef(view, ref);
  if (found !== undefined) return found;
  return pick('task', ref, tasks, (task) => `${task.serviceAnnotations.name}.${task.slot}`);
}

export function findNetwork(view: StateView, ref: string): Network {
  return pick('network', ref, view.all('network'), (network) => network.spec.name);
}
export function findSecret(view: StateView, ref: string): Secret {
  return pick('secret', ref, view.all('secret'), (secret) => secret.spec.name);
}
export function findConfig(view: StateView, ref: string): Config {
  return pick('config', ref, view.all('config'), (config) => config.spec.name);
}

/** Throws ALREADY_EXISTS if the name is taken in this table. */
export function requireFreeName<T extends NamedTable>(view: StateView, table: T, name: string): void {
  const owner: Tables[T] | undefined = view.byName(table, name);
  if (owner === undefined) return;
  throw new SwarmdError(
    'ALREADY_EXISTS',
    `${nameTaken(table, name)} (id ${owner.id}); ${insteadOf(table, name)}`,
  );
}

/** The message for a name conflict. The wording is Docker's, which scripts match. */
export function nameTaken(table: string, name: string): string {
  if (table === 'service') return `name conflicts with an existing object: service ${name} already exists`;
  return `${table === 'network' ? 'network with name' : table} ${name} already exists`;
}

/** Advice for a name conflict. */
function insteadOf(table: NamedTable, name: string): string {
  switch (table) {
    case 'service':
      return 'choose another name or update it';
    case 'network':
      return 'choose another name or remove it first';
    case 'secret':
    case 'config':
      return `its content cannot change: choose another name, and have the services use that: swarmd service update --${table}-rm ${name} --${table}-add source=NEW,target=${name} SERVICE`;
  }
}

/** The name with the smallest edit distance, if it is close enough to be a typo. */
export function nearest(text: string, names: readonly string[]): string | null {
  let best: string | null = null;
  let bestDistance = Math.max(1, Math.floor(text.length / 3)) + 1;
  for (const name of names) {
    const distance = editDistance(text, name, bestDistance);
    if (distance < bestDistance) {
      best = name;
      bestDistance = distance;
    }
  }
  return best;
}

/** The Levenshtein distance, capped at `bound`. */
function editDistance(a: string, b: string, bound: number): number {
  if (Math.abs(a.length - b.length) >= bound) return bound;
  let previous = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const current = [i];
    for (let j = 1; j <= b.length; j++) {
      const cost = a[i - 1] === b[j - 1] ? 0 : 1;
      current.push(
        Math.min(
          (previous[j] as number) + 1,
          (current[j - 1] as number) + 1,
          (previous[j - 1] as number) + cost,
        ),
      );
    }
    previous = current;
  }
  return Math.min(bound, previous[b.length] as number);
}

export function theCluster(view: StateView): Cluster {
  const [cluster] = view.all('cluster');
  if (cluster === undefined) throw failedPrecondition('the cluster is still starting; try again');
  return cluster;
}
