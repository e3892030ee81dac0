/** Formats the state of a service's automatic image updates. */
import { shortDigest } from '../model/follow/auto-update.ts';
import type { Service } from '../model/objects.ts';
import { formatDuration } from '../model/quantities.ts';
import { humanDuration } from './format.ts';

/** The state as labelled lines; none if the service has no automatic updates. */
export function autoUpdateFacts(
  { spec, autoUpdateStatus: status }: Service,
  nowMs: number,
): readonly (readonly [string, string])[] {
  if (spec.autoUpdate === undefined) return [];
  const facts: [string, string][] = [['Auto-update:', `every ${formatDuration(spec.autoUpdate.intervalMs)}`]];
  if (status?.last !== undefined)
    facts.push([
      'Auto-updated:',
      `${humanDuration(nowMs - status.last.at)} ago to ${shortDigest(status.last.digest)}`,
    ]);
  if (status !== undefined && status.problem !== '') facts.push(['Not updated:', status.problem]);
  return facts;
}
