/** The methods of events, history, samples, the audit log and webhooks. */
import { ACCESS_LEVEL } from '../../base/feature-level.ts';
import type { AuditPage, AuditQuery } from '../audit/api.ts';
import type { EventListParams, EventListResult, TimeRange, Timeline } from '../history/event-api.ts';
import type { ClusterDifference } from '../history/past.ts';
import type { WebhookFormat, WebhookView, DeliveryAttempt } from '../history/webhook.ts';
import type { UsageParams, UsageSamples, TrafficParams, TrafficSamples } from '../samples/api.ts';
import { about, onLeader, onManager } from './contract.ts';

export const recordContracts = {
  ...about('event', {
    'event.list': onManager<EventListParams, EventListResult>('viewer', 'read'),
    'event.timeline': onManager<TimeRange & { readonly ref: string }, Timeline>('viewer', 'read'),
  }),

  ...about('history', {
    /** `untilMs` absent: now. */
    'history.diff': onManager<{ sinceMs: number; untilMs?: number; stack: string | null }, ClusterDifference>(
      'viewer',
      'read',
    ),
  }),

  ...about('samples', {
    'samples.usage': onManager<UsageParams, UsageSamples>('viewer', 'read'),
    'samples.traffic': onManager<TrafficParams, TrafficSamples>('viewer', 'read'),
  }),

  ...about('audit', {
    'audit.list': onManager<AuditQuery, AuditPage>('deployer', 'read', {
      level: [ACCESS_LEVEL, 'the audit log'],
    }),
  }),

  ...about('webhook', {
    /** The only result that has the secret. Without `alerts` it gets every kind. */
    'webhook.create': onLeader<
      {
        name: string;
        url: string;
        alerts?: readonly string[];
        stacks?: readonly string[];
        format?: WebhookFormat;
        once?: string;
      },
      WebhookView & { readonly secret: string }
    >('admin', 'change', { locks: 'all', retriedBy: 'client', level: [ACCESS_LEVEL, 'a webhook'] }),
    'webhook.list': onManager<Record<string, never>, readonly WebhookView[]>('admin', 'read'),
    /** Drops the messages that wait. */
    'webhook.remove': onLeader<{ name: string; once?: string }, null>('admin', 'change', {
      locks: 'all',
      retriedBy: 'client',
    }),
    /** One attempt to send a test message, from the leader. */
    'webhook.test': onLeader<{ name: string }, DeliveryAttempt>('admin', 'change', { locks: 'none' }),
  }),
};
