/** The `/services` routes. */
import type { ServiceView } from '../../../model/api.ts';
import type { InDeployment } from '../../../model/api/services.ts';
import type { NetworkId } from '../../../model/ids.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { inheritableData } from '../../../model/volumes/written-data.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { specWarnings, volumeQuery } from '../../../model/workload/warnings.ts';
import { withEcho } from '../convert/echo.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import { DockerError, managerError } from '../errors.ts';
import { type Filters, matchesLabels, matchesOne, matchesPrefix, parseFilters } from '../filters.ts';
import { resolveTargets } from './networks.ts';
import { serviceText, serviceToDocker } from '../convert/objects.ts';
import {
  type DockerResponse,
  type DockerRequest,
  hasFeature,
  flag,
  objectVersion,
  param,
  readBody,
  type SwarmCalls,
} from '../request.ts';
import { type DockerServiceSpec, serviceSpec } from '../schema.ts';
import { checkService, checkVariableTemplates } from '../convert/service-checks.ts';
import { serviceEcho, serviceSpecFromDocker } from '../convert/service-spec.ts';
import { largeIntegersOf } from '../convert/large-integers.ts';
import { hasNothingToUndo } from '../convert/last-update.ts';
import { serviceRules } from '../convert/substitute-rules.ts';
import { substituted } from '../convert/substitutes.ts';
import { omitEmptyObject } from '../convert/values.ts';
import { forVersion, keptForVersion } from '../versions.ts';

const filterKeys = ['id', 'label', 'mode', 'name', 'runtime'] as const;

/** The first API version whose service list can include task counts. */
const STATUS_VERSION = 41;

/**
 * `docker stack deploy` lists the stack's services, and then creates or updates each service of its file. These
 * are the ids of those with data, by connection.
 */
const deployments = new WeakMap<object, readonly string[]>();

async function inDeployment(
  swarm: SwarmCalls,
  request: DockerRequest,
  spec: ServiceSpec,
): Promise<InDeployment> {
  const ids = inheritableData(spec.task).size > 0 ? deployments.get(request.connection) : undefined;
  return ids && (await hasFeature(swarm, 'takeovers', request.signal)) ? { deployedWith: ids } : {};
}

function noteDeployed({ connection }: DockerRequest, { deployedWith }: InDeployment, id: string): void {
  if (deployedWith) deployments.set(connection, [...new Set([...deployedWith, id])]);
}

/** Yields the services of a list one by one. */
export async function listServices(swarm: SwarmCalls, request: DockerRequest): Promise<Iterable<string>> {
  const filters = parseFilters(param(request.query, 'filters'), filterKeys);
  const services = await swarm.call('service.list', { stack: null }, request.signal);
  const status = flag(request.query, 'status') && request.version >= STATUS_VERSION;
  if (filters.get('label')?.some((one) => one.startsWith(`${STACK_LABEL}=`)))
    deployments.set(request.connection, []);
  return services
    .filter((service) => matchesFilters(service, filters))
    .values()
    .map((service) => serviceText(service, { status }));
}

function matchesFilters({ id, spec }: ServiceView, filters: Filters): boolean {
  return (
    matchesPrefix(filters, 'id', id) &&
    matchesPrefix(filters, 'name', spec.name) &&
    matchesLabels(filters, 'label', spec.labels) &&
    matchesOne(filters, 'mode', spec.mode.kind) &&
    matchesOne(filters, 'runtime', 'container')
  );
}

export async function inspectService(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const { params, query, signal } = request;
  const service = await swarm.call('service.inspect', { ref: params['id'] ?? '' }, signal);
  const insertDefaults = flag(query, 'insertDefaults');
  return { status: 200, body: serviceToDocker(service, { insertDefaults }) };
}

