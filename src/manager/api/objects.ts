/** API methods of networks, and helpers shared with secrets and configs. They run on the leader. */
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import type { ApiParams } from '../../model/api.ts';
import { type NetworkId, newId } from '../../model/ids.ts';
import { NEW_META } from '../../model/meta.ts';
import { STACK_LABEL, type Network, type Service } from '../../model/objects.ts';
import { parseNetworkSpec } from '../../model/validation/objects.ts';
import { shownNetwork } from '../access/shown.ts';
import { inScope, listOf, own, seen } from '../access/visibility.ts';
import { creationRefusals } from '../planning/allocator/network-allocation.ts';
import type { StateView } from '../state/view.ts';
import { commit } from '../calls/commit.ts';
import type { ApiContext } from '../calls/context.ts';
import { findNetwork, requireFreeName } from '../calls/lookup.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import { required } from '../calls/required.ts';
import type { Handlers } from './handler.ts';
import { listReferences } from './references.ts';
import { ingressRemoval } from '../admission/ingress.ts';
import { describeContainer } from '../../model/attached-container.ts';

type Labelled = { readonly spec: { readonly labels: Readonly<Record<string, string>> } };

/** The objects of a stack, or all of them. */
export function ofStack<T extends Labelled>(all: Iterable<T>, stack: string | null): T[] {
  return [...all].filter((object) => stack === null || object.spec.labels[STACK_LABEL] === stack);
}

export async function createNetwork(
  context: ApiContext,
  params: ApiParams<'network.create'>,
  signal: AbortSignal,
): Promise<Network> {
  const spec = required(parseNetworkSpec(params.spec));
  requireFreeName(context.view, 'network', spec.name);
  const object: Network = { id: newId<NetworkId>(context.random), meta: NEW_META, spec, subnet: '', vni: 0 };
  const refusal = creationRefusals(context.view, [object]).get(object);
  if (refusal !== undefined) throw failedPrecondition(refusal);
  await commit(context, [{ kind: 'create', table: 'network', object }], signal);
  return context.view.get('network', object.id) ?? object;
}

export async function removeNetwork(
  context: ApiContext,
  params: ApiParams<'network.remove'>,
  signal: AbortSignal,
): Promise<null> {
  const network = findNetwork(context.view, params.ref);
  if (network.spec.ingress && context.caller.role !== 'admin')
    throw new SwarmdError('PERMISSION_DENIED', 'only an admin may remove the ingress network');
  const others = network.spec.ingress ? ingressRemoval(context.view, network) : [];
  rejectIfInUse('network', network.spec.name, context.view, (service) =>
    taskSpecsInUse(service).some(({ networks }) => networks.some(({ target }) => target === network.id)),
  );
  const containers = [...context.view.all('node')].flatMap(({ containers: all = [], description }) =>
    all
      .filter(({ networkId }) => networkId === network.id)
      .map((one) => describeContainer(one, description.hostname)),
  );
  if (containers.length > 0) {
    throw failedPrecondition(
      `network ${network.spec.name} is in use by ${containers.join(', ')}; disconnect these containers first`,
    );
  }
  await commit(
    context,
    [{ kind: 'delete', table: 'network', id: network.id, expect: network.meta.version }, ...others],
    signal,
  );
  return null;
}

export function rejectIfInUse(
  kind: string,
  name: string,
  view: StateView,
  uses: (service: Service) => boolean,
): void {
  const users = [...view.all('service')].filter((service) => !service.pendingDelete && uses(service));
  if (users.length === 0) return;
  const names = users.map((service) => service.spec.name).sort();
  // Docker words it differently for networks than for secrets and configs.
  const inUse =
    kind === 'network'
      ? `network ${name} is in use by service`
      : `${kind} '${name}' is in use by the following service${names.length === 1 ? '' : 's'}:`;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `${inUse} ${names.join(', ')}; remove or update ${names.length === 1 ? 'it' : 'them'} first`,
    { details: { services: names } },
  );
}

export const objectHandlers = {
  'network.create': { run: createNetwork, visibility: { result: shownNetwork }, repeated: 'network.inspect' },
  'network.list': {
    run: (context, { stack }) => ofStack(context.view.all('network'), stack),
    visibility: {
      params: inScope,
      result: listOf((scope, one) => scope.sees('network', one), shownNetwork),
    },
  },
  'network.inspect': {
    run: (context, { ref }) => findNetwork(context.view, ref),
    visibility: { params: seen('network'), result: shownNetwork },
  },
  'network.remove': { run: removeNetwork, visibility: { params: own('network') }, repeated: null },
  'reference.list': {
    run: ({ view, caller }, { kind, withRollbacks }) => listReferences(view, caller, kind, withRollbacks),
    visibility: 'self-filtered',
  },
} satisfies Handlers;
