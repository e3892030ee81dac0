/** The texts of a dry run. */
import type { Forecast } from '../model/forecast.ts';

/** A forecast's notes on replica shortages, the quorum and truncation. */
export function forecastNotes({ shortages, quorum, settled }: Forecast): string[] {
  const notes = shortages.map(
    ({ service, wanted, running }) => `service ${service} would run ${running} of ${wanted} tasks`,
  );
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
