/** The texts of a dry run. */
import type { Forecast, VolumeAtRisk } from '../model/forecast.ts';
import { roughDuration } from '../model/history/event.ts';

/** A forecast's notes on replica shortages, data at risk, the quorum and truncation. */
export function forecastNotes({ shortages, volumes = [], quorum, settled }: Forecast): string[] {
  const notes = shortages.map(
    ({ service, wanted, running }) => `service ${service} would run ${running} of ${wanted} tasks`,
  );
  notes.push(...volumes.map(riskText));
  if (quorum !== null) {
    const { left, managers, needed, lost } = quorum;
    const outcome = lost
      ? 'the quorum would be lost: tasks would keep running, but nothing could be changed or replaced'
      : 'the quorum would hold';
    notes.push(`${left} of ${managers} managers would be left, ${needed} are needed: ${outcome}`);
  }
  if (!settled) notes.push('the forecast was cut short; more would follow');
  return notes;
}

function riskText({
  name,
  hostname,
  copyAgeMs,
  backupAgeMs,
  isBackupInDirectory,
  failoverAfterMs,
}: VolumeAtRisk): string {
  const left = (what: string, ageMs?: number): string =>
    ageMs === undefined ? `no ${what}` : `a ${what} that is ${roughDuration(ageMs)} old`;
  const doubt = isBackupInDirectory ? ", if its directory is not on that node's disk" : '';
  const failover =
    failoverAfterMs === undefined
      ? ''
      : `; with a quorum, its tasks would fail over to the copy after ${roughDuration(failoverAfterMs)}`;
  return `volume ${name} on ${hostname} would be lost, leaving ${left('copy', copyAgeMs)} and ${left('backup', backupAgeMs)}${doubt}${failover}`;
}
