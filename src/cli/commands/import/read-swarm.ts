/** Reads the objects of a Docker swarm from the engine of one of its managers. Sends only GET requests. */
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import { isObject } from '../../../base/is-object.ts';
import {
  decode,
  type Decoded,
  type Decoder,
  list,
  struct,
  text,
  uint64,
} from '../../../http/docker/go-json.ts';
import {
  type DockerNetworkCreate,
  ipamConfig,
  networkCreate,
  nodeSpec,
  payloadSpec,
  serviceSpec,
} from '../../../http/docker/schema.ts';
import type { CliEnv } from '../../context.ts';

const REQUEST_TIMEOUT_MS = 60_000;

const service = struct('Service', { ID: text, Spec: serviceSpec });
const payload = struct('Payload', { ID: text, Spec: payloadSpec });
const node = struct('Node', {
  ID: text,
  Spec: nodeSpec,
  Description: struct('NodeDescription', { Hostname: text }),
});
const attachedNetwork = struct('Network', {
  ID: text,
  Spec: struct('NetworkSpec', { IPAMOptions: struct('IPAMOptions', { Configs: list(ipamConfig) }) }),
});
const task = struct('Task', {
  ServiceID: text,
  NodeID: text,
  Slot: uint64,
  CreatedAt: text,
  Status: struct('TaskStatus', { ContainerStatus: struct('ContainerStatus', { ContainerID: text }) }),
  NetworksAttachments: list(struct('NetworkAttachment', { Network: attachedNetwork })),
});

export type SwarmTask = Decoded<typeof task>;

/** A swarm in Docker's format. */
export interface Swarm {
  readonly services: readonly Decoded<typeof service>[];
  readonly tasks: readonly SwarmTask[];
  readonly nodes: readonly Decoded<typeof node>[];
  readonly secrets: readonly Decoded<typeof payload>[];
  readonly configs: readonly Decoded<typeof payload>[];
  /** Those that services use, by id. */
  readonly networks: ReadonlyMap<string, DockerNetworkCreate>;
}

export async function readSwarm(cli: CliEnv, host: string): Promise<Swarm> {
  const read = <T extends object>(path: string, decoder: Decoder<T>): Promise<T> =>
    get(cli, host, path, decoder);
  const services = await read('/services', list(service));
  const attachments = services.flatMap(({ Spec }) => Spec?.TaskTemplate?.Networks ?? Spec?.Networks ?? []);
  const networks = new Map<string, DockerNetworkCreate>();
  // The list of networks has `host` under another id than the one that services use.
  for (const id of new Set(attachments.map(({ Target = '' }) => Target)))
    networks.set(id, await read(`/networks/${encodeURIComponent(id)}`, networkCreate));
  return {
    services,
    networks,
    tasks: await read('/tasks', list(task)),
    nodes: await read('/nodes', list(node)),
    secrets: await read('/secrets', list(payload)),
    configs: await read('/configs', list(payload)),
  };
}

async function get<T extends object>(
  cli: CliEnv,
  host: string,
  path: string,
  decoder: Decoder<T>,
): Promise<T> {
  const signal = AbortSignal.any([cli.interrupt, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]);
  const { status, body } = await cli.queryEngine({ host }, path, {}, signal).catch((error: unknown) => {
    cli.interrupt.throwIfAborted();
    if (hasCode(error, 'PERMISSION_DENIED')) throw error;
    throw new SwarmdError(
      'UNAVAILABLE',
      `no Docker Engine answers at ${host}; run this on a manager of the swarm, or set --engine-host`,
      { cause: error },
    );
  });
  const failure = `cannot read ${path} of the swarm at ${host}`;
  if (status !== 200) {
    const reason =
      isObject(body) && typeof body['message'] === 'string' ? body['message'] : `status ${status}`;
    throw failedPrecondition(`${failure}: ${reason}`);
  }
  try {
    return decode(decoder, body);
  } catch (error) {
    throw new SwarmdError('CORRUPT', `${failure}: ${errorMessage(error)}`, { cause: error });
  }
}

/** The node's host name; undefined if it has left the swarm. */
export function hostnameOf({ nodes }: Swarm, id: string | undefined): string | undefined {
  return nodes.find(({ ID }) => ID === id)?.Description?.Hostname;
}
