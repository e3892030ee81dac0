/** Turns the API's init and join parameters into start options, using the daemon's own options as defaults. */
import { invalidArgument } from '../base/errors.ts';
import type { Result } from '../base/result.ts';
import type { ApiParams, EnterParams } from '../model/api.ts';
import { parseClusterSpec, parseNodeSpec } from '../model/validation/objects.ts';
import { defaultPort, type HostPort, parseEndpoint } from '../rpc/address.ts';
import { resolveAdvertiseHost } from './addresses/addresses.ts';
import type { NodeOptions, StartMode } from './options.ts';

/** One attempt to create or join a cluster. */
export interface MembershipRequest {
  readonly options: NodeOptions;
  readonly mode: StartMode;
}

function required<T>(result: Result<T>): T {
  if (result.ok) return result.value;
  throw invalidArgument(result.reason);
}

const availabilities = ['active', 'pause', 'drain'] as const;

function withAddresses(
  options: NodeOptions,
  { listen, advertise, dataPath, availability }: EnterParams,
): NodeOptions {
  const known = availabilities.find((one) => one === (availability ?? options.availability));
  if (known === undefined) {
    throw invalidArgument(
      `invalid availability "${availability}": must be one of ${availabilities.join(', ')}`,
    );
  }
  return {
    ...options,
    listen: listen === null ? options.listen : listenAt(required(parseEndpoint(listen, defaultPort))),
    advertise: advertise === null ? options.advertise : required(parseEndpoint(advertise, 0)),
    dataPathAddress: dataPath ?? options.dataPathAddress,
    availability: known,
  };
}

/** As with Docker, an interface may be named. */
function listenAt({ host, port }: HostPort): HostPort {
  return { host: host === '' ? '0.0.0.0' : resolveAdvertiseHost(host, host), port };
}

/** Throws INVALID_ARGUMENT for an invalid address, availability or setting. */
export function initRequest(
  options: NodeOptions,
  params: ApiParams<'node.init'>,
): readonly MembershipRequest[] {
  if (params.force) return [forcedRequest(options, params)];
  const { clusterSpec: own, ...place } = withAddresses(options, params);
  const clusterSpec = params.spec === null ? own : required(parseClusterSpec(params.spec));
  const settings = clusterSpec === undefined ? {} : { clusterSpec };
  return [{ options: { ...place, ...settings }, mode: { kind: 'init' } }];
}

export function recoverRequest(
  options: NodeOptions,
  params: ApiParams<'node.recover'>,
  signal: AbortSignal,
): readonly MembershipRequest[] {
  const { source, labels = options.labels } = params;
  const place = withAddresses(options, params);
  required(parseNodeSpec({ labels, role: 'manager', availability: place.availability }));
  return [{ options: { ...place, labels }, mode: { kind: 'from-backup', source, signal } }];
}

/** The node keeps its identity, except for any addresses given. */
function forcedRequest(options: NodeOptions, params: ApiParams<'node.init'>): MembershipRequest {
  if (params.spec !== null) {
    throw invalidArgument(
      'a forced new cluster keeps its settings; change them afterwards with cluster.update',
    );
  }
  const { listen, advertise, dataPathAddress } = withAddresses(options, params);
  const move = {
    ...(params.listen === null ? {} : { listen }),
    ...(params.advertise === null ? {} : { advertise }),
    ...(params.dataPath === null ? {} : { dataPathAddress }),
  };
  return { options: { ...options, move }, mode: { kind: 'force-new-cluster' } };
}

/** One request for each manager given. Throws INVALID_ARGUMENT for an invalid address or availability. */
export function joinRequest(
  options: NodeOptions,
  params: ApiParams<'node.join'>,
): readonly MembershipRequest[] {
  const place = withAddresses(options, params);
  return params.remotes.map((address: unknown) => {
    const remote = required(parseEndpoint(typeof address === 'string' ? address : '', defaultPort));
    return { options: place, mode: { kind: 'join', token: params.token, remote } };
  });
}