/** `unused` has the warnings about settings without effect. */
function readService(request: DockerRequest): {
  body: DockerServiceSpec;
  echo: object;
  unused: readonly string[];
} {
  const { body, sent, warnings } = substituted(
    serviceRules,
    forVersion(readBody(request, serviceSpec), request.version),
  );
  const Large = omitEmptyObject(largeIntegersOf(serviceSpec, request.body));
  return { body, echo: { Sent: omitEmptyObject(sent), Large }, unused: warnings };
}

export async function createService(
  swarm: SwarmCalls,
  request: DockerRequest,
  engine: EngineProxy | null,
): Promise<DockerResponse> {
  const { body, echo, unused } = readService(request);
  const read = serviceSpecFromDocker({ ...body, Name: body.Name || generatedName() });
  await check(swarm, body, read, request.signal);
  checkVariableTemplates(read);
  const resolved = await withNetworks(swarm, engine, read, request);
  const spec = await withEcho(resolved, { ...serviceEcho(body, read), ...echo }, swarm, request.signal);
  const deployment = await inDeployment(swarm, request, spec);
  const { id, warnings = [] } = await swarm.call(
    'service.create',
    { spec, ...deployment, ...credentialsOf(request) },
    request.signal,
  );
  noteDeployed(request, deployment, id);
  const Warnings = await warningsFor(swarm, request, spec, [], [...unused, ...warnings]);
  return { status: 201, body: { ID: id, Warnings } };
}

async function warningsFor(
  swarm: SwarmCalls,
  { signal }: DockerRequest,
  spec: ServiceSpec,
  previous: readonly ServiceSpec[],
  more: readonly string[],
): Promise<string[] | null> {
  const query = volumeQuery([spec], previous);
  // The change is made already.
  const listed = query && (await swarm.call('volume.list', query, signal).catch(() => null));
  const warnings = specWarnings(
    [spec],
    previous,
    '--volume-affinity required with "swarmd service update"',
    listed?.volumes,
  ).concat(more);
  return warnings.length === 0 ? null : warnings;
}

/** The registry credentials that the client sent for pulling the image. */
function credentialsOf({ headers }: DockerRequest): { readonly registryAuth?: string } {
  const registryAuth = headers['x-registry-auth'];
  return typeof registryAuth === 'string' && registryAuth !== '' ? { registryAuth } : {};
}

/** Resolves the spec's network targets to cluster network IDs. */
async function withNetworks(
  swarm: SwarmCalls,
  engine: EngineProxy | null,
  spec: ServiceSpec,
  request: DockerRequest,
): Promise<ServiceSpec> {
  const { networks } = spec.task;
  if (networks.length === 0) return spec;
  const targets = networks.map(({ target }) => target);
  const ids = await resolveTargets(swarm, engine, targets, request);
  const resolved = networks.map((network) => ({
    ...network,
    target: (ids.get(network.target) ?? network.target) as NetworkId,
  }));
  return { ...spec, task: { ...spec.task, networks: resolved } };
}

/** Generates a name for an unnamed service, as Docker does. */
function generatedName(): string {
  const words = ['brave', 'calm', 'eager', 'gentle', 'keen', 'lucid', 'quiet', 'vivid'];
  const word = words[Math.floor(Math.random() * words.length)] ?? 'calm';
  return `${word}_${Math.random().toString(36).slice(2, 10).padEnd(8, '0')}`;
}

async function check(
  swarm: SwarmCalls,
  body: DockerServiceSpec,
  spec: ServiceSpec,
  signal: AbortSignal,
): Promise<void> {
  checkService(spec, body.UpdateConfig !== undefined);
  const { secrets, configs } = spec.task.container;
  // swarmd would resolve these by name, but Docker needs the ID and the name of one object.
  for (const [kind, references] of [
    ['secret', secrets],
    ['config', configs],
  ] as const) {
    if (references.length === 0) continue;
    const list = await swarm.call(`${kind}.list`, { stack: null }, signal);
    const known = new Map<string, string>(list.map((one) => [one.id, one.spec.name]));
    const missing = references.filter(({ id, name }) => known.get(id) !== name).map(({ name }) => name);
    if (missing.length === 0) continue;
    const word = missing.length === 1 ? kind : `${kind}s`;
    throw managerError('InvalidArgument', `${word} not found: ${missing.join(', ')}`);
  }
}

