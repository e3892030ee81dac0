/** The API methods of webhooks. A URL is a credential for most receivers, so no result or error repeats it. */
import { systemClock } from '../../../base/clock.ts';
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { stackPatternProblem } from '../../../model/access/caller.ts';
import { PATTERNS_MAX } from '../../../model/access/identity.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import {
  alertKinds,
  alertsOf,
  KINDS_OF_0_3,
  type DeliveryAttempt,
  type Webhook,
  WEBHOOKS_MAX,
  type WebhookView,
} from '../../../model/history/webhook.ts';
import { NEW_META } from '../../../model/meta.ts';
import { checkFileObjectName } from '../../../model/validation/names.ts';
import { isHttp } from '../../../outgoing/proxy.ts';
import { commit } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Outcome } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { newMessageId, newSecret, testMessage } from './message.ts';
import { post } from './post.ts';
import { clusterIdOf, updateWebhook } from './records.ts';
import type { Alert } from '../../../model/history/event.ts';
import { clusterSupports } from '../../state/feature-levels.ts';

const URL_LENGTH_MAX = 2_048;

async function createWebhook(
  context: ApiContext,
  params: ApiParams<'webhook.create'>,
  signal: AbortSignal,
): Promise<ApiResult<'webhook.create'>> {
  const { view, random } = context;
  const secret = newSecret(random);
  const object: Webhook = {
    ...parseSettings(params, !clusterSupports(view, 'problemAlerts') ? KINDS_OF_0_3 : alertKinds),
    meta: NEW_META,
    secret,
    queue: [],
    cursor: view.index,
    dropped: 0,
  };
  if (view.get('webhook', object.id) !== undefined)
    throw new SwarmdError(
      'ALREADY_EXISTS',
      `webhook ${object.id} already exists; remove it, or choose another name`,
    );
  if (view.count('webhook') >= WEBHOOKS_MAX)
    throw new SwarmdError(
      'RESOURCE_EXHAUSTED',
      `a cluster has at most ${WEBHOOKS_MAX} webhooks; remove one first`,
    );
  await commit(context, [{ kind: 'create', table: 'webhook', object }], signal);
  return { ...viewOf(view.get('webhook', object.id) ?? object), secret };
}

/** The result of a `webhook.create` that is retried with its key. A later webhook of that name keeps its secret. */
function createdWebhook(view: StateView, { objectId, at }: Outcome): ApiResult<'webhook.create'> {
  const webhook = view.get('webhook', objectId);
  if (webhook?.meta.createdAt !== at)
    throw new SwarmdError('NOT_FOUND', `webhook ${objectId} was created, and has been removed since`);
  return { ...viewOf(webhook), secret: webhook.secret };
}

function parseSettings(
  { name, url, alerts = [], stacks = [], format }: ApiParams<'webhook.create'>,
  defaults: readonly Alert[],
): Pick<Webhook, 'id' | 'url' | 'alerts' | 'stacks' | 'isSelective' | 'format'> {
  const invalid = (message: string): SwarmdError => invalidArgument(message);
  const parsed = URL.parse(url);
  if (parsed === null || !isHttp(parsed) || parsed.href.length > URL_LENGTH_MAX)
    throw invalid(
      `invalid URL: give one that starts with https:// or http://, of up to ${URL_LENGTH_MAX} characters`,
    );
  const problems: string[] = [];
  checkFileObjectName(name, 'name', problems);
  if (!alerts.every((alert) => alertKinds.some((kind) => kind === alert)))
    problems.push(`invalid alert: must be one of ${alertKinds.join(', ')}`);
  if (format === 'heartbeat' && alerts.length > 0)
    problems.push('a heartbeat gets no alerts: create a second webhook for them');
  if (stacks.length > PATTERNS_MAX) problems.push(`a webhook has at most ${PATTERNS_MAX} stack patterns`);
  const [problem] = [...problems, ...stacks.flatMap((pattern) => stackPatternProblem(pattern) ?? [])];
  if (problem !== undefined) throw invalid(problem);
  return {
    id: name,
    url: parsed.href,
    alerts:
      alerts.length === 0 && format !== 'heartbeat'
        ? defaults
        : alertKinds.filter((kind) => alerts.includes(kind)),
    stacks: stacks.length === 0 ? null : stacks,
    ...(alerts.length > 0 && { isSelective: true }),
    ...(format && { format }),
  };
}

function viewOf(webhook: Webhook): WebhookView {
  const { id, meta, url, format, stacks, queue, dropped, lastAttempt } = webhook;
  const pending = queue.reduce((sum, { count }) => sum + count, 0);
  const last = lastAttempt === undefined ? {} : { lastAttempt };
  return {
    id,
    meta,
    origin: new URL(url).origin,
    alerts: alertsOf(webhook),
    stacks,
    pending,
    dropped,
    ...(format && { format }),
    ...last,
  };
}

function findWebhook(view: StateView, name: string): Webhook {
  const webhook = view.get('webhook', name);
  if (webhook === undefined)
    throw new SwarmdError('NOT_FOUND', `webhook ${name} not found; swarmd webhook ls lists them`);
  return webhook;
}

async function removeWebhook(
  context: ApiContext,
  { name }: ApiParams<'webhook.remove'>,
  signal: AbortSignal,
): Promise<null> {
  const { id } = findWebhook(context.view, name);
  await commit(context, [{ kind: 'delete', table: 'webhook', id, expect: null }], signal);
  return null;
}

async function testWebhook(
  context: ApiContext,
  { name }: ApiParams<'webhook.test'>,
  signal: AbortSignal,
): Promise<DeliveryAttempt> {
  const { view, random } = context;
  const webhook = findWebhook(view, name);
  const message = testMessage(newMessageId(random), webhook, clusterIdOf(view), context.nowMs());
  const { error } = await post(webhook, message, systemClock(), signal);
  if (signal.aborted) throw new SwarmdError('CANCELLED', 'the test was cancelled');
  const lastAttempt = { at: context.nowMs(), error };
  await updateWebhook(context, name, (current) => ({ ...current, lastAttempt }), signal);
  return lastAttempt;
}

export const webhookHandlers = {
  'webhook.create': { run: createWebhook, visibility: 'closed', repeated: createdWebhook },
  'webhook.list': {
    run: ({ view }: ApiContext): WebhookView[] => Array.from(view.all('webhook'), viewOf),
    visibility: 'closed',
  },
  'webhook.remove': { run: removeWebhook, visibility: 'closed', repeated: null },
  'webhook.test': { run: testWebhook, visibility: 'closed' },
} as const;
