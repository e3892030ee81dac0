/** The API methods of grants. */
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { LEVEL_0_4 } from '../../base/feature-level.ts';
import { matchesPattern, stackPatternProblem } from '../../model/access/caller.ts';
import {
  type Grant,
  type GrantResult,
  GRANTS_MAX,
  grantText,
  parseGrant,
  type StackGrant,
} from '../../model/access/grant.ts';
import { patternsOverlap } from '../../model/access/quota.ts';
import type { ApiParams } from '../../model/api.ts';
import { parseGitUrl } from '../../model/follow/git-names.ts';
import type { Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { stackOf } from '../admission/patterns.ts';
import { proposalOf } from '../admission/proposal.ts';
import { ProposedState } from '../admission/proposed-state.ts';
import { grantActions } from '../admission/reach-grants.ts';
import { ServiceNeeds } from '../admission/service-needs.ts';
import { commitLatest } from '../calls/commit.ts';
import type { ApiContext, StackContext } from '../calls/context.ts';
import { commitPrepared } from '../controllers/stacks/staging.ts';
import type { Action } from '../state/actions.ts';
import { requireLevel } from '../state/feature-levels.ts';
import { required } from '../calls/required.ts';
import type { Handlers } from './handler.ts';

function parseRequest({ stack, allows }: ApiParams<'grant.add'>): Grant[] {
  const problem = stackPatternProblem(stack);
  if (problem !== null) throw invalidArgument(problem);
  return allows.map((text: unknown) => {
    if (typeof text === 'string') return required(parseGrant(text));
    throw invalidArgument('parameter allows must be a list of strings');
  });
}

/** A URL may have a password, so the errors do not quote it. */
function checkRepository({ kind, value = '' }: Grant): void {
  if (kind !== 'follow' || value === '*') return;
  const url = parseGitUrl(value);
  if (!url.ok) throw invalidArgument(`the URL of the grant follow ${url.reason}`);
  if (value.replace(/\/\*$/, '').includes('*'))
    throw invalidArgument("the URL of the grant follow may have '*' only as its last part");
}

function linkWarnings(grants: readonly Grant[]): string[] {
  return grants
    .filter(({ kind, value = '', readOnly }) => kind === 'bind' && value.endsWith('/*') && readOnly !== true)
    .map(
      (grant) =>
        `${grantText(grant)} reaches the whole node: a task can create a symbolic link there, and the next one mount it; prefer exact paths`,
    );
}

async function addGrants(
  context: ApiContext,
  params: ApiParams<'grant.add'>,
  signal: AbortSignal,
): Promise<GrantResult> {
  const { view } = context;
  const grants = parseRequest(params);
  if (grants.length === 0) throw invalidArgument('give at least one grant');
  for (const grant of grants) checkRepository(grant);
  for (const { kind } of grants)
    if (['build', 'base-image', 'follow'].includes(kind)) requireLevel(view, LEVEL_0_4, `the grant ${kind}`);
  const stored = (): readonly string[] => view.get('grant', params.stack)?.allows ?? [];
  const build = (): Action[] => {
    const allows = [...new Set([...stored(), ...grants.map(grantText)])].sort();
    if (allows.length <= GRANTS_MAX) return grantActions(view, params.stack, allows);
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `a pattern has ${GRANTS_MAX} grants at most; remove some first`,
    );
  };
  await commitLatest(context, build, signal);
  return { allows: stored(), warnings: linkWarnings(grants) };
}

/** The services that lack more grants after `actions` than before. */
function affectedServices(
  { view, caller }: ApiContext,
  pattern: string,
  actions: readonly Action[],
): Service[] {
  const before = new ServiceNeeds(new ProposedState(view), true);
  const after = new ServiceNeeds(new ProposedState(view, proposalOf(view, caller, actions).changes), true);
  return [...view.all('service')].filter(
    (service) =>
      !service.pendingDelete &&
      matchesPattern(pattern, stackOf(service.spec)) &&
      after.ofService(service).length > before.ofService(service).length,
  );
}

/** Whoever moves the tag would still choose the code. No task restarts, and no rollback turns it on again. */
function endAutoUpdates(service: Service): Action[] {
  const { spec, previousSpec, specVersion, meta } = service;
  if (spec.autoUpdate === undefined && previousSpec?.autoUpdate === undefined) return [];
  const without = ({ autoUpdate: _off, ...rest }: ServiceSpec): ServiceSpec => rest;
  const object: Service = {
    ...service,
    spec: without(spec),
    specVersion: specVersion + 1,
    ...(previousSpec === undefined ? {} : { previousSpec: without(previousSpec) }),
  };
  return [{ kind: 'update', table: 'service', object, expect: meta.version }];
}

function lockWarning({ spec }: Service): string {
  const updates = spec.autoUpdate === undefined ? '' : ', and its automatic image updates are turned off';
  return `service ${spec.name} keeps running with this access; only an admin can now change or enter it${updates}`;
}

function removeGrants(
  context: StackContext,
  params: ApiParams<'grant.remove'>,
  signal: AbortSignal,
): Promise<GrantResult> {
  const { view } = context;
  const { stack } = params;
  const removed = parseRequest(params).map(grantText);
  const prepare = (): { actions: Action[]; result: () => GrantResult } => {
    const stored = view.get('grant', stack)?.allows ?? [];
    const missing = removed.find((text) => !stored.includes(text));
    if (stored.length === 0 || missing !== undefined)
      throw new SwarmdError(
        'NOT_FOUND',
        `${stack} has no grant${missing === undefined ? 's' : ` ${missing}`}; see: swarmd grant ls`,
      );
    const allows = removed.length === 0 ? [] : stored.filter((text) => !removed.includes(text));
    const actions = grantActions(view, stack, allows);
    const affected = affectedServices(context, stack, actions);
    return {
      actions: [...actions, ...affected.flatMap(endAutoUpdates)],
      result: () => ({ allows, warnings: affected.map(lockWarning) }),
    };
  };
  return commitPrepared(context, prepare, signal);
}

function listGrants({ view, caller: { stacks } }: ApiContext): StackGrant[] {
  return [...view.all('grant')].filter(({ id }) => stacks?.some((own) => patternsOverlap(own, id)) ?? true);
}

export const grantHandlers = {
  'grant.add': { run: addGrants, visibility: 'closed' },
  'grant.list': { run: listGrants, visibility: 'self-filtered' },
  'grant.remove': { run: removeGrants, visibility: 'closed', repeated: null },
} satisfies Handlers;
