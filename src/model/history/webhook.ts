/** Addresses that get the events that need a person (ADR 57). */
import type { Meta } from '../meta.ts';
import type { Alert, HistoryEvent } from './event.ts';

export const alertKinds = [
  'update-failed',
  'node-lost',
  'crash-loop',
  'certificate',
  'data',
  'node-unhealthy',
  'problem',
  'resolved',
] as const satisfies readonly Alert[];

/** A `heartbeat` gets no alerts, but a request each minute while the cluster works. */
export const webhookFormats = ['slack', 'mattermost', 'discord', 'teams', 'ntfy', 'heartbeat'] as const;
export type WebhookFormat = (typeof webhookFormats)[number];

/** The most webhooks in a cluster. */
export const WEBHOOKS_MAX = 32;

/** Alerts of one kind. */
export interface AlertGroup {
  readonly alert: Alert;
  /** How many there are. */
  readonly count: number;
  /** The first few of them, oldest first. */
  readonly events: readonly HistoryEvent[];
}

export interface QueuedMessage extends AlertGroup {
  /** The header `webhook-id`, the same for every attempt by every leader. */
  readonly id: string;
  /** When its last alert was added, in wall-clock milliseconds. */
  readonly queuedAt: number;
}

export interface DeliveryAttempt {
  /** Wall-clock milliseconds. */
  readonly at: number;
  /** Why it failed; '' if the receiver accepted the message. */
  readonly error: string;
}

interface WebhookSettings {
  /** Its name. */
  readonly id: string;
  readonly meta: Meta;
  readonly alerts: readonly Alert[];
  /** Patterns of the stacks whose alerts it gets; null for all services. They do not filter the alerts of nodes. */
  readonly stacks: readonly string[] | null;
  /** Absent for swarmd's own. */
  readonly format?: WebhookFormat;
  /** Alerts that were given up. */
  readonly dropped: number;
  readonly lastAttempt?: DeliveryAttempt;
}

/** As stored. No API method returns `url` or `secret` from it. */
export interface Webhook extends WebhookSettings {
  readonly url: string;
  /** `whsec_`, then the signing key in base64. */
  readonly secret: string;
  /** Oldest first. Only the first message is being sent, and it no longer changes. */
  readonly queue: readonly QueuedMessage[];
  /** The log index up to which alerts have been queued. */
  readonly cursor: number;
  /** Its creator listed its alerts. 0.2.0 did not record that: read them with {@link alertsOf}. */
  readonly isSelective?: true;
}

const KINDS_OF_0_2: readonly Alert[] = ['update-failed', 'node-lost', 'crash-loop', 'certificate'];

export const KINDS_OF_0_3: readonly Alert[] = [...KINDS_OF_0_2, 'data', 'node-unhealthy'];

/** A webhook that 0.2.0 created for all alerts gets the kinds of 0.3.0 too. No webhook gets a later kind unasked. */
export function alertsOf({ alerts, isSelective }: Webhook): readonly Alert[] {
  const isForAll = isSelective !== true && KINDS_OF_0_2.every((kind) => alerts.includes(kind));
  return isForAll ? [...new Set([...KINDS_OF_0_3, ...alerts])] : alerts;
}

export interface WebhookView extends WebhookSettings {
  /** The scheme, host and port of its URL. */
  readonly origin: string;
  /** Alerts that wait for delivery. */
  readonly pending: number;
}
