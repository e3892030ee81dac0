/** The schema and rules of a service's volume policies. */
import * as z from 'zod';
import {
  type BackupPolicy,
  type CapturePolicy,
  COPIES_MAX,
  type CopiesPolicy,
  DEFAULT_CAPTURE,
  KEPT_BACKUPS_MAX,
  type Retention,
  type VolumePolicy,
} from '../../volumes/policy.ts';
import { integer, nonEmptyText, object } from '../schema.ts';

const kept = integer(0, KEPT_BACKUPS_MAX).optional();
const duration = z.number().min(0);

export const retentionSchema = object<Retention>({
  last: kept,
  hourly: kept,
  daily: kept,
  weekly: kept,
  monthly: kept,
  yearly: kept,
});

export const volumePolicySchema = object<VolumePolicy>({
  source: nonEmptyText,
  backup: object<BackupPolicy>({
    to: nonEmptyText,
    schedule: nonEmptyText.optional(),
    timeZone: nonEmptyText.optional(),
    keep: retentionSchema.optional(),
  }).optional(),
  copies: object<CopiesPolicy>({
    count: integer(1, COPIES_MAX),
    everyMs: duration,
    failover: object<NonNullable<CopiesPolicy['failover']>>({
      afterMs: duration,
      maxLossMs: duration,
    }).optional(),
  }).optional(),
  capture: object<CapturePolicy>({
    mode: z.enum(['pause', 'stop', 'live']).default(DEFAULT_CAPTURE.mode),
    maxPauseMs: duration.default(DEFAULT_CAPTURE.maxPauseMs),
  }).optional(),
  singleWriter: z.literal(true).optional(),
});
