/** The interface that a running daemon serves, as lists of facts: routes with their statuses, and the fields of responses. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import type { Daemon } from './daemon.ts';
import { importFrom, type Release } from '../../support/release.ts';
import type { Facts } from './declared-interface.ts';
import { BUSYBOX_IMAGE } from './images.ts';

/** Method and path; `:id` stands for an object. */
export type Route = readonly [method: string, path: string];

/** An object of the rich state for each first segment of a Docker path. Other requests name none, and change nothing. */
const OBJECTS: Readonly<Record<string, string>> = {
  services: 'shop_db',
  secrets: 'password',
  configs: 'shop_settings',
  networks: 'shop_back',
};

/** The parameters of methods that only read, where the method's name does not determine them. */
const READS: Readonly<Record<string, object>> = {
  'backup-target.inspect': { name: 'offsite' },
  'certificate.root': {},
  'cluster.summary': { nodes: true, services: true, tasks: { ended: true } },
  'event.list': { sinceMs: 1 },
  'event.timeline': { ref: 'shop_db' },
  'framework.inspect': { ref: 'batch' },
  'framework.roles': {},
  'image.inspect': { ref: BUSYBOX_IMAGE },
  'oidc.status': {},
  'reference.list': { kind: 'network' },
  'service.autoscaling': {},
  'source.attempts': { stack: 'wiki' },
  'source.values': { stack: 'wiki' },
  'stack.history': { stack: 'blog' },
  'stack.inspect': { stack: 'blog' },
  'stack.plan': { stack: 'blog', definition: null, revision: 1, prune: false },
  'stack.revision': { stack: 'blog', revision: 1 },
};

/** The Docker routes that a tree with the release's layout registers. */
export async function dockerRoutes(tree: string, release: Release): Promise<Route[]> {
  type Register = (app: object, options: object) => void;
  const { addDockerRoutes } = await importFrom<{ addDockerRoutes: Register }>(
    tree,
    release === '0.1.0' ? 'src/http/docker/routes.ts' : 'src/http/docker/router.ts',
  );
  const routes: Route[] = [];
  const record = (name: string) => (first: string & { method: string | string[]; url: string }) => {
    if (name === 'route') for (const method of [first.method].flat()) routes.push([method, first.url]);
    else if (['get', 'post', 'delete'].includes(name)) routes.push([name.toUpperCase(), first]);
  };
  addDockerRoutes(new Proxy({}, { get: (_, name: string) => record(name) }), { engine: {} });
  return routes;
}

async function send(
  daemon: Daemon,
  method: string,
  path: string,
  body = '',
): Promise<{ status: number; body: unknown }> {
  const headers = body === '' ? {} : { 'content-type': 'application/json' };
  const sent = request({ socketPath: daemon.socketPath, method, path, headers, agent: false }).end(body);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const isDocument = path !== '/events' && /json/.test(response.headers['content-type'] ?? '');
  const content = isDocument ? await text(response) : '';
  response.destroy();
  return { status: response.statusCode ?? 0, body: content === '' ? null : JSON.parse(content) };
}

/** The path and type of every value in a JSON document. */
export function fieldsOf(path: string, value: unknown): string[] {
  if (Array.isArray(value)) return [`${path} list`, ...value.flatMap((item) => fieldsOf(`${path}[]`, item))];
  if (typeof value !== 'object' || value === null)
    return [`${path} ${value === null ? 'null' : typeof value}`];
  return Object.entries(value).flatMap(([key, member]) => fieldsOf(`${path}.${key}`, member));
}

/** What an OpenAPI document allows: each operation and property with its types and values, and whether it may be omitted. */
function schemaFacts(path: string, value: unknown): string[] {
  if (Array.isArray(value)) return value.flatMap((item) => schemaFacts(path, item));
  if (typeof value !== 'object' || value === null) return [`${path} ${String(value)}`];
  const { properties = {}, required } = value as { properties?: object; required?: unknown };
  const isProse = (key: string, member: unknown): boolean =>
    ['description', 'summary'].includes(key) && typeof member === 'string';
  const optional = Object.keys(properties).filter(
    (name) => !(Array.isArray(required) && required.includes(name)),
  );
  return [
    ...optional.map((name) => `${path} may omit ${name}`),
    ...Object.entries(value)
      .filter(([key, member]) => !isProse(key, member) && member !== required)
      .flatMap(([key, member]) => schemaFacts(`${path}.${key}`, member)),
  ];
}

async function dockerFacts(daemon: Daemon, routes: readonly Route[], ids: typeof OBJECTS): Promise<string[]> {
  const facts: string[] = [];
  for (const [method, path] of routes) {
    const id = method === 'GET' ? ids[path.split('/')[1] ?? ''] : 'absent';
    const { status, body } = await send(daemon, method, path.replace(':id', id ?? ''));
    facts.push(`${method} ${path} returns ${status}`, ...fieldsOf(`${method} ${path} `, body));
  }
  return facts;
}

/** Calls every method of the description that only reads. */
async function ownFacts(daemon: Daemon, paths: readonly string[], ids: typeof OBJECTS): Promise<string[]> {
  const facts: string[] = [];
  for (const path of paths) {
    const [, kind, verb] = /\/([\w-]+)(?:\.(list|inspect|explain|tokens|snapshot))?$/.exec(path) ?? [];
    const params = READS[path.slice(path.lastIndexOf('/') + 1)];
    if (kind === undefined && params === undefined) continue;
    const ref = verb === 'list' ? undefined : ids[`${kind}s`];
    const { status, body } = await send(daemon, 'POST', path, JSON.stringify(params ?? { ref }));
    facts.push(`${path} returns ${status}`, ...fieldsOf(`${path} `, body));
  }
  return facts;
}

/** The facts of a manager that holds the rich state. */
export async function servedInterface(daemon: Daemon, routes: readonly Route[]): Promise<Facts> {
  const [task] = await daemon.waitForRunning('shop_db', 1);
  const ids = { ...OBJECTS, tasks: task?.id ?? '', nodes: task?.nodeId ?? '' };
  const { body } = await send(daemon, 'GET', '/swarmd/v1/openapi.json');
  const { paths, components } = body as { paths: object; components: object };
  return {
    description: schemaFacts('', { paths, components }),
    // A node reports slowness only on a busy machine, and forgets it at a restart.
    responses: (await ownFacts(daemon, Object.keys(paths), ids)).filter(
      (fact) => !fact.includes('.description.slowness'),
    ),
    docker: await dockerFacts(daemon, routes, ids),
  };
}
