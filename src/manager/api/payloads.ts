/**
 * API methods of secrets and configs, which differ only in what uses them and what a read returns. They run on the
 * leader.
 */
import { isDeepStrictEqual } from 'node:util';
import { SwarmdError } from '../../base/errors.ts';
import type { Result } from '../../base/result.ts';
import type { ApiParams } from '../../model/api.ts';
import { configIdsOf, neededSecretIdsOf } from '../../model/file-references.ts';
import { newId } from '../../model/ids.ts';
import { NEW_META } from '../../model/meta.ts';
import type { Config, Secret, Service } from '../../model/objects.ts';
import { parseConfigSpec, parseSecretSpec } from '../../model/validation/objects.ts';
import { withheld } from '../../model/payloads.ts';
import { shownPayload } from '../access/shown.ts';
import { inScope, listOf, own, seen } from '../access/visibility.ts';
import { retainPayload } from '../records/stacks/revisions.ts';
import type { Action } from '../state/actions.ts';
import { requireRoom } from '../state/payload-length.ts';
import type { StateView } from '../state/view.ts';
import { commit, outOfSequence } from '../calls/commit.ts';
import type { ApiContext } from '../calls/context.ts';
import { findConfig, findSecret, requireFreeName } from '../calls/lookup.ts';
import type { Handler, Handlers } from './handler.ts';
import { rejectIfInUse, ofStack } from './objects.ts';
import { taskSpecsInUse } from '../../model/status/dependency-status.ts';
import { routeFileIds } from '../../model/routes/files.ts';
import { required } from '../calls/required.ts';

/** What differs between secrets and configs. */
interface Kind<T extends Secret | Config> {
  readonly table: 'secret' | 'config';
  find(view: StateView, ref: string): T;
  parse(spec: unknown): Result<T['spec']>;
  isUsed(object: T, service: Service): boolean;
  shown(object: T): T;
}

interface KindHandlers<T> {
  readonly create: Handler<ApiParams<'secret.create'>, T>;
  readonly inspect: Handler<ApiParams<'secret.inspect'>, T>;
  readonly update: Handler<ApiParams<'secret.update'>, T>;
  readonly remove: Handler<ApiParams<'secret.remove'>, null>;
}

function handlersOf<T extends Secret | Config>({
  table,
  find,
  parse,
  isUsed,
  shown,
}: Kind<T>): KindHandlers<T> {
  /** Commits the object and returns it as stored. */
  const write = async (
    context: ApiContext,
    kind: 'create' | 'update',
    object: T,
    signal: AbortSignal,
  ): Promise<T> => {
    const expect = kind === 'update' ? { expect: object.meta.version } : {};
    await commit(context, [{ kind, table, object, ...expect } as Action], signal);
    return shown((context.view.get(table, object.id) as T | undefined) ?? object);
  };
  const create: KindHandlers<T>['create']['run'] = async (context, params, signal) => {
    const spec = required(parse(params.spec));
    requireFreeName(context.view, table, spec.name);
    requireRoom(context.view, spec.data.length);
    return await write(context, 'create', { id: newId(context.random), meta: NEW_META, spec } as T, signal);
  };
  const update: KindHandlers<T>['update']['run'] = async (
    context,
    { ref, version, data, labels },
    signal,
  ) => {
    const known = find(context.view, ref);
    const { name } = known.spec;
    // The payload is immutable, because running tasks already have it.
    if (data !== null && !Buffer.from(data, 'base64').equals(Buffer.from(known.spec.data, 'base64'))) {
      throw new SwarmdError(
        'INVALID_ARGUMENT',
        `only updates to Labels are allowed: the data of ${table} ${name} is immutable; create another ${table} and update the services that use it`,
        { details: { reason: 'immutable' } },
      );
    }
    if (known.meta.version !== version) throw outOfSequence(table, name, version, known.meta.version);
    // Skip the write: every stack deploy calls this only to check that the payload is unchanged.
    if (isDeepStrictEqual(labels, known.spec.labels)) return shown(known);
    const spec = required(parse({ ...known.spec, labels }));
    return await write(context, 'update', { ...known, spec }, signal);
  };
  const remove: KindHandlers<T>['remove']['run'] = async (context, { ref }, signal) => {
    const object = find(context.view, ref);
    rejectIfInUse(
      table,
      object.spec.name,
      context.view,
      (service) => isUsed(object, service) || routeFileIds(service.spec).includes(object.id),
    );
    const action = { kind: 'delete', table, id: object.id, expect: object.meta.version } as Action;
    await commit(context, [action, ...retainPayload(context.view, object)], signal);
    return null;
  };
  const repeated = `${table}.inspect` as const;
  return {
    create: { run: create, visibility: { result: shownPayload }, repeated },
    inspect: {
      run: ({ view }, { ref }) => shown(find(view, ref)),
      visibility: { params: seen(table), result: shownPayload },
    },
    update: { run: update, visibility: { params: own(table), result: shownPayload }, repeated },
    remove: { run: remove, visibility: { params: own(table) }, repeated: null },
  };
}

/** Strips the payload. Reads never return a secret's, and those of configs can be too large for a list. */
export function withoutData<T extends Secret | Config>(object: T): T {
  return { ...object, spec: withheld(object.spec) };
}

const secretHandlers = handlersOf<Secret>({
  table: 'secret',
  find: findSecret,
  parse: parseSecretSpec,
  isUsed: ({ id }, service) => taskSpecsInUse(service).flatMap(neededSecretIdsOf).includes(id),
  shown: withoutData,
});

const configHandlers = handlersOf<Config>({
  table: 'config',
  find: findConfig,
  parse: parseConfigSpec,
  isUsed: ({ id }, service) => taskSpecsInUse(service).flatMap(configIdsOf).includes(id),
  shown: (config) => config,
});

export const payloadHandlers = {
  'secret.create': secretHandlers.create,
  'secret.list': {
    run: (context, { stack }) => ofStack(context.view.all('secret'), stack).map(withoutData),
    visibility: { params: inScope, result: listOf((scope, one) => scope.sees('secret', one), shownPayload) },
  },
  'secret.inspect': secretHandlers.inspect,
  'secret.update': secretHandlers.update,
  'secret.remove': secretHandlers.remove,
  'config.create': configHandlers.create,
  'config.list': {
    run: (context, { stack, data = true }) => {
      const configs = ofStack(context.view.all('config'), stack);
      return data ? configs : configs.map(withoutData);
    },
    visibility: { params: inScope, result: listOf((scope, one) => scope.sees('config', one), shownPayload) },
  },
  'config.inspect': configHandlers.inspect,
  'config.update': configHandlers.update,
  'config.remove': configHandlers.remove,
} satisfies Handlers;