const authSources: readonly string[] = ['', 'spec', 'previous-spec'];

export async function updateService(
  swarm: SwarmCalls,
  request: DockerRequest,
  engine: EngineProxy | null,
): Promise<DockerResponse> {
  const { query, signal, params } = request;
  const { body, echo, unused } = readService(request);
  const version = objectVersion(query, 'service');
  const rollback = param(query, 'rollback') ?? '';
  const authFrom = param(query, 'registryAuthFrom') ?? '';
  const current = await swarm.call('service.inspect', { ref: params['id'] ?? '' }, signal);
  if (!authSources.includes(authFrom)) throw new DockerError(500, 'unsupported registryAuthFrom value');
  if (rollback !== '' && rollback !== 'none' && rollback !== 'previous') {
    throw new DockerError(500, `unrecognized rollback option ${rollback}`);
  }
  const ref = current.id;
  if (rollback === 'previous') {
    if (hasNothingToUndo(current)) return emptyRollback(current, version);
    requirePrevious(current);
    const { warnings = null } = await swarm.call('service.rollback', { ref, version }, signal);
    return { status: 200, body: { Warnings: warnings } };
  }
  const read = serviceSpecFromDocker(body, keptForVersion(current.spec, body, request.version));
  // Docker's rule for names has no dots, but the service already has its name.
  if (read.name === current.spec.name) await check(swarm, body, { ...read, name: 'unchanged' }, signal);
  requireSameKind(current, read);
  checkVariableTemplates(read, current.spec);
  const resolved = await withNetworks(swarm, engine, read, request);
  const spec = await withEcho(resolved, { ...serviceEcho(body, read), ...echo }, swarm, request.signal);
  const recorded = (await hasFeature(swarm, 'repeatedUpdates', signal)) && { recordUnchanged: true };
  const deployment = await inDeployment(swarm, request, spec);
  const { warnings = [] } = await swarm.call(
    'service.update',
    { ref, version, spec, ...recorded, ...deployment, ...credentialsOf(request) },
    signal,
  );
  noteDeployed(request, deployment, ref);
  const Warnings = await warningsFor(swarm, request, spec, [current.spec], [...unused, ...warnings]);
  return { status: 200, body: { Warnings } };
}

/** The client has seen the current spec as the previous one, and must not get an older one. */
function emptyRollback({ meta, spec, previousSpec }: ServiceView, version: number): DockerResponse {
  if (version !== meta.version) throw managerError('Unknown', 'update out of sequence');
  const advice =
    previousSpec === undefined
      ? ''
      : `. To undo the change before it, run "swarmd service rollback ${spec.name}"`;
  return {
    status: 200,
    body: { Warnings: [`nothing was rolled back: the last update changed nothing${advice}`] },
  };
}

function requirePrevious({ id, previousSpec }: ServiceView): void {
  if (previousSpec !== undefined) return;
  throw managerError('FailedPrecondition', `service ${id} does not have a previous spec`);
}

function requireSameKind({ spec: before }: ServiceView, spec: ServiceSpec): void {
  if (spec.name !== before.name) {
    throw managerError('Unimplemented', 'renaming services is not supported');
  }
  if (spec.mode.kind !== before.mode.kind) {
    throw managerError('Unimplemented', 'service mode change is not allowed');
  }
}

export async function removeService(
  swarm: SwarmCalls,
  { params, signal }: DockerRequest,
): Promise<DockerResponse> {
  await swarm.call('service.remove', { ref: params['id'] ?? '' }, signal);
  return { status: 200 };
}
