/** The API methods of frameworks. The leader serves them all, because only it knows the streams and offers. */
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { isInScope } from '../../../model/access/caller.ts';
import type { ApiParams } from '../../../model/api.ts';
import type { FrameworkView, RoleView, StreamRef } from '../../../model/frameworks/api.ts';
import { ROLE_WEIGHT_MAX, ROLE_WEIGHT_MIN, ROLE_WEIGHTS_MAX } from '../../../model/frameworks/limits.ts';
import type { Framework } from '../../../model/frameworks/objects.ts';
import { NEW_META } from '../../../model/meta.ts';
import { commit, commitLatest } from '../../calls/commit.ts';
import { pick } from '../../calls/lookup.ts';
import type { Action } from '../../state/actions.ts';
import { acceptOffers } from './accept.ts';
import {
  leaderOf,
  onStream,
  refuseMsOf,
  requireOwner,
  type Stream,
  wordsOf,
  type FrameworkContext,
} from './access.ts';
import { isLaunched } from './core/ledger.ts';
import { requireRole } from './subscribe.ts';

/** Each of these methods checks the caller's scope itself. */
function handler<P, R>(run: (context: FrameworkContext, params: P, signal: AbortSignal) => R) {
  return { run, visibility: 'self-filtered' } as const;
}

/** A call that changes only what the leader has in memory. */
function streamCall<P extends StreamRef>(work: (stream: Stream, params: P) => void) {
  return handler((context, params: P): null => {
    onStream(context, params, (stream) => work(stream, params));
    return null;
  });
}

async function killTask(
  context: FrameworkContext,
  params: ApiParams<'framework.kill'>,
  signal: AbortSignal,
): Promise<null> {
  const names = wordsOf('name', [params.name]);
  const serviceId = onStream(context, params, ({ broker, framework }) => {
    const { open, storing } = broker.ledger.account(framework.id);
    const service = open.get(params.name);
    if (service === undefined && storing.has(params.name))
      throw failedPrecondition(`task ${params.name} is being launched; kill it once that call has returned`);
    if (service === undefined) broker.reconcile(framework.id, names);
    return service?.id ?? '';
  });
  const build = (): Action[] => {
    const service = context.view.get('service', serviceId);
    if (!isLaunched(service) || (service.launch.stop ?? service.launch.outcome) !== undefined) return [];
    const object = { ...service, launch: { ...service.launch, stop: 'requested' } } as const;
    return [{ kind: 'update', table: 'service', object, expect: service.meta.version }];
  };
  await commitLatest(context, build, signal);
  return null;
}

async function remove(context: FrameworkContext, framework: Framework, signal: AbortSignal): Promise<null> {
  requireOwner(context.caller, framework);
  await commit(context, [{ kind: 'delete', table: 'framework', id: framework.id, expect: null }], signal);
  return null;
}

function visible({ view, caller }: FrameworkContext): Framework[] {
  return [...view.all('framework')]
    .filter(({ name }) => isInScope(caller, name))
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

function find(context: FrameworkContext, ref: string): Framework {
  return pick('framework', ref, visible(context), ({ name }) => name);
}

function viewOf(context: FrameworkContext, framework: Framework): FrameworkView {
  return leaderOf(context).use((broker) => broker.viewOf(framework));
}

function listRoles(context: FrameworkContext): RoleView[] {
  const { view } = context;
  const frameworks = visible(context);
  const weighted = Array.from(view.all('roleWeight'), ({ id }) => id);
  return [...new Set([...weighted, ...frameworks.flatMap(({ roles }) => roles)])].sort().map((role) => ({
    role,
    weight: view.get('roleWeight', role)?.weight ?? 1,
    frameworks: frameworks.filter(({ roles }) => roles.includes(role)).map(({ name }) => name),
  }));
}

async function setWeight(
  context: FrameworkContext,
  { role: id, weight }: ApiParams<'framework.set-weight'>,
  signal: AbortSignal,
): Promise<null> {
  const { view } = context;
  requireRole(id);
  if (weight < ROLE_WEIGHT_MIN || weight > ROLE_WEIGHT_MAX)
    throw invalidArgument(`a weight must be from ${ROLE_WEIGHT_MIN} to ${ROLE_WEIGHT_MAX}`);
  const build = (): Action[] => {
    const [table, object] = ['roleWeight', { id, meta: NEW_META, weight }] as const;
    const current = view.get(table, id);
    if (weight === 1) return current === undefined ? [] : [{ kind: 'delete', table, id, expect: null }];
    if (current !== undefined) return [{ kind: 'update', table, object, expect: current.meta.version }];
    if (view.count(table) < ROLE_WEIGHTS_MAX) return [{ kind: 'create', table, object }];
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `at most ${ROLE_WEIGHTS_MAX} roles have a weight; set one to 1 first`,
    );
  };
  await commitLatest(context, build, signal);
  return null;
}

export const frameworkHandlers = {
  'framework.accept': handler(acceptOffers),
  'framework.decline': streamCall<ApiParams<'framework.decline'>>(({ broker, framework, now }, params) =>
    broker.allocator.decline(
      framework.id,
      wordsOf('offerIds', params.offerIds),
      now.monotonicMs,
      refuseMsOf(params),
    ),
  ),
  'framework.suppress': streamCall(({ broker, framework }) => broker.allocator.suppress(framework.id)),
  'framework.revive': streamCall(({ broker, framework }) => broker.allocator.revive(framework.id)),
  'framework.kill': handler(killTask),
  'framework.acknowledge': streamCall<ApiParams<'framework.acknowledge'>>(
    ({ broker, session, now }, { uuids }) => broker.acknowledge(session, wordsOf('uuids', uuids), now),
  ),
  'framework.reconcile': streamCall<ApiParams<'framework.reconcile'>>(
    ({ broker, framework }, { names = [] }) => broker.reconcile(framework.id, wordsOf('names', names)),
  ),
  'framework.teardown': handler(
    (context, params: StreamRef, signal): Promise<null> =>
      onStream(context, params, ({ framework }) => remove(context, framework, signal)),
  ),
  'framework.list': handler((context): FrameworkView[] =>
    visible(context).map((framework) => viewOf(context, framework)),
  ),
  'framework.inspect': handler(
    (context, { ref }: ApiParams<'framework.inspect'>): FrameworkView => viewOf(context, find(context, ref)),
  ),
  'framework.remove': {
    ...handler((context, { ref }: ApiParams<'framework.remove'>, signal) =>
      remove(context, find(context, ref), signal),
    ),
    repeated: null,
  },
  'framework.roles': handler(listRoles),
  'framework.set-weight': { run: setWeight, visibility: 'closed' },
} as const;
