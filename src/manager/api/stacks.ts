/** The API methods of stacks and their repositories. */
import type { SourceSpec } from '../../model/follow/source.ts';
import { prepareJob } from '../controllers/follow/job.ts';
import { listValues, readProjectName, setValues } from '../controllers/follow/value-methods.ts';
import type { StackTarget } from '../../model/stack/api.ts';
import type { CallerScope } from '../access/caller-scope.ts';
import { shownAttempt, shownChanges, shownForecast, shownSourceText, shownStack } from '../access/shown.ts';
import { inScope, listOf, nameOf } from '../access/visibility.ts';
import { inspectAttempt, listAttempts } from '../controllers/follow/source-view.ts';
import { followSource, syncSourceNow, unfollowSource } from '../controllers/follow/sources.ts';
import { formerOrigin } from '../controllers/stacks/checkouts.ts';
import { deleteLogs } from '../controllers/stacks/log-deletions.ts';
import {
  applyStack,
  forecastStack,
  planStack,
  pullStack,
  removeStack,
} from '../controllers/stacks/methods.ts';
import {
  inspectRevision,
  inspectStack,
  listStacks,
  repeatedResult,
  stackHistory,
  findStack,
} from '../controllers/stacks/views.ts';
import type { Handlers } from './handler.ts';
import { sourceHook } from '../controllers/follow/hook.ts';

/** Its NOT_FOUND suggests no neighbour. */
function existingStack<P extends { readonly stack: string }>(scope: CallerScope, params: P): P {
  scope.requireStack(params.stack);
  if (scope.isScoped) findStack(scope.visible, params.stack);
  return params;
}

/** A plan compares with the objects of the same names, so it would tell of a neighbour's. */
function ownTarget<P extends StackTarget>(scope: CallerScope, params: P): P {
  scope.requireStack(params.stack);
  for (const table of ['service', 'network', 'secret', 'config'] as const) {
    const specs: unknown = params.definition?.[`${table}s`];
    if (Array.isArray(specs)) for (const spec of specs) scope.requireNotNeighbours(table, nameOf(spec));
  }
  // These are compared with the payloads too.
  const guesses: unknown = params.definition?.formerPayloads;
  for (const guess of Array.isArray(guesses) ? guesses : [])
    scope.requireNotNeighbours(guess?.kind === 'config' ? 'config' : 'secret', nameOf(guess));
  return params;
}

/** The manager sends this secret to the repository's host before anything is proposed. */
function ownCredentials<T extends { readonly spec: SourceSpec }>(scope: CallerScope, params: T): T {
  const secret = scope.view.byName('secret', String(params.spec.credentials));
  if (secret !== undefined && !scope.sees('secret', secret)) throw scope.denial('secret', secret.spec.name);
  return params;
}

export const stackHandlers = {
  'stack.plan': { run: planStack, visibility: { params: ownTarget, result: shownChanges } },
  'stack.forecast': { run: forecastStack, visibility: { params: ownTarget, result: shownForecast } },
  'stack.pull': {
    async run(context, params, signal) {
      const failure = await pullStack(context, params, signal);
      return failure === null ? {} : { problem: failure.message };
    },
    visibility: {
      params: ownTarget,
      result: (scope, result, { stack }) => scope.messages({ stack }, result),
    },
  },
  'stack.apply': {
    run: applyStack,
    visibility: { params: ownTarget, result: shownChanges },
    repeated: repeatedResult,
  },
  'stack.list': {
    run: ({ view }) => listStacks(view),
    visibility: { result: listOf((scope, { id }) => scope.seesStack(id), shownStack) },
  },
  'stack.inspect': {
    run: ({ view }, { stack }) => inspectStack(view, stack),
    visibility: { params: existingStack, result: shownStack },
  },
  'stack.history': {
    run: ({ view }, { stack }) => stackHistory(view, stack),
    visibility: {
      params: existingStack,
      result: (scope, result, { stack }) => scope.messages({ stack }, result),
    },
  },
  'stack.revision': {
    run: ({ view }, { stack, revision }) => inspectRevision(view, stack, revision),
    visibility: { params: existingStack },
  },
  'stack.formerOrigin': {
    run: ({ view, nowMs }, { stack }) => formerOrigin(view, stack, nowMs()),
    visibility: { params: inScope },
  },
  'stack.deleteLogs': { run: deleteLogs, visibility: { params: inScope } },
  'stack.remove': {
    run: removeStack,
    visibility: { params: existingStack, result: shownChanges },
    repeated: repeatedResult,
  },
  'source.follow': {
    run: followSource,
    visibility: {
      params(scope, params) {
        scope.requireStack(params.stack);
        return ownCredentials(scope, params);
      },
      result: (scope, result) => ({
        ...result,
        changes: shownChanges(scope, result.changes),
        ...(result.forecast && { forecast: shownForecast(scope, result.forecast) }),
      }),
    },
  },
  'source.sync': {
    run: syncSourceNow,
    visibility: {
      params: inScope,
      result: (scope, result) => ({
        ...result,
        changes: result.changes && shownChanges(scope, result.changes),
      }),
    },
  },
  'source.attempts': {
    run: ({ view }, { stack }) => listAttempts(view, stack),
    visibility: {
      params: inScope,
      result: (scope, all, { stack }) => all.map((one) => shownAttempt(scope, stack, one)),
    },
  },
  'source.attempt': {
    run: inspectAttempt,
    visibility: {
      params: inScope,
      result: (scope, result, { stack }) => ({
        ...result,
        attempt: shownAttempt(scope, stack, result.attempt),
        log: shownSourceText(scope, stack, result.log, result.attempt.commit.subject),
      }),
    },
  },
  'source.hook': { run: sourceHook, visibility: { params: inScope } },
  'source.job': { run: prepareJob, visibility: { params: inScope } },
  'source.name': { run: readProjectName, visibility: { params: ownCredentials } },
  'source.values': { run: listValues, visibility: { params: inScope } },
  'source.setValues': { run: setValues, visibility: { params: inScope } },
  'source.remove': { run: unfollowSource, visibility: { params: inScope }, repeated: null },
} satisfies Handlers;
