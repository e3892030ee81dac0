/** The `/secrets` and `/configs` routes. They are the same, except that a secret's payload is never returned. */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { Config, Secret } from '../../../model/objects.ts';
import type { ConfigSpec } from '../../../model/spec.ts';
import { CONFIG_BYTES_MAX, SECRET_BYTES_MAX } from '../../../model/defaults.ts';
import { VALUES_LABEL } from '../../../model/follow/values.ts';
import { FILE_OBJECT_NAME_LENGTH_MAX } from '../../../model/validation/names.ts';
import { managerError } from '../errors.ts';
import { matchesLabels, matchesPrefix, parseFilters } from '../filters.ts';
import { payloadToDocker } from '../convert/objects.ts';
import {
  type DockerResponse,
  type DockerRequest,
  objectVersion,
  param,
  readBody,
  type SwarmCalls,
} from '../request.ts';
import { type DockerPayloadSpec, payloadSpec } from '../schema.ts';

export type PayloadKind = 'secret' | 'config';

const bytesMax: Readonly<Record<PayloadKind, number>> = {
  secret: SECRET_BYTES_MAX,
  config: CONFIG_BYTES_MAX,
};

export async function listSecrets(swarm: SwarmCalls, request: DockerRequest): Promise<Iterable<object>> {
  const secrets = await swarm.call('secret.list', { stack: null }, request.signal);
  // `docker stack rm` removes every listed secret of the stack, but its volumes still need their passwords.
  const listed = secrets.filter(({ spec }) => !(VALUES_LABEL in spec.labels));
  return listed.filter(matching(request)).map(payloadToDocker);
}

/**
 * Docker's config list includes the payloads, which can total hundreds of megabytes, so they are fetched while
 * streaming.
 */
export async function listConfigs(
  swarm: SwarmCalls,
  request: DockerRequest,
): Promise<AsyncIterable<readonly object[]>> {
  const { signal } = request;
  const configs = await swarm.call('config.list', { stack: null, data: false }, signal);
  return withPayloads(configs.filter(matching(request)), swarm, signal);
}

/** How many payloads are fetched concurrently. */
const READ_CONCURRENCY = 8;

async function* withPayloads(
  configs: readonly Config[],
  swarm: SwarmCalls,
  signal: AbortSignal,
): AsyncGenerator<readonly object[], undefined> {
  const read = async ({ id }: Config): Promise<object[]> => {
    try {
      return [payloadToDocker(await swarm.call('config.inspect', { ref: id }, signal))];
    } catch (error) {
      // It was removed after it was listed.
      if (hasCode(error, 'NOT_FOUND')) return [];
      throw error;
    }
  };
  for (let first = 0; first < configs.length; first += READ_CONCURRENCY) {
    yield (await Promise.all(configs.slice(first, first + READ_CONCURRENCY).map(read))).flat();
  }
}

/** A predicate for the request's filters. */
function matching({ query }: DockerRequest): (object: Secret | Config) => boolean {
  const filters = parseFilters(param(query, 'filters'), ['id', 'label', 'name', 'names']);
  return ({ id, spec }) =>
    matchesPrefix(filters, 'id', id) &&
    matchesPrefix(filters, 'name', spec.name) &&
    matchesLabels(filters, 'label', spec.labels);
}

export async function inspectPayload(
  kind: PayloadKind,
  swarm: SwarmCalls,
  { params, signal }: DockerRequest,
): Promise<DockerResponse> {
  const object = await swarm.call(`${kind}.inspect`, { ref: params['id'] ?? '' }, signal);
  return { status: 200, body: payloadToDocker(object) };
}

const FILE_OBJECT_NAME = /^[A-Za-z0-9](?:[A-Za-z0-9_.-]*[A-Za-z0-9])?$/;

export async function createPayload(
  kind: PayloadKind,
  swarm: SwarmCalls,
  request: DockerRequest,
): Promise<DockerResponse> {
  const body = readBody(request, payloadSpec);
  const { Name: name = '', Data: data = '', Labels: labels = {} } = body;
  const problem = nameProblem(name) ?? dataProblem(kind, data);
  if (problem !== null) throw managerError('InvalidArgument', problem);
  if (body.Driver !== undefined) {
    throw managerError('InvalidArgument', 'secret drivers are not supported by swarmd; give the data');
  }
  const spec: ConfigSpec = { name, labels, data, ...templating(body) };
  const existing: readonly (Secret | Config)[] =
    kind === 'secret'
      ? await swarm.call('secret.list', { stack: null }, request.signal)
      : await swarm.call('config.list', { stack: null, data: false }, request.signal);
  if (existing.some((one) => one.spec.name === name)) {
    throw managerError('AlreadyExists', `${kind} ${name} already exists`);
  }
  const { id } = await swarm.call(`${kind}.create`, { spec }, request.signal);
  return { status: 201, body: { ID: id } };
}

function templating({ Templating: driver }: DockerPayloadSpec): Pick<ConfigSpec, 'templating'> {
  const name = driver?.Name ?? '';
  if (name === '') return {};
  if (name === 'golang') return { templating: name };
  throw managerError('InvalidArgument', `the template driver ${name} is not known; use golang`);
}

function nameProblem(name: string): string | null {
  if (name === '') return 'name must be provided';
  if (name.length <= FILE_OBJECT_NAME_LENGTH_MAX && FILE_OBJECT_NAME.test(name)) return null;
  return 'invalid name, only 64 [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]';
}

function dataProblem(kind: PayloadKind, data: string): string | null {
  const bytes = Buffer.byteLength(data, 'base64');
  if (bytes > 0 && bytes < bytesMax[kind]) return null;
  return `${kind} data must be larger than 0 and less than ${bytesMax[kind]} bytes`;
}

const LABELS_ONLY = 'only updates to Labels are allowed';

export async function updatePayload(
  kind: PayloadKind,
  swarm: SwarmCalls,
  request: DockerRequest,
): Promise<DockerResponse> {
  const { signal, params } = request;
  const version = objectVersion(request.query, kind);
  const body = readBody(request, payloadSpec);
  const current = await swarm.call(`${kind}.inspect`, { ref: params['id'] ?? '' }, signal);
  if ((body.Name ?? '') !== current.spec.name) throw managerError('InvalidArgument', LABELS_ONLY);
  const change = { ref: current.id, version, labels: body.Labels ?? {}, data: body.Data ?? null };
  try {
    await swarm.call(`${kind}.update`, change, signal);
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'INVALID_ARGUMENT') throw error;
    // A leader of version 0.1.0 sends only the text.
    const isImmutable = error.details['reason'] === 'immutable' || error.message.startsWith(LABELS_ONLY);
    throw managerError('InvalidArgument', isImmutable ? LABELS_ONLY : error.message);
  }
  return { status: 200 };
}

export async function removePayload(
  kind: PayloadKind,
  swarm: SwarmCalls,
  { params, signal }: DockerRequest,
): Promise<DockerResponse> {
  await swarm.call(`${kind}.remove`, { ref: params['id'] ?? '' }, signal);
  return { status: 204 };
}
